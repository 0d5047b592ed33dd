// The `incarnations` file stores the incarnation of each initial member that this node has registered. An incarnation
// is a random id that is generated when a data directory is created, so a member that lost its data returns with a
// different one and is rejected. The file is kept outside the state, because snapshots replace the state.
import type { IncarnationRegistry } from '../node/ports.ts'
import type { NodeId } from '../raft/index.ts'
import { DAMAGE_ADVICE, DataDirectoryError } from './errors.ts'
import type { FileSystem } from './file-system.ts'
import { INCARNATION, isHexId } from '../lib/identifiers.ts'
import { SharedSmallFile } from './shared-small-file.ts'
import { readSmallFile, replaceSmallFile } from './small-file.ts'

const FORMAT = 1

interface Content {
  readonly format: number
  readonly own: string
  readonly isRegistered: boolean
  /** Pairs of member and incarnation, sorted by member. */
  readonly members: readonly (readonly [NodeId, string])[]
}

/** Generates this node's incarnation and writes the file. */
export async function createIncarnations(
  fileSystem: FileSystem,
  path: string,
  random: (bytes: number) => Uint8Array,
): Promise<void> {
  const own = Buffer.from(random(16)).toString('hex')
  const content: Content = { format: FORMAT, own, isRegistered: false, members: [] }
  await replaceSmallFile(fileSystem, path, content)
}

/** Rejects if the file is missing, corrupt, or in an unknown format. */
export async function openIncarnations(fileSystem: FileSystem, path: string): Promise<IncarnationRegistry> {
  const content = await readSmallFile(fileSystem, path)
  if (content === undefined) {
    throw new DataDirectoryError(
      'INCOMPLETE',
      `${path} is missing: this member has lost its record of the registered members. ${DAMAGE_ADVICE}`,
    )
  }
  return new FileIncarnations(fileSystem, path, validContent(path, content))
}

class FileIncarnations implements IncarnationRegistry {
  readonly #file: SharedSmallFile<Content>

  constructor(fileSystem: FileSystem, path: string, content: Content) {
    this.#file = new SharedSmallFile(fileSystem, path, content)
  }

  get own(): string {
    return this.#file.content.own
  }

  get isRegistered(): boolean {
    return this.#file.content.isRegistered
  }

  markRegistered(): Promise<void> {
    return this.#file.change((content) => (content.isRegistered ? content : { ...content, isRegistered: true }))
  }

  get(member: NodeId): string | undefined {
    return incarnationOf(this.#file.content, member)
  }

  async record(member: NodeId, incarnation: string): Promise<void> {
    await this.#file.change((content) => {
      if (incarnationOf(content, member) !== undefined) return content
      const members = [...content.members, [member, incarnation] as const].sort(([a], [b]) => (a < b ? -1 : 1))
      return { ...content, members }
    })
    const known = this.get(member)
    if (known !== incarnation)
      throw new Error(`member ${member} is registered with incarnation ${known}, not ${incarnation}`)
  }
}

const incarnationOf = ({ members }: Content, member: NodeId): string | undefined =>
  members.find(([id]) => id === member)?.[1]

function validContent(path: string, content: unknown): Content {
  const { format, own, isRegistered, members } = content as Partial<Content>
  if (format !== FORMAT) {
    throw new DataDirectoryError(
      'NEWER_FORMAT',
      `${path} has format ${format}, but this release supports only format ${FORMAT}. Use the release that wrote it`,
    )
  }
  const isValid =
    isIncarnation(own) &&
    typeof isRegistered === 'boolean' &&
    Array.isArray(members) &&
    members.every((pair) => Array.isArray(pair) && isHexId(pair[0]) && isIncarnation(pair[1]))
  if (!isValid) throw new DataDirectoryError('INCOMPLETE', `${path} has invalid content. ${DAMAGE_ADVICE}`)
  return { format, own, isRegistered, members }
}

const isIncarnation = (value: unknown): value is string => typeof value === 'string' && INCARNATION.test(value)
