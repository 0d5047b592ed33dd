// The writes that age a store: a queue, login sessions, and documents that are overwritten. Keys depend only on the
// number of a transaction, so all stores get the same ones, and the live keys can be predicted.
import { createHash, randomBytes } from 'node:crypto'
import { BENCH_VALUE_BYTES } from '../../load/requests.ts'

export const QUEUE = 'queue/'
export const SESSIONS = 'sessions/'
/** The number of live jobs, and that of live sessions. */
export const LIVE_KEYS = 1_000
export const DOCUMENTS = { count: 100, bytes: 32 * 1024 } as const
/** With the deletions and a document, this stays below etcd's limit of 128 operations. */
export const PER_TRANSACTION = { jobs: 40, sessions: 10 } as const
/** So many consecutive transactions have no key in common. */
const CONCURRENT = 10

export interface Changes {
  readonly deletions: readonly string[]
  readonly puts: readonly (readonly [key: string, value: Buffer])[]
}

const idOf = (number: number): string => createHash('sha256').update(String(number)).digest('hex').slice(0, 32)

/** Jobs are ordered, so the deleted ones precede the first. Deleted sessions are scattered among the live ones. */
const jobKey = (number: number): string => `${QUEUE}${String(number).padStart(10, '0')}/${idOf(number)}`
const sessionKey = (number: number): string => `${SESSIONS}${idOf(number)}`

const keysFrom = (first: number, length: number, keyOf: (number: number) => string): string[] =>
  Array.from({ length }, (_, at) => keyOf(first + at))

/** Returns the changes of a transaction. Each adds jobs and sessions, and deletes the oldest beyond `LIVE_KEYS`. */
export function changesOf(transaction: number): Changes {
  const keysOf = (count: number, behind: number, keyOf: (number: number) => string): string[] =>
    transaction * count < behind ? [] : keysFrom(transaction * count - behind, count, keyOf)
  const allKeys = (behind: number): string[] => [
    ...keysOf(PER_TRANSACTION.jobs, behind, jobKey),
    ...keysOf(PER_TRANSACTION.sessions, behind, sessionKey),
  ]
  return {
    deletions: allKeys(LIVE_KEYS),
    puts: [
      ...allKeys(0).map((key) => [key, randomBytes(BENCH_VALUE_BYTES)] as const),
      [`documents/${transaction % DOCUMENTS.count}`, randomBytes(DOCUMENTS.bytes)],
    ],
  }
}

/** Returns the transactions in groups that may run concurrently. */
export function* wavesOf(transactions: number): Generator<Changes[]> {
  for (let first = 0; first < transactions; first += CONCURRENT)
    yield Array.from({ length: Math.min(CONCURRENT, transactions - first) }, (_, at) => changesOf(first + at))
}

export const firstJobAfter = (transactions: number): string => jobKey(transactions * PER_TRANSACTION.jobs - LIVE_KEYS)

/** In key order. */
export const sessionsAfter = (transactions: number): string[] =>
  keysFrom(transactions * PER_TRANSACTION.sessions - LIVE_KEYS, LIVE_KEYS, sessionKey).toSorted()
