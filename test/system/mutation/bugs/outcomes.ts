// Bugs that make the client report a false outcome for a write, or apply it twice.
import type { Bug } from '../bug.ts'

type Row = readonly [id: string, what: string, file: string, find: string, replace: string]

const ROWS: readonly Row[] = [
  [
    'H31',
    'a write that is aborted during its retry is reported as not applied',
    'sessions/pending-write',
    'this.#inFlight > 0 ?',
    '(this.#inFlight > 0 && this.attempts === 1) ?',
  ],
  [
    'H32',
    'the error of a single item makes a write forget its earlier attempts',
    'calls/pending-call',
    'const { outcome } = this',
    'const { outcome } = facts === this.#lastFailure ? this.#lastFailure : this',
  ],
  [
    'H33',
    'a write moves to a new session while its hedge is in flight',
    'sessions/pending-write',
    'this.isSettled || this.hasOtherAttempt',
    'this.isSettled || this.#isUnknown',
  ],
  [
    'H34',
    'a rejection that the store does not remember settles a write that is in doubt',
    'sessions/session-writer',
    '&& pending.hasOtherAttempt',
    '&& false',
  ],
]

export const OUTCOME_BUGS: readonly Bug[] = ROWS.map(([id, what, file, find, replace]) => ({
  id,
  what,
  patches: [{ file: `src/client/${file}.ts`, find, replace }],
  suites: ['test/client/outcomes/outcomes.quick.test.ts'],
}))
