// Replicates etcd's changes as they happen, and monitors the lag. Each etcd transaction is applied atomically unless it
// exceeds this store's transaction limits. Consecutive transactions may be combined.
import { setTimeout as sleep } from 'node:timers/promises'
import { ImportBatch } from './write-batch.ts'
import type { ImportDestination } from './destination.ts'
import type { RevisionBatch } from './revision-reader.ts'
import { ResyncRequiredError, type EtcdSource, type EtcdPosition } from './source.ts'
import { desiredKeyOfChange, type KeyMapping, type DesiredKey } from './desired-key.ts'

/** Intervals in milliseconds. */
const TIMES = {
  look: 1_000,
  /**
   * If the etcd user cannot read all keys, revisions do not show whether the copy is current. A full comparison is then
   * run after this long without changes.
   */
  quiet: 5_000,
} as const

export interface ReplicationStatus {
  /** All changes up to this etcd revision have been copied. */
  readonly revision: number
  /** The latest etcd revision at the last poll. */
  readonly latest: number
  /**
   * The lag in revisions. Undefined if the user cannot see all keys, because later revisions may affect only hidden
   * keys.
   */
  readonly behind: number | undefined
}

export interface EtcdFollowerPorts {
  readonly signal: AbortSignal
  readonly source: EtcdSource
  readonly destination: ImportDestination
  readonly mapping: KeyMapping
  readonly onStatus: (status: ReplicationStatus) => Promise<void>
  /** Called when an etcd transaction is too large and has been split. */
  readonly onSplit: (revision: number, keys: number) => Promise<void>
}

export class EtcdFollower {
  readonly #ports: EtcdFollowerPorts
  #position: EtcdPosition
  /** The latest etcd revision at the last poll. */
  #latest: number
  #changedAtMs = performance.now()

  /** `position` is the etcd state that has already been copied. */
  constructor(ports: EtcdFollowerPorts, position: EtcdPosition) {
    this.#ports = ports
    this.#position = position
    this.#latest = position.revision
  }

  get status(): ReplicationStatus {
    const { revision } = this.#position
    const latest = Math.max(this.#latest, revision)
    const isKnown = latest === revision || this.#ports.source.seesAll
    return { revision, latest, behind: isKnown ? latest - revision : undefined }
  }

  /**
   * Runs until it fails or is aborted. `pauseMs` is the minimum interval between full comparisons for a user who cannot
   * see all keys.
   */
  async run(pauseMs: number): Promise<void> {
    const ended = new AbortController()
    const monitoring = this.#monitorLag(
      AbortSignal.any([this.#ports.signal, ended.signal]),
      Math.max(pauseMs, TIMES.quiet),
    )
    const copying = this.#copy()
    try {
      await Promise.race([monitoring, copying])
    } finally {
      ended.abort()
      this.#ports.source.close()
      await Promise.allSettled([monitoring, copying])
    }
  }

  /** Copies the remaining changes up to `revision` over a new connection. Call it after `run` has ended. */
  async catchUp(source: EtcdSource, signal: AbortSignal, revision: number): Promise<void> {
    const rest = new EtcdFollower({ ...this.#ports, source, signal }, this.#position)
    for await (const update of source.changes(this.#position.revision)) {
      await rest.#applyUpdate(update)
      this.#position = rest.#position
      if (this.#position.revision >= revision) return
    }
  }

  async #copy(): Promise<never> {
    for await (const update of this.#ports.source.changes(this.#position.revision)) await this.#applyUpdate(update)
    throw new Error('the etcd watch ended unexpectedly')
  }

  async #monitorLag(signal: AbortSignal, quietMs: number): Promise<void> {
    const { source, destination, onStatus } = this.#ports
    while (!signal.aborted) {
      this.#latest = (await source.now(0)).revision
      await onStatus(this.status)
      const isQuiet = performance.now() - this.#changedAtMs > quietMs
      if (destination.hasLostKeys || (this.status.behind === undefined && isQuiet)) throw new ResyncRequiredError()
      await sleep(TIMES.look, undefined, { signal }).catch(() => {})
    }
  }

  async #applyUpdate({ revisions, through }: RevisionBatch): Promise<void> {
    const { mapping, onSplit } = this.#ports
    const batch = new ImportBatch()
    let last = this.#position.revision
    for (const { revision, changes } of revisions) {
      const keys = changes.flatMap((change) => desiredKeyOfChange(change, mapping) ?? [])
      if (!batch.isEmpty && !batch.hasRoomFor(keys)) await this.#apply(batch.take(), last)
      last = revision
      if (batch.isEmpty && !batch.hasRoomFor(keys, true)) {
        await this.#applyInParts(keys)
        await onSplit(revision, keys.length)
      } else for (const one of keys) batch.add(one)
    }
    await this.#apply(batch.take(), through)
  }

  /**
   * Writes an oversized revision in several transactions. The checkpoint does not advance until all of them are
   * written, so an interrupted revision is replayed in full.
   */
  async #applyInParts(keys: readonly DesiredKey[]): Promise<void> {
    const batch = new ImportBatch()
    for (const one of keys) {
      if (!batch.isEmpty && !batch.hasRoomFor([one])) await this.#ports.destination.apply(batch.take())
      batch.add(one)
    }
    await this.#ports.destination.apply(batch.take())
  }

  async #apply(keys: readonly DesiredKey[], revision: number): Promise<void> {
    this.#ports.signal.throwIfAborted()
    const position = { ...this.#position, revision }
    await this.#ports.destination.apply(keys, position)
    this.#position = position
    if (keys.length > 0) this.#changedAtMs = performance.now()
  }
}
