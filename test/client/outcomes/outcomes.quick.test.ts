// Every outcome that the client reports is true. Applications make writes of every kind through faulty networks, and
// abort them, time out or close their clients at any point. When every request has arrived, each outcome is compared
// with what the store has done:
//
// - A call that succeeded was applied exactly once, with the result that it returned.
// - A call that failed as `not-applied` was never applied, not even later.
// - A call that failed as `unknown` was applied at most once, and the client had a reason for its doubt.
import { inspect, isDeepStrictEqual } from 'node:util'
import { expect, test } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { VirtualClock } from '../../../src/testing/virtual-clock.ts'
import { IS_SEED_GIVEN, seedsOr } from '../../support/seed.ts'
import { Application, type CallRecord, type OutcomeWorld } from './application.ts'
import { CALL_NAMES } from './calls.ts'
import { FAULTS } from './network.ts'
import { recordedStore } from './store.ts'

const APPLICATIONS = 8
/** Far more than any timeout, in simulated time. */
const SETTLED_MS_MAX = 600_000
/** More than any delay of the network. */
const DELIVERED_MS = 10_000

async function runApplications(world: OutcomeWorld, prng: Prng): Promise<void> {
  const { clock } = world
  const settle = async (promises: Promise<unknown>[]): Promise<void> => {
    let isSettled = false
    const all = Promise.all(promises).finally(() => (isSettled = true))
    all.catch(() => {})
    await clock.advance(SETTLED_MS_MAX, { until: () => isSettled })
    if (isSettled) await all
    expect(
      world.records.filter(({ outcome }) => outcome === undefined),
      'the calls that never settle',
    ).toEqual([])
    expect(isSettled, 'every client closes').toBe(true)
  }
  const applications = Array.from({ length: APPLICATIONS }, () => new Application(world, prng.fork('application')))
  const deliverAll = async (): Promise<void> => {
    await clock.advance(DELIVERED_MS)
    for (const { network } of applications) network.deliverLate()
    await clock.settled()
  }
  await settle(applications.map((application) => application.run()))
  // The store would reject the late requests of a closed session.
  await deliverAll()
  await settle(applications.map(({ client }) => client.close()))
  await deliverAll()
}

/** Returns what is wrong with the outcome of a call that has had these effects, if anything. */
function violationOf(record: CallRecord, effects: unknown[]): string | undefined {
  const { call, outcome, result, error, wasSent, wasInDoubt } = record
  if (effects.length > 1) return 'it was applied more than once'
  if (outcome === 'not-applied') return effects.length === 0 ? undefined : 'it was applied'
  if (outcome === 'success') {
    if (effects.length === 0) return 'it was not applied'
    const reported = call.reported === undefined ? result : call.reported(result)
    return isDeepStrictEqual(reported, effects[0]) ? undefined : 'it has returned a wrong result'
  }
  // An attempt may still be connecting, or its response may not have been read, when a call is interrupted.
  const isJustified = ['ABORTED', 'CLOSED', 'TIMEOUT'].includes(error.code) ? wasSent : wasInDoubt
  return isJustified || call.isCoordination === true ? undefined : 'no attempt can have been applied'
}

const reached = new Set<string>()

test.each(seedsOr(30))('every outcome agrees with the store (seed %i)', async (seed) => {
  const clock = new VirtualClock(0)
  const store = await recordedStore(clock)
  const world: OutcomeWorld = { clock, store, records: [], reached }
  try {
    await runApplications(world, new Prng(`outcomes ${seed}`))
    const violations = []
    for (const record of world.records) {
      const { id, name, call, outcome, error } = record
      const effects = (await call.effects?.()) ?? store.applicationsOf(id).map((changes) => call.implied(changes))
      const violation = violationOf(record, effects)
      if (violation !== undefined)
        violations.push(`call ${id}, ${name}, ${outcome}: ${violation} (${error?.message ?? inspect(record.result)})`)
      reached.add(`${name}: ${outcome}`)
      if (error !== undefined) reached.add(`${error.code}: ${outcome}${effects.length > 0 ? ', applied' : ''}`)
    }
    expect(violations).toEqual([])
  } finally {
    clock.close()
    await store.node.close()
  }
})

test('the default seeds reach every situation', ({ skip }) => {
  skip(IS_SEED_GIVEN, 'other seeds need not')
  const situations = [
    ...FAULTS,
    'hedge',
    'split batch',
    'batch with every outcome',
    'retry of an attempt in doubt',
    ...CALL_NAMES.flatMap((name) => ['success', 'not-applied', 'unknown'].map((outcome) => `${name}: ${outcome}`)),
    ...['ABORTED', 'CLOSED', 'TIMEOUT', 'VALUE_TOO_LARGE', 'NO_SPACE'].flatMap((code) =>
      ['not-applied', 'unknown, applied'].map((outcome) => `${code}: ${outcome}`),
    ),
    'SESSION_EXPIRED: unknown, applied',
    'PRECONDITION_FAILED: not-applied',
    'CONFLICT: not-applied',
  ].filter((situation) => situation !== 'txn that reads invalid JSON: success')
  expect(situations.filter((situation) => !reached.has(situation))).toEqual([])
})
