// Converts history records for display, and groups them into timeline steps.
import { keyOfDocument, type UiKey } from './key-names.ts'

/** The API's `ANNOTATION_LIMITS.note`. */
export const NOTE_LENGTH_MAX = 200

/** The time, author and note of a change. */
export interface Attribution {
  /**
   * Unix time in milliseconds, by the leader's clock. Undefined for changes made before the store recorded timestamps.
   */
  readonly atMs: number | undefined
  /** The account, or the client's self-reported name. Empty if neither is known. */
  readonly by: string
  readonly note: string
}

export interface AttributionJson {
  readonly modifiedAt?: string
  readonly account?: string
  readonly client?: string
  readonly note?: string
}

export const attributionOf = ({ modifiedAt, account, client, note }: AttributionJson): Attribution => ({
  atMs: modifiedAt === undefined ? undefined : Date.parse(modifiedAt),
  by: account ?? client ?? '',
  note: note ?? '',
})

export interface ValueJson {
  readonly value?: string
  readonly value64?: string
}

/** Returns a one-line preview of a value. */
export const previewOf = ({ value, value64 }: ValueJson): string =>
  value === undefined ? (value64 === undefined ? '' : 'binary') : value.replaceAll(/\s+/g, ' ').trim() || 'empty'

export interface ChangeJson extends AttributionJson, ValueJson {
  readonly key?: string
  readonly key64?: string
  readonly type: 'put' | 'delete'
  readonly revision: number
  readonly bytes?: number
  readonly lease?: string
  readonly erased?: true
}

export interface TimelineChange extends Attribution {
  readonly key: UiKey
  readonly isDeletion: boolean
  readonly revision: number
  readonly bytes: number
  readonly lease: string | undefined
  /** A preview of the value, or a status such as "deleted". */
  readonly line: string
}

export function changeOf(document: ChangeJson): TimelineChange {
  const { key, key64, type, revision, bytes = 0, lease } = document
  const isDeletion = type === 'delete'
  const value = document.erased === true ? 'purged' : previewOf(document)
  const line = isDeletion ? (lease === undefined ? 'deleted' : 'deleted with its lease') : value
  return { key: keyOfDocument(key, key64), isDeletion, revision, bytes, lease, line, ...attributionOf(document) }
}

/** One row of a timeline: all changes in one revision. */
export interface TimelineStep {
  readonly newest: TimelineChange
  /** The revision of the oldest change in the step. */
  readonly first: number
  readonly keys: ReadonlySet<UiKey>
  readonly count: number
}

/** Groups changes by revision. `changes` must be sorted newest first. */
export function stepsOf(changes: readonly TimelineChange[]): readonly TimelineStep[] {
  const steps: TimelineStep[] = []
  let newest: TimelineChange | undefined
  let last: TimelineChange | undefined
  let keys = new Set<UiKey>()
  let count = 0
  const end = (): void => {
    if (newest !== undefined && last !== undefined) steps.push({ newest, first: last.revision, keys, count })
  }
  for (const change of changes) {
    if (change.revision !== last?.revision) {
      end()
      newest = change
      keys = new Set()
      count = 0
    }
    last = change
    keys.add(change.key)
    count++
  }
  end()
  return steps
}

const DAY_MS = 86_400_000
const two = (value: number): string => String(value).padStart(2, '0')
const dayOf = (at: Date): number => Date.UTC(at.getFullYear(), at.getMonth(), at.getDate()) / DAY_MS

/** Formats a timestamp in the browser's time zone, such as `yesterday 10:28`. */
export function dateOf(atMs: number, nowMs: number): string {
  const [at, now] = [new Date(atMs), new Date(nowMs)]
  const time = `${two(at.getHours())}:${two(at.getMinutes())}`
  const days = dayOf(now) - dayOf(at)
  if (days === 0 || days === 1) return `${days === 0 ? 'today' : 'yesterday'} ${time}`
  const [weekday, month] = [{ weekday: 'short' }, { month: 'short' }].map((part) =>
    at.toLocaleDateString('en-US', part as Intl.DateTimeFormatOptions),
  )
  const year = at.getFullYear() === now.getFullYear() ? '' : ` ${at.getFullYear()}`
  return `${weekday} ${at.getDate()} ${month}${year} ${time}`
}
