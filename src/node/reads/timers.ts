// Reads the timers (kv/tables/timer-rows.ts) of the entries that a read returns, so that it can report their TTLs.
import type { KeyEntry } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import { expiryOf, timerNumberOf } from '../../kv/tables/timer-rows.ts'
import type { CoordinationState, Timer, TimerNumber } from '../../kv/types.ts'
import { stateUnreadable } from '../errors.ts'
import type { StateStore } from '../ports.ts'

type ReadEntry = Pick<KeyEntry, 'lease'> & { expiresAtMs?: number | undefined }

export interface TimerPort {
  readonly store: Pick<StateStore, 'timers'>
  readonly coordination: Pick<CoordinationState, 'timerTotals'>
}

/** Calls back synchronously if the timers are in memory. If a snapshot replaces the state, reads the new one. */
export function readTimers(
  port: TimerPort,
  numbers: readonly TimerNumber[],
  done: (outcome: readonly (Timer | undefined)[] | QuorateError) => void,
): void {
  const { store } = port
  const known = store.timers.known(numbers)
  if (known !== undefined) return done(known)
  // The store has either closed, or reports its failure through `onFailure`.
  store.timers
    .read(numbers)
    .then(done, (error: unknown) =>
      store === port.store ? done(stateUnreadable(error)) : readTimers(port, numbers, done),
    )
}

/** Sets `expiresAtMs` in the entries that have a timer. Calls back synchronously if it needs no disk read. */
export function addExpiries(
  port: TimerPort,
  entries: readonly ReadEntry[],
  done: (error?: QuorateError) => void,
): void {
  const { timerTotals } = port.coordination
  const timed: ReadEntry[] = []
  const numbers: TimerNumber[] = []
  for (const entry of entries) {
    const number = timerNumberOf(entry.lease, timerTotals.lastNumber)
    if (number === undefined) continue
    timed.push(entry)
    numbers.push(number)
  }
  if (numbers.length === 0) return done()
  readTimers(port, numbers, (timers) => {
    if (timers instanceof QuorateError) return done(timers)
    for (const [nth, timer] of timers.entries()) timed[nth]!.expiresAtMs = timer && expiryOf(timer, timerTotals)
    done()
  })
}
