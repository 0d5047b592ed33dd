// A watch that reconnects after an interruption and resumes from the last revision it received.
import { messageOf } from '../../lib/errors.ts'
import { keyOfDocument, toBase64url, type UiKey } from '../model/key-names.ts'
import { linesOf } from './ndjson.ts'
import { request, RequestError } from './request.ts'

export interface LiveChange {
  readonly kind: 'put' | 'delete'
  readonly key: UiKey
  readonly revision: number
  /** A preview of the value. */
  readonly value: string
  /** When the UI received the event, as Unix time in milliseconds. */
  readonly at: number
}

interface WatchEvent {
  readonly event: string
  readonly id?: number
  readonly revision?: number
  readonly key?: string
  readonly key64?: string
  readonly value?: string
  readonly value64?: string
}

interface Listener {
  readonly onChanges: (changes: readonly LiveChange[]) => void
  /** `failure` is empty if there is no error. */
  readonly onState: (isLive: boolean, failure: string) => void
}

const VALUE_MAX = 200
/** Delay before reconnecting. */
const PAUSE_MS = 1_000

/** Watches the prefix until the signal is aborted. */
export async function watch(prefix: UiKey, signal: AbortSignal, { onChanges, onState }: Listener): Promise<void> {
  let from: number | undefined
  let store: string | null = null
  const take = (events: readonly WatchEvent[]): void => {
    const at = Date.now()
    onChanges(events.filter(({ event }) => event === 'put' || event === 'delete').map((event) => changeOf(event, at)))
    for (const { event, id, revision } of events) {
      if (id !== undefined) from = id + 1
      // After a compaction the missed events are gone, so restart at the current revision. After a `lagging` event,
      // resume at the reported revision.
      if (event === 'compacted') from = undefined
      if (event === 'lagging') from = revision
    }
  }
  while (!signal.aborted) {
    try {
      const position = from === undefined ? '' : `&revision=${from}`
      const headers = { Accept: 'application/x-ndjson' }
      const response = await request(`/v1/watch?prefix64=${toBase64url(prefix)}${position}`, { headers, signal })
      // The revisions of a store that was created again are unrelated, so restart at its current one.
      const isReplaced = from !== undefined && response.headers.get('quorate-store') !== store
      store = response.headers.get('quorate-store')
      if (isReplaced) {
        from = undefined
        await response.body?.cancel()
        continue
      }
      onState(true, '')
      for await (const events of linesOf<WatchEvent>(response)) take(events)
    } catch (error) {
      if (error instanceof RequestError && error.code === 'COMPACTED') from = undefined
      if (!signal.aborted) onState(false, messageOf(error))
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
  }
}

function changeOf({ event, key, key64, value, value64, revision = 0 }: WatchEvent, at: number): LiveChange {
  const text = value ?? (value64 === undefined ? '' : '(binary)')
  return {
    kind: event === 'delete' ? 'delete' : 'put',
    key: keyOfDocument(key, key64),
    revision,
    // A slice would keep the whole value alive.
    value: text.split('', VALUE_MAX).join(''),
    at,
  }
}
