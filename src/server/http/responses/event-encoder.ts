// Encodes watch events as server-sent events or NDJSON. Watchers share the encoded text, which is cached for as long as
// the node references the event or the revision's event array. Large values are instead encoded for each watcher as it
// reads, because JSON can make a value six times as long.
import { keyToBytes, ownBytes } from '../../../lib/bytes.ts'
import type { KeyEntry } from '../../../api/command-results.ts'
import type { NodeWatchEvent } from '../../../node/facade.ts'
import { SLICE_BYTES } from '../../budget/limits.ts'
import { entryBytes } from '../../budget/sizes.ts'
import { EVENT_STREAM, NDJSON } from '../parsing/accept.ts'
import { bytesField, entryMemberPieces, entryText, jsonMembers } from './entry-json.ts'
import { escapeLineBreaks } from './line-streams.ts'

export type EventStreamType = typeof EVENT_STREAM | typeof NDJSON

type Kind = 'put' | 'delete' | 'sync' | 'progress' | 'compacted' | 'lagging' | 'leader' | 'problem'

/** If the values of a group of events exceed this many bytes, the events are encoded while they are sent. */
const EAGER_VALUE_BYTES_MAX = 256 * 1_024
/** The same for their names. It is higher, so that watchers share the text of most range deletions. */
const EAGER_NAME_BYTES_MAX = 1_048_576

/** Events that are not encoded yet. */
export class LazyEvents {
  /** The object that holds the values. Watchers that share it are charged for it once. */
  readonly source: object
  /** The memory that the events occupy until they are sent, in bytes. */
  readonly length: number
  readonly pieces: Iterable<string>

  constructor(source: object, length: number, tokens: Iterable<string>) {
    this.source = source
    this.length = length
    this.pieces = joinSmall(tokens)
  }
}

export type EncodedEvents = Buffer | LazyEvents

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
    return `${this.#prefix(kind, id)}${escapeLineBreaks(data.slice(1))}${this.#suffix}`
  }

  /** The text before the first member of the data. */
  #prefix(kind: Kind, id: number | undefined): string {
    if (this.type === NDJSON) return `{"event":"${kind}",${id === undefined ? '' : `"id":${id},`}`
    return `event: ${kind}\n${id === undefined ? '' : `id: ${id}\n`}data: {`
  }

  get #suffix(): string {
    return this.type === NDJSON ? '\n' : '\n\n'
  }

  /** Encodes entries that existed when the watch started. */
  initial(entries: readonly KeyEntry[]): EncodedEvents {
    return this.part(entries.map((entry) => ({ kind: 'put', entry, previous: undefined })))
  }

  /** Encodes events from which a client cannot resume. */
  part(events: readonly NodeWatchEvent[]): EncodedEvents {
    if (isLarge(events)) return this.#lazy(events, undefined)
    return Buffer.from(events.map((event) => this.event(event.kind, dataOf(event))).join(''))
  }

  /** Encodes all events of one revision. Only the last event carries the revision as its id. */
  revision(revision: number, events: readonly NodeWatchEvent[]): EncodedEvents {
    let text = events.length === 1 ? undefined : this.#ofRevision.get(events)
    if (text === undefined) {
      if (isLarge(events)) return this.#lazy(events, revision)
      if (events.length === 1) return this.#single(events[0]!, revision)
      const last = events.length - 1
      const parts = events.map((event, at) => this.#single(event, at === last ? revision : undefined))
      text = ownBytes(Buffer.concat(parts))
      this.#ofRevision.set(events, text)
    }
    return text
  }

  #single(event: NodeWatchEvent, id: number | undefined): Buffer {
    const texts = id === undefined ? this.#ofEvent : this.#ofLastEvent
    let text = texts.get(event)
    if (text === undefined) {
      text = ownBytes(Buffer.from(this.event(event.kind, dataOf(event), id)))
      texts.set(event, text)
    }
    return text
  }

  #lazy(events: readonly NodeWatchEvent[], id: number | undefined): LazyEvents {
    const bytes = events.reduce((sum, { entry, previous }) => sum + entryBytes(entry) + entryBytes(previous), 0)
    return new LazyEvents(events.length === 1 ? events[0]! : events, bytes, this.#tokens(events, id))
  }

  /** Yields the same text as `event` and `dataOf`. Only the last event carries the id. */
  *#tokens(events: readonly NodeWatchEvent[], id: number | undefined): Generator<string> {
    for (const [at, { kind, entry, previous }] of events.entries()) {
      yield `${this.#prefix(kind, at === events.length - 1 ? id : undefined)}"revision":${entry.modRevision},`
      yield* kind === 'put' ? entryMemberPieces(entry) : [deleteMembers(entry)]
      if (previous !== undefined) {
        yield ',"prev":{'
        yield* entryMemberPieces(previous)
        yield '}'
      }
      yield `}${this.#suffix}`
    }
  }
}

function isLarge(events: readonly NodeWatchEvent[]): boolean {
  let bytes = 0
  let nameBytes = 0
  for (const { entry, previous } of events) {
    bytes += entry.value.length + (previous?.value.length ?? 0)
    nameBytes += entry.key.length
  }
  return bytes > EAGER_VALUE_BYTES_MAX || nameBytes > EAGER_NAME_BYTES_MAX
}

/** Escapes the tokens, and concatenates them into pieces of at least half a slice. */
function* joinSmall(tokens: Iterable<string>): Generator<string> {
  let text = ''
  for (const token of tokens) {
    text += escapeLineBreaks(token)
    if (text.length < SLICE_BYTES / 2) continue
    yield text
    text = ''
  }
  yield text
}

function dataOf({ kind, entry, previous }: NodeWatchEvent): string {
  const members = kind === 'put' ? entryText(entry).slice(1, -1) : deleteMembers(entry)
  const prev = previous === undefined ? '' : `,"prev":${entryText(previous)}`
  return `{"revision":${entry.modRevision},${members}${prev}}`
}

/** A delete event has no value and no createRevision. */
const deleteMembers = ({ key, modRevision, version }: KeyEntry): string =>
  `${jsonMembers(bytesField('key', keyToBytes(key)))},"modRevision":${modRevision},"version":${version}`

/** Call once per server, so that all watchers share one cache. */
export const createEventEncoders = (): Readonly<Record<EventStreamType, EventEncoder>> => ({
  [EVENT_STREAM]: new EventEncoder(EVENT_STREAM),
  [NDJSON]: new EventEncoder(NDJSON),
})
