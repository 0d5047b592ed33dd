// Encodes watch events as server-sent events or NDJSON. Watchers share the encoded text, which is cached for as long as
// the node references the event or the revision's event array.
import { keyToBytes } from '../../../lib/bytes.ts'
import type { KeyEntry } from '../../../api/command-results.ts'
import type { NodeWatchEvent } from '../../../node/facade.ts'
import { EVENT_STREAM, NDJSON } from '../parsing/accept.ts'
import { entryDocument, entryText, bytesField } from './entry-json.ts'

export type EventStreamType = typeof EVENT_STREAM | typeof NDJSON

type Kind = 'put' | 'delete' | 'sync' | 'progress' | 'compacted' | 'lagging' | 'leader' | 'problem'

/** Encodes events in one stream format. A client can resume only from an event that has an `id`. */
export class EventEncoder {
  readonly type: EventStreamType
  readonly #ofEvent = new WeakMap<NodeWatchEvent, Buffer>()
  readonly #ofLastEvent = new WeakMap<NodeWatchEvent, Buffer>()
  readonly #ofRevision = new WeakMap<readonly NodeWatchEvent[], Buffer>()

  constructor(type: EventStreamType) {
    this.type = type
  }

  /** `data` must be a non-empty JSON object. */
  event(kind: Kind, data: string, id?: number): string {
    if (this.type === NDJSON) {
      const mark = id === undefined ? '' : `"id":${id},`
      return `{"event":"${kind}",${mark}${data.slice(1)}\n`
    }
    const mark = id === undefined ? '' : `id: ${id}\n`
    return `event: ${kind}\n${mark}data: ${data}\n\n`
  }

  /** Encodes a position marker whose id is the revision. */
  mark(kind: 'sync' | 'progress', revision: number): string {
    return this.event(kind, `{"revision":${revision}}`, revision)
  }

  /** Encodes an entry that existed when the watch started. */
  initial(entry: KeyEntry): string {
    return this.event('put', putData(entry, undefined))
  }

  /** Encodes all events of one revision. Only the last event carries the revision as its id. */
  revision(revision: number, events: readonly NodeWatchEvent[]): Buffer {
    if (events.length === 1) return this.#single(events[0]!, revision)
    let text = this.#ofRevision.get(events)
    if (text === undefined) {
      const last = events.length - 1
      text = Buffer.concat(events.map((event, at) => this.#single(event, at === last ? revision : undefined)))
      this.#ofRevision.set(events, text)
    }
    return text
  }

  #single(event: NodeWatchEvent, id: number | undefined): Buffer {
    const texts = id === undefined ? this.#ofEvent : this.#ofLastEvent
    let text = texts.get(event)
    if (text === undefined) {
      text = Buffer.from(this.event(event.kind, dataOf(event), id))
      texts.set(event, text)
    }
    return text
  }
}

const dataOf = ({ kind, entry, previous }: NodeWatchEvent): string =>
  kind === 'put' ? putData(entry, previous) : deleteData(entry, previous)

const putData = (entry: KeyEntry, previous: KeyEntry | undefined): string => {
  const prev = previous === undefined ? '' : `,"prev":${entryText(previous)}`
  return `{"revision":${entry.modRevision},${entryText(entry).slice(1, -1)}${prev}}`
}

/** A delete event has no value and no createRevision. */
const deleteData = (entry: KeyEntry, previous: KeyEntry | undefined): string =>
  JSON.stringify({
    revision: entry.modRevision,
    ...bytesField('key', keyToBytes(entry.key)),
    modRevision: entry.modRevision,
    version: entry.version,
    ...(previous === undefined ? {} : { prev: entryDocument(previous) }),
  })

/** Call once per server, so that all watchers share one cache. */
export const createEventEncoders = (): Readonly<Record<EventStreamType, EventEncoder>> => ({
  [EVENT_STREAM]: new EventEncoder(EVENT_STREAM),
  [NDJSON]: new EventEncoder(NDJSON),
})
