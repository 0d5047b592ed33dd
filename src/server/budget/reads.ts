// Performs reads within the memory budget. The size of a value is unknown until it has been read, so the node limits
// the number of concurrent reads instead (node/reads). A result that does not fit is dropped immediately and read again
// once its size has been reserved.
import { QuorateError } from '../../api/errors.ts'
import type { RequestTiming, EntryStream, ListedItem } from '../../node/facade.ts'
import type { Reservation } from './memory-budget.ts'

type Done<T> = (outcome: T | QuorateError, timing?: RequestTiming) => void

export interface BudgetedRead<T> {
  /** Maximum time to wait for memory. */
  readonly timeoutMs: number
  /** Starts the read. It is called again if the result was dropped. */
  readonly start: (done: Done<T>) => void
  readonly sizeOf: (result: T) => number
}

/** The size of the result stays reserved until the caller releases it or closes the reservation. */
export function readWithin<T>(memory: Reservation, read: BudgetedRead<T>, done: Done<T>): void {
  read.start((outcome, timing) => {
    if (outcome instanceof QuorateError) return done(outcome, timing)
    const bytes = read.sizeOf(outcome)
    if (memory.tryReserve(bytes)) done(outcome, timing)
    else readAgain(memory, read, bytes, done)
  })
}

/** Reserves `bytes` and retries a read whose result did not fit. No closure here may capture the dropped result. */
export function readAgain<T>(memory: Reservation, read: BudgetedRead<T>, bytes: number, done: Done<T>): void {
  const deadlineMs = performance.now() + read.timeoutMs
  const attempt = (granted: number): void => {
    memory.reserve(granted, deadlineMs - performance.now(), (error) => {
      if (error !== undefined) return done(error)
      read.start((outcome, timing) => {
        const isError = outcome instanceof QuorateError
        const needed = isError ? 0 : read.sizeOf(outcome)
        if (memory.tryAdjust(granted, needed) || isError) done(outcome, timing)
        else attempt(needed)
      })
    })
  }
  attempt(bytes)
}

export const readWithinAsync = <T>(memory: Reservation, read: BudgetedRead<T>): Promise<T> =>
  new Promise((resolve, reject) => {
    readWithin(memory, read, (outcome) => (outcome instanceof QuorateError ? reject(outcome) : resolve(outcome)))
  })

/**
 * Reads and converts the next page of a stream, or returns undefined at the end. The caller releases the size of the
 * page after sending it.
 */
export async function nextPageWithin<T>(
  memory: Reservation,
  stream: EntryStream,
  timeoutMs: number,
  convert: (items: readonly ListedItem[]) => T,
  sizeOf: (page: T) => number,
): Promise<T | undefined> {
  const rewind = stream.mark()
  const readPage = async (done: Done<T | undefined>): Promise<void> => {
    rewind()
    const items = await stream.next()
    done(items && convert(items))
  }
  return await new Promise((resolve, reject) => {
    const start = (done: Done<T | undefined>): void => void readPage(done).catch(reject)
    const read = { timeoutMs, start, sizeOf: (page: T | undefined) => (page === undefined ? 0 : sizeOf(page)) }
    readWithin(memory, read, (page) => (page instanceof QuorateError ? reject(page) : resolve(page)))
  })
}
