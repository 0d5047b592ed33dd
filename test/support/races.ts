// Provokes the races of code that reads and then writes, by letting a rival act before each of its requests in turn.
import { isDeepStrictEqual } from 'node:util'
import { expect, vi } from 'vitest'
import { ClientCore } from '../../src/client/core.ts'

/** Resolves with the result of `act`, or with its error. `rival` must use another client. */
// oxlint-disable-next-line typescript/no-explicit-any -- either a result or an error
type Race = (act: () => Promise<unknown>, rival: () => Promise<unknown>) => Promise<any>

const REQUESTS_MAX = 50

/**
 * Runs `scenario` once for each request of `act`. The scenario prepares its keys, calls `race`, and returns what it
 * observes. Resolves with the distinct observations, starting with the one in which the rival is first.
 */
export async function outcomesOfRace(scenario: (race: Race) => Promise<unknown>): Promise<unknown[]> {
  const outcomes: unknown[] = []
  for (let position = 0; position < REQUESTS_MAX; position++) {
    let held: { core: ClientCore; until: Promise<unknown> } | undefined
    const outcome = await scenario(async (act, rival) => {
      const track = Reflect.get(ClientCore.prototype, 'track')
      let requests = 0
      const spy = vi.spyOn(ClientCore.prototype, 'track').mockImplementation(async function (this: ClientCore, call) {
        if (requests++ === position) held = { core: this, until: rival() }
        if (held?.core === this) await Promise.allSettled([held.until])
        return track.call(this, call)
      })
      const result = await act().catch((error: unknown) => error)
      spy.mockRestore()
      await held?.until
      return result
    })
    if (held === undefined) {
      expect(position, 'the number of requests').toBeGreaterThan(0)
      return outcomes
    }
    if (!outcomes.some((earlier) => isDeepStrictEqual(earlier, outcome))) outcomes.push(outcome)
  }
  throw new Error(`the scenario makes more than ${REQUESTS_MAX} requests`)
}
