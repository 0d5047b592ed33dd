// Reads the timers (kv/tables/timer-rows.ts) of the entries that a read returns, so that it can report their TTLs.
import type { KeyEntry } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import { expiryOf, timerNumberOf } from '../../kv/tables/timer-rows.ts'
import type { CoordinationState, KeyTimer, TimerNumber } from '../../kv/types.ts'
import { stateUnreadable } from '../errors.ts'
import type { StateStore } from '../ports.ts'

type ReadEntry = Pick<KeyEntry, 'lease'> & { expiresAtMs?: number | undefined }

export interface TimerPort {
  readonly store: Pick<StateStore, 'timers'>
  readonly coordination: Pick<CoordinationState, 'timerTotals'>
}

type Outcome = readonly (KeyTimer | undefined)[] | QuorateError

/** Calls back synchronously if the timers are in memory. */
export function readTimers(port: TimerPort, numbers: readonly TimerNumber[], done: (outcome: Outcome) => void): void {
  const known = port.store.timers.known(numbers)
  if (known === undefined) void readFromDisk(port, numbers, done)
  else done(known)
}

async function readFromDisk(
  port: TimerPort,
  numbers: readonly TimerNumber[],
  done: (outcome: Outcome) => void,
): Promise<void> {
  const { store } = port
  // The store reports its own failure through `onFailure`. It also closes when a snapshot replaces it.
  const outcome = await store.timers.read(numbers).catch(stateUnreadable)
  if (store === port.store) done(outcome)
  else readTimers(port, numbers, done)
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
