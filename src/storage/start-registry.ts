// The `starts` file stores the latest start number of this node and of each peer. A node that starts from an older copy
// of its directory reuses a number that its peers have already seen, and they reject it.
import type { ProcessStart, StartRegistry } from '../node/ports.ts'
import type { NodeId } from '../raft/index.ts'
import { DAMAGE_ADVICE, DataDirectoryError } from './errors.ts'
import type { FileSystem } from './file-system.ts'
import { isHexId } from '../lib/identifiers.ts'
import { SharedSmallFile } from './shared-small-file.ts'
import { readSmallFile, replaceSmallFile } from './small-file.ts'

const FORMAT = 1

interface OwnStart extends ProcessStart {
  /**
   * True once a peer has accepted this start. The node may then have acknowledged writes, so its next start needs a new
   * number.
   */
  readonly isAdmitted: boolean
  /** The reason why the directory must not be used again, if any. */
  readonly setBack?: string
}

interface Content {
  readonly format: number
  readonly own: OwnStart
  readonly members: Readonly<Record<NodeId, ProcessStart>>
}

/** Durably assigns a new number and token to this start. Reuses the previous ones if no peer accepted them. */
export async function openStarts(
  fileSystem: FileSystem,
  path: string,
  random: (bytes: number) => Uint8Array,
): Promise<StartRegistry> {
  const found = await readSmallFile(fileSystem, path)
  const last = found === undefined ? undefined : validContent(path, found)
  if (last?.own.setBack !== undefined) throw new DataDirectoryError('SET_BACK', `${path}: ${last.own.setBack}`)
  if (last !== undefined && !last.own.isAdmitted) return new FileStarts(fileSystem, path, last)
  const token = Buffer.from(random(8)).toString('hex')
  const own = { number: (last?.own.number ?? 0) + 1, token, isAdmitted: false }
  const content: Content = { format: FORMAT, own, members: last?.members ?? {} }
  await replaceSmallFile(fileSystem, path, content)
  return new FileStarts(fileSystem, path, content)
}

class FileStarts implements StartRegistry {
  readonly #file: SharedSmallFile<Content>
  /** The latest starts that were admitted. A member connects even if its start could not be written to the file. */
  readonly #admitted = new Map<NodeId, ProcessStart>()

  constructor(fileSystem: FileSystem, path: string, content: Content) {
    this.#file = new SharedSmallFile(fileSystem, path, content)
  }

  get own(): ProcessStart {
    return this.#file.content.own
  }

  admit(member: NodeId, start: ProcessStart): boolean | Promise<boolean> {
    const known = this.#file.content.members[member]
    if (!isAllowed(this.#admitted.get(member) ?? known, start)) return false
    return !isNewer(known, start) || this.#record(member, start)
  }

  markAdmitted(): Promise<void> {
    return this.#changeOwn({ isAdmitted: true })
  }

  renew(): Promise<void> {
    return this.#changeOwn({ number: this.own.number + 1 })
  }

  markOutdated(reason: string): Promise<void> {
    return this.#changeOwn({ setBack: reason })
  }

  /** Repeats the check, because a later start of the member may have been recorded while this call was queued. */
  async #record(member: NodeId, start: ProcessStart): Promise<boolean> {
    let isAdmitted = false
    await this.#file.change((content) => {
      const known = content.members[member]
      const latest = this.#admitted.get(member) ?? known
      isAdmitted = isAllowed(latest, start)
      if (!isAdmitted || !isNewer(known, start)) return content
      if (isNewer(latest, start)) this.#admitted.set(member, start)
      const { number, token } = start
      return { ...content, members: { ...content.members, [member]: { number, token } } }
    })
    return isAdmitted
  }

  #changeOwn(change: Partial<OwnStart>): Promise<void> {
    return this.#file.change((content) => ({ ...content, own: { ...content.own, ...change } }))
  }
}

/**
 * The same process (same token) is always allowed, because its hello messages may arrive out of order. Any other
 * process needs a higher number.
 */
const isAllowed = (known: ProcessStart | undefined, start: ProcessStart): boolean =>
  known === undefined || known.token === start.token || start.number > known.number

const isNewer = (known: ProcessStart | undefined, start: ProcessStart): boolean =>
  known === undefined || start.number > known.number

function validContent(path: string, value: unknown): Content {
  const { format, own, members } = value as Partial<Content>
  if (format !== FORMAT) {
    throw new DataDirectoryError(
      'NEWER_FORMAT',
      `${path} has format ${format}, but this release supports only format ${FORMAT}. Use the release that wrote it`,
    )
  }
  const isValid =
    isStart(own) &&
    typeof own.isAdmitted === 'boolean' &&
    ['undefined', 'string'].includes(typeof own.setBack) &&
    typeof members === 'object' &&
    Object.values(members).every(isStart)
  if (!isValid) throw new DataDirectoryError('INCOMPLETE', `${path} has invalid content. ${DAMAGE_ADVICE}`)
  return { format, own, members }
}

const isStart = (value: Partial<ProcessStart> | undefined): value is ProcessStart =>
  Number.isSafeInteger(value?.number) && isHexId(value?.token)
