// The events of one revision, created once and shared by all watchers.
import type { ConcurrencyLimiter } from '../../lib/concurrency-limiter.ts'
import { EMPTY_BYTES } from '../../lib/bytes.ts'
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

export class RevisionEvents {
  readonly revision: Revision
  readonly events: readonly NodeWatchEvent[]
  readonly sizeBytes: number
  /** If these events are only a part of the revision, the sub-revision at which the next part starts. */
  readonly nextSub: number | undefined
  readonly #records: readonly KeyRecord[]
  /**
   * Pending reads of previous values, shared by concurrent watchers. Results are not cached, because values may be
   * large.
   */
  readonly #previous = new Map<KeyRecord, Promise<KeyEntry | undefined>>()

  constructor(revision: Revision, records: readonly KeyRecord[], nextSub?: number) {
    this.nextSub = nextSub
    this.revision = revision
    this.#records = records
    this.events = records.map(toEvent)
    this.sizeBytes = sizeOf(this.events)
  }

  /**
   * Returns the events that match `wants`, with their previous values. An event whose previous value has been compacted
   * has none. Once the previous values exceed `bytesMax` in total, the remaining ones are marked as omitted.
   * If memory runs out, returns an estimate of the bytes needed instead.
   */
  async withPrevious(
    wants: (event: NodeWatchEvent) => boolean,
    source: PreviousSource,
  ): Promise<readonly NodeWatchEvent[] | number> {
    const { bytesMax, tryHold } = source
    const picked: number[] = []
    for (let at = 0; at < this.events.length; at++) if (wants(this.events[at]!)) picked.push(at)
    const eventBytes = sizeOf(picked.map((at) => this.events[at]!))
    const read = { count: 0, bytes: 0, fits: tryHold(eventBytes) }
    if (!read.fits) return eventBytes
    const keep = (entry: KeyEntry | undefined): KeyEntry | undefined => {
      read.bytes += entry === undefined ? 0 : entrySize(entry)
      read.fits &&= tryHold(eventBytes + read.bytes)
      return read.fits ? entry : undefined
    }
    const found: NodeWatchEvent[] = []
    let bytes = 0
    while (read.count < picked.length) {
      // Start with few reads, because they are wasted if there is no memory.
      const fitting = Math.floor((PREVIOUS_READ_BYTES * read.count) / (read.bytes + 1))
      const count = Math.max(1, Math.min(2 * read.count, fitting, PREVIOUS_READS_MAX))
      const some = picked.slice(read.count, read.count + count)
      const isFull = bytes > bytesMax
      const values = isFull ? [] : await Promise.all(some.map((at) => this.#previousOf(at, source).then(keep)))
      read.count += some.length
      // Hold the expected total, so that several watchers do not each read a part and then drop it.
      const expected = eventBytes + Math.max(read.bytes, Math.min((read.bytes * picked.length) / read.count, bytesMax))
      if (!read.fits || !tryHold(Math.ceil(expected))) return Math.ceil(ESTIMATE_MARGIN * expected)
      for (const [order, at] of some.entries()) {
        const entry = values[order]
        bytes += entry?.value.length ?? 0
        const event = this.events[at]!
        if (bytes <= bytesMax) found.push({ ...event, previous: entry })
        else
          found.push(
            this.#records[at]!.predecessor?.isTombstone === false ? { ...event, isPreviousOmitted: true } : event,
          )
      }
    }
    return found
  }

  /** If a matching event has a purged value, returns the first revision from which its key can be watched. */
  purgedBelow(wants: (event: NodeWatchEvent) => boolean, { purges }: StateStore): Revision | undefined {
    if (purges.lastIndex === 0) return undefined
    for (const [at, record] of this.#records.entries()) {
      const purge = purges.of(record)
      if (purge !== undefined && wants(this.events[at]!)) return readableFrom(purge, record)
    }
    return undefined
  }

  #previousOf(at: number, { store, reads }: PreviousSource): Promise<KeyEntry | undefined> {
    const record = this.#records[at]!
    const { predecessor } = record
    if (predecessor === undefined || predecessor.isTombstone) return Promise.resolve(undefined)
    const known = this.#previous.get(record)
    if (known !== undefined) return known
    const fetching = reads
      .run(() => store.recordAt(predecessor))
      .then((found) => (found && store.purges.of(found) ? undefined : toEntry(found)))
    this.#previous.set(record, fetching)
    const forget = (): void => void this.#previous.delete(record)
    fetching.then(forget, forget)
    return fetching
  }
}

/** Groups records by revision. They must be in order and consist of whole revisions. */
export function byRevision(records: readonly KeyRecord[]): RevisionEvents[] {
  const revisions: RevisionEvents[] = []
  for (let from = 0; from < records.length;) {
    const { revision } = records[from]!.at
    let to = from + 1
    while (to < records.length && records[to]!.at.revision === revision) to++
    revisions.push(new RevisionEvents(revision, records.slice(from, to)))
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

/**
 * Copies the value of a record from an applied entry. The value is a view of the whole entry, so even a small one could
 * keep a megabyte in memory.
 */
export function ownRecord(record: KeyRecord): KeyRecord {
  const { value } = record
  return value === undefined || value.byteLength === value.buffer.byteLength
    ? record
    : { ...record, value: new Uint8Array(value) }
}

function toEvent(record: KeyRecord): NodeWatchEvent {
  const entry = toEntry(record)
  if (entry !== undefined) return { kind: 'put', entry, previous: undefined }
  const { key, at } = record
  const gone = { key, value: EMPTY_BYTES, contentType: '', createRevision: 0, modRevision: at.revision, version: 0 }
  return { kind: 'delete', entry: { ...gone, lease: '' }, previous: undefined }
}
