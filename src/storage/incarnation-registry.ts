// The `incarnations` file stores the incarnation of each initial member that this node has registered. An incarnation
// is a random id that is generated when a data directory is created, so a member that lost its data returns with a
// different one and is rejected. The file is kept outside the state, because snapshots replace the state.
import type { IncarnationRegistry } from '../node/ports.ts'
import type { NodeId } from '../raft/index.ts'
import { DAMAGE_ADVICE, DataDirectoryError } from './errors.ts'
import type { FileSystem } from './file-system.ts'
import { ConcurrencyLimiter } from '../lib/concurrency-limiter.ts'
import { INCARNATION, isHexId } from '../lib/identifiers.ts'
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
  readonly #fileSystem: FileSystem
  readonly #path: string
  #content: Content
  readonly #members: Map<NodeId, string>
  readonly #changes = new ConcurrencyLimiter(1)

  constructor(fileSystem: FileSystem, path: string, content: Content) {
    this.#fileSystem = fileSystem
    this.#path = path
    this.#content = content
    this.#members = new Map(content.members)
  }

  get own(): string {
    return this.#content.own
  }

  get isRegistered(): boolean {
    return this.#content.isRegistered
  }

  markRegistered(): Promise<void> {
    return this.#change((content) => ({ ...content, isRegistered: true }))
  }

  get(member: NodeId): string | undefined {
    return this.#members.get(member)
  }

  async record(member: NodeId, incarnation: string): Promise<void> {
    await this.#change((content) => {
      const known = this.#members.get(member)
      if (known !== undefined && known !== incarnation) {
        throw new Error(`member ${member} is registered with incarnation ${known}, not ${incarnation}`)
      }
      const others = content.members.filter(([id]) => id !== member)
      const members = [...others, [member, incarnation] as const].sort(([a], [b]) => (a < b ? -1 : 1))
      return { ...content, members }
    })
  }

  /** Updates memory only after the file is durable. */
  #change(edit: (content: Content) => Content): Promise<void> {
    return this.#changes.run(async () => {
      const content = edit(this.#content)
      await replaceSmallFile(this.#fileSystem, this.#path, content)
      this.#content = content
      for (const [member, incarnation] of content.members) this.#members.set(member, incarnation)
    })
  }
}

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
