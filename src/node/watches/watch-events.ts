// The events of one revision. Each event is created once and shared by all watchers.
import type { ConcurrencyLimiter } from '../../lib/concurrency-limiter.ts'
import { EMPTY_BYTES, ownBytes } from '../../lib/bytes.ts'
import type { KeyEntry } from '../../api/command-results.ts'
import type { KeyRecord, Revision } from '../../kv/types.ts'
import type { NodeWatchEvent } from '../facade.ts'
import type { StateStore } from '../ports.ts'
import { readableFrom } from '../reads/purged.ts'
import { toEntry } from '../reads/reads.ts'

/** Approximate memory overhead of one event. */
const EVENT_OVERHEAD_BYTES = 128
/** One watcher reads about this much at a time, because the allocator keeps the peak of each reading thread. */
const PREVIOUS_READ_BYTES = 1_048_576
/** An estimate that is too low costs another wait for memory. */
const ESTIMATE_MARGIN = 1.25
/** The number of previous values that are read concurrently, by all watchers together. */
export const PREVIOUS_READS_MAX = 16

interface PreviousSource {
  readonly store: StateStore
  readonly reads: ConcurrencyLimiter
  readonly bytesMax: number
  /** Receives the total size so far. Returns false if there is no memory for it. */
  readonly tryHold: (bytes: number) => boolean
}

/** One change, with what all watchers of its key share. */
export class SharedChange {
  readonly record: KeyRecord
  #event: NodeWatchEvent | undefined
  /** The pending read of the previous value. Its result is not kept, because it may be large. */
  #previous: Promise<KeyEntry | undefined> | undefined

  /** Copies the value, which may be a view of a whole log entry or of the Buffer pool. */
  constructor(record: KeyRecord) {
    this.record = record.value === undefined ? record : { ...record, value: ownBytes(record.value) }
  }

  get event(): NodeWatchEvent {
    return (this.#event ??= toEvent(this.record))
  }

  previous({ store, reads }: PreviousSource): Promise<KeyEntry | undefined> {
    const { predecessor } = this.record
    if (predecessor === undefined || predecessor.isTombstone) return Promise.resolve(undefined)
    return (this.#previous ??= reads
      .run(() => store.recordAt(predecessor))
      .then((found) => (found && store.purges.of(found) ? undefined : toEntry(found)))
      .finally(() => (this.#previous = undefined)))
  }
}

/** All changes of an applied revision, or those of a past revision that match a watch. */
export class RevisionEvents {
  readonly revision: Revision
  readonly changes: readonly SharedChange[]
  readonly events: readonly NodeWatchEvent[]
  readonly sizeBytes: number
  /** If these events are only a part of the revision, the sub-revision at which the next part starts. */
  readonly nextSub: number | undefined

  constructor(revision: Revision, changes: readonly SharedChange[], nextSub?: number) {
    this.nextSub = nextSub
    this.revision = revision
    this.changes = changes
    this.events = changes.map(({ event }) => event)
    this.sizeBytes = sizeOf(this.events)
  }

  /**
   * Returns the events with their previous values. An event whose previous value has been compacted has none. Once the
   * previous values exceed `bytesMax` in total, the remaining ones are marked as omitted. If memory runs out, returns
   * an estimate of the bytes needed instead.
   */
  async withPrevious(source: PreviousSource): Promise<readonly NodeWatchEvent[] | number> {
    const { bytesMax, tryHold } = source
    const { changes, sizeBytes: eventBytes } = this
    const read = { count: 0, bytes: 0, fits: tryHold(eventBytes) }
    if (!read.fits) return eventBytes
    const keep = (entry: KeyEntry | undefined): KeyEntry | undefined => {
      read.bytes += entry === undefined ? 0 : entrySize(entry)
      read.fits &&= tryHold(eventBytes + read.bytes)
      return read.fits ? entry : undefined
    }
    const found: NodeWatchEvent[] = []
    let bytes = 0
    while (read.count < changes.length) {
      // Start with few reads, because they are wasted if there is no memory.
      const fitting = Math.floor((PREVIOUS_READ_BYTES * read.count) / (read.bytes + 1))
      const count = Math.max(1, Math.min(2 * read.count, fitting, PREVIOUS_READS_MAX))
      const some = changes.slice(read.count, read.count + count)
      const isFull = bytes > bytesMax
      const values = isFull ? [] : await Promise.all(some.map((change) => change.previous(source).then(keep)))
      read.count += some.length
      // Hold the expected total, so that several watchers do not each read a part and then drop it.
      const expected = eventBytes + Math.max(read.bytes, Math.min((read.bytes * changes.length) / read.count, bytesMax))
      if (!read.fits || !tryHold(Math.ceil(expected))) return Math.ceil(ESTIMATE_MARGIN * expected)
      for (const [order, { event, record }] of some.entries()) {
        const entry = values[order]
        bytes += entry?.value.length ?? 0
        if (bytes <= bytesMax) found.push({ ...event, previous: entry })
        else found.push(record.predecessor?.isTombstone === false ? { ...event, isPreviousOmitted: true } : event)
      }
    }
    return found
  }

  /** If an event has a purged value, returns the first revision from which its key can be watched. */
  purgedBelow({ purges }: StateStore): Revision | undefined {
    if (purges.lastIndex === 0) return undefined
    for (const { record } of this.changes) {
      const purge = purges.of(record)
      if (purge !== undefined) return readableFrom(purge, record)
    }
    return undefined
  }
}

/** Groups changes by revision. They must be in order. */
export function byRevision(changes: readonly SharedChange[]): RevisionEvents[] {
  const revisions: RevisionEvents[] = []
  for (let from = 0; from < changes.length;) {
    const { revision } = changes[from]!.record.at
    let to = from + 1
    while (to < changes.length && changes[to]!.record.at.revision === revision) to++
    revisions.push(new RevisionEvents(revision, changes.slice(from, to)))
    from = to
  }
  return revisions
}

export const entrySize = ({ key, value }: KeyEntry | KeyRecord): number =>
  EVENT_OVERHEAD_BYTES + key.length + (value?.length ?? 0)

/** Approximate size of these events. */
export function sizeOf(events: readonly NodeWatchEvent[]): number {
  let bytes = 0
  for (const { entry } of events) bytes += entrySize(entry)
  return bytes
}

function toEvent(record: KeyRecord): NodeWatchEvent {
  const entry = toEntry(record)
  if (entry !== undefined) return { kind: 'put', entry, previous: undefined }
  const { key, at } = record
  const gone = { key, value: EMPTY_BYTES, contentType: '', createRevision: 0, modRevision: at.revision, version: 0 }
  return { kind: 'delete', entry: { ...gone, lease: '' }, previous: undefined }
}
