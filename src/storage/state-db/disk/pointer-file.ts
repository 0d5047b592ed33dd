// The pointer file names the current state and any snapshot marker that has not been written to the log yet. It has one
// line of JSON and one line with its checksum. It is replaced atomically: write a temporary file, sync it, rename it,
// sync the directory.
import { crc32 } from '../../../lib/checksum.ts'
import { HEX_ID } from '../../../lib/identifiers.ts'
import { isCount } from '../../../lib/objects.ts'
import type { ConfState, LogIndex, SnapshotMeta } from '../../../raft/types.ts'
import { readWholeFile, type FileSystem } from '../../file-system.ts'
import { decodeDistrust, encodeDistrust, type StoredDistrust } from './distrust-codec.ts'
import type { DistrustRecord } from './distrust.ts'
import { StateCorruptionError, StateDirectoryError } from '../format/errors.ts'

const POINTER_FORMAT = 3

export interface StatePointer {
  readonly state: number
  /** Set if the state was installed from a snapshot and the log has no marker for it yet. */
  readonly pendingMarker: SnapshotMeta | undefined
  /**
   * The index of the snapshot that this state started from, or 0 if this node applied every entry itself. Files of
   * release 0.1.0 lack it.
   */
  readonly receivedIndex: LogIndex
  /** True if the state is empty and the node is waiting for a snapshot from the leader. */
  readonly isWaiting?: boolean | undefined
  /** The most recently distrusted state. */
  readonly distrusted?: DistrustRecord | undefined
  /** No file on this node contains a value erased by a purge up to this index. Undefined before the first purge. */
  readonly erasedIndex?: LogIndex | undefined
}

/** What a pointer says about its current state. */
export type PointerStatus =
  | { readonly kind: 'trusted' }
  /** The next start replaces the state. If `wasWaiting`, it is itself the empty replacement of an earlier one. */
  | { readonly kind: 'distrusted'; readonly distrust: DistrustRecord; readonly wasWaiting: boolean }
  /** The state is empty, and replaces the one in `distrust`. */
  | { readonly kind: 'waiting'; readonly distrust: DistrustRecord | undefined }

export function classifyPointer({ state, isWaiting = false, distrusted: distrust }: StatePointer): PointerStatus {
  if (distrust?.state === state) return { kind: 'distrusted', distrust, wasWaiting: isWaiting }
  return isWaiting ? { kind: 'waiting', distrust } : { kind: 'trusted' }
}

export class PointerFile {
  readonly #fileSystem: FileSystem
  readonly #directory: string

  constructor(fileSystem: FileSystem, directory: string) {
    this.#fileSystem = fileSystem
    this.#directory = directory
  }

  get path(): string {
    return `${this.#directory}/pointer`
  }

  async read(): Promise<StatePointer | undefined> {
    const bytes = await readWholeFile(this.#fileSystem, this.path)
    if (bytes === undefined) return undefined
    // The previous process may have stopped before the rename was durable.
    await this.#fileSystem.syncDirectory(this.#directory)
    return parse(this.path, bytes.toString('utf8'))
  }

  /** Resolves when the file is durable. A crash during the call leaves either the old or the new content. */
  async write(pointer: StatePointer): Promise<void> {
    const temporary = `${this.path}.new`
    if ((await this.#fileSystem.stat(temporary)) !== undefined) await this.#fileSystem.remove(temporary)
    const handle = await this.#fileSystem.open(temporary, { mode: 'create', isDurable: false })
    try {
      await handle.write(Buffer.from(print(pointer), 'utf8'), 0)
      await handle.sync()
    } finally {
      await handle.close()
    }
    await this.#fileSystem.rename(temporary, this.path)
    await this.#fileSystem.syncDirectory(this.#directory)
  }
}

function print({ state, pendingMarker, ...rest }: StatePointer): string {
  const distrusted = rest.distrusted && encodeDistrust(rest.distrusted)
  const line = JSON.stringify({
    format: POINTER_FORMAT,
    state,
    pendingMarker: pendingMarker ?? null,
    ...rest,
    distrusted,
  })
  return `${line}\n${checksum(line)}\n`
}

function parse(path: string, text: string): StatePointer {
  const [line = '', sum, rest] = text.split('\n')
  if (rest !== '' || sum !== checksum(line)) throw new StateCorruptionError(path, 'its checksum does not match')
  // The checksum matches, so some Quorate release wrote the content.
  const content = JSON.parse(line) as {
    format: number
    state: number
    pendingMarker: SnapshotMeta | null
    receivedIndex?: number
    isWaiting?: boolean
    distrusted?: StoredDistrust
    erasedIndex?: number
  }
  if (content.format !== POINTER_FORMAT) {
    throw new StateDirectoryError(
      content.format > POINTER_FORMAT ? 'NEWER_FORMAT' : 'OLDER_FORMAT',
      `${path} has format ${content.format}; this release reads format ${POINTER_FORMAT}. Use the release that wrote it.`,
    )
  }
  const { state, pendingMarker, receivedIndex = 0, isWaiting = false, erasedIndex } = content
  const distrusted = content.distrusted && decodeDistrust(content.distrusted)
  if (!Number.isSafeInteger(state) || state < 1)
    throw new StateCorruptionError(path, `it refers to the invalid state number ${state}`)
  if (pendingMarker !== null && !isSnapshotMeta(pendingMarker)) {
    throw new StateCorruptionError(path, 'its pending marker is malformed')
  }
  return { state, pendingMarker: pendingMarker ?? undefined, receivedIndex, isWaiting, distrusted, erasedIndex }
}

const checksum = (line: string): string => crc32(Buffer.from(line, 'utf8')).toString(16).padStart(8, '0')

function isSnapshotMeta(value: SnapshotMeta): boolean {
  return isCount(value.term) && isCount(value.index) && isConfState(value.confState)
}

function isConfState(value: ConfState | undefined): boolean {
  if (typeof value !== 'object' || typeof value.autoLeave !== 'boolean') return false
  const lists = [value.voters, value.votersOutgoing, value.learners, value.learnersNext]
  return lists.every((list) => Array.isArray(list) && list.every((id) => HEX_ID.test(String(id))))
}
