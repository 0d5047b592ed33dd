// Encodes watch events as server-sent events or NDJSON. Watchers share the encoded text, which is cached for as long as
// the node references the event or the revision's event array.
import { keyToBytes } from '../../lib/bytes.ts'
import type { KeyEntry } from '../../api/command-results.ts'
import type { WatchEvent } from '../../node/facade.ts'
import { EVENT_STREAM, NDJSON } from '../parsing/accept.ts'
import { entryDocument, entryText, namedBytes } from './entry-json.ts'

export type StreamType = typeof EVENT_STREAM | typeof NDJSON

type Kind = 'put' | 'delete' | 'sync' | 'progress' | 'compacted' | 'lagging' | 'leader' | 'problem'

/** Encodes events in one stream format. A client can resume only from an event that has an `id`. */
export class EventText {
  readonly type: StreamType
  readonly #ofEvent = new WeakMap<WatchEvent, Buffer>()
  readonly #ofLastEvent = new WeakMap<WatchEvent, Buffer>()
  readonly #ofRevision = new WeakMap<readonly WatchEvent[], Buffer>()

  constructor(type: StreamType) {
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
  revision(revision: number, events: readonly WatchEvent[]): Buffer {
    if (events.length === 1) return this.#single(events[0]!, revision)
    let text = this.#ofRevision.get(events)
    if (text === undefined) {
      const last = events.length - 1
      text = Buffer.concat(events.map((event, at) => this.#single(event, at === last ? revision : undefined)))
      this.#ofRevision.set(events, text)
    }
    return text
  }

  #single(event: WatchEvent, id: number | undefined): Buffer {
    const texts = id === undefined ? this.#ofEvent : this.#ofLastEvent
    let text = texts.get(event)
    if (text === undefined) {
      text = Buffer.from(this.event(event.kind, dataOf(event), id))
      texts.set(event, text)
    }
    return text
  }
}

const dataOf = ({ kind, entry, previous }: WatchEvent): string =>
  kind === 'put' ? putData(entry, previous) : deleteData(entry, previous)

const putData = (entry: KeyEntry, previous: KeyEntry | undefined): string => {
  const prev = previous === undefined ? '' : `,"prev":${entryText(previous)}`
  return `{"revision":${entry.modRevision},${entryText(entry).slice(1, -1)}${prev}}`
}

/** A delete event has no value and no createRevision. */
const deleteData = (entry: KeyEntry, previous: KeyEntry | undefined): string =>
  JSON.stringify({
    revision: entry.modRevision,
    ...namedBytes('key', keyToBytes(entry.key)),
    modRevision: entry.modRevision,
    version: entry.version,
    ...(previous === undefined ? {} : { prev: entryDocument(previous) }),
  })

/** Call once per server, so that all watchers share one cache. */
export const eventTexts = (): Readonly<Record<StreamType, EventText>> => ({
  [EVENT_STREAM]: new EventText(EVENT_STREAM),
  [NDJSON]: new EventText(NDJSON),
})
