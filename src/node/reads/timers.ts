// Reads timers (kv/tables/timer-rows.ts) from the current state.
import type { QuorateError } from '../../api/errors.ts'
import type { CoordinationState, KeyTimer, TimerNumber } from '../../kv/types.ts'
import { stateUnreadable } from '../errors.ts'
import type { StateStore } from '../ports.ts'

export interface TimerPort {
  readonly store: StateStore
  readonly coordination: CoordinationState
  betweenEntries(callback: (isComplete: boolean) => void): void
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
