// One trial: a new cluster and a new fleet go through one fault, within a time limit.
import { TLS_GROUP } from '../../load/fleet/key-exchange.ts'
import { within } from '../../time-limit.ts'
import { observe, OBSERVED_MS_MAX, OBSERVED_MS_MIN, RENEWAL_MS, type FaultEffect, type FleetFault } from './faults.ts'
import { idleCost, type IdleCost } from './idle-cost.ts'
import { RunningFleet, type FleetSetup } from './running-fleet.ts'

export interface FleetTrialPlan {
  readonly setup: FleetSetup
  readonly clients: number
  readonly fault: FleetFault
  readonly measuresIdleCost: boolean
}

/** Under overload, the clients may fail to start, or a node or a host may stop responding. That is a result too. */
export type FleetOutcome =
  | ({ readonly kind: 'observed' } & FaultEffect)
  | { readonly kind: 'did not start' | 'did not finish'; readonly reason: string }
  | { readonly kind: 'out of time' }

export interface FleetTrialResult {
  readonly outcome: FleetOutcome
  readonly idle?: IdleCost | undefined
}

/** Typical durations on two cores. */
const startMsOf = (clients: number, hasTls: boolean): number => 6_000 + clients * (hasTls ? 10 : 6)
const FAULT_MS = 15_000
/** These limits are generous, so that a slow fleet, or a shutdown delay of its nodes, does not count as a failure. */
const START_OVERRUN_MS = 45_000
const FAULT_MS_MAX = 120_000

export const trialBudgetMs = (clients: number, hasTls: boolean, { waitsMs }: FleetFault): number =>
  startMsOf(clients, hasTls) + FAULT_MS + waitsMs + OBSERVED_MS_MIN

export const hasHeld = (outcome: FleetOutcome): boolean =>
  outcome.kind === 'observed' && outcome.expired === 0 && outcome.unhealthy === 0

/** Throws only if the trial is invalid: the empty cluster did not start, or TLS used another group. */
export async function runTrial(plan: FleetTrialPlan, deadlineMs: number): Promise<FleetTrialResult> {
  const { setup, clients, fault } = plan
  const leftMs = (): number => deadlineMs - performance.now()
  if (leftMs() < trialBudgetMs(clients, setup.hasTls, fault)) return { outcome: { kind: 'out of time' } }
  const fleet = await RunningFleet.start(setup, clients)
  try {
    return (await within(leftMs(), measure(fleet, plan))) ?? { outcome: { kind: 'out of time' } }
  } finally {
    await fleet.stop()
  }
}

async function measure(
  fleet: RunningFleet,
  { setup, clients, fault, measuresIdleCost }: FleetTrialPlan,
): Promise<FleetTrialResult> {
  let groups: readonly string[]
  try {
    groups = await fleet.startClients(START_OVERRUN_MS + 2 * startMsOf(clients, setup.hasTls))
  } catch (error) {
    return { outcome: { kind: 'did not start', reason: String(error) } }
  }
  if (setup.hasTls && groups.join() !== TLS_GROUP)
    throw new Error(`TLS negotiated [${groups.join()}] instead of ${TLS_GROUP}; check the OpenSSL configuration`)
  let idle: IdleCost | undefined
  try {
    if (measuresIdleCost) idle = await idleCost(fleet, RENEWAL_MS)
    const limitMs = FAULT_MS_MAX + fault.waitsMs + OBSERVED_MS_MAX
    const effect = await within(limitMs, observe(fleet, fault))
    if (effect === undefined) throw new Error(`the fault and its observation took more than ${limitMs} ms`)
    return { idle, outcome: { kind: 'observed', ...effect } }
  } catch (error) {
    return { idle, outcome: { kind: 'did not finish', reason: String(error) } }
  }
}
