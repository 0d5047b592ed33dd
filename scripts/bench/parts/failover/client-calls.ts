// Measures a failover as an application sees it: a client with default options makes calls at a constant rate.
import { setTimeout as pause } from 'node:timers/promises'
import type * as Published from '../../../../src/client/index.ts'
import { until, type RunningSystem } from '../../systems/system.ts'
import { KILL, STOP, type Fault } from './faults.ts'
import { FREEZE_MS, stableLeader } from './series.ts'

export const CALLS_PER_SECOND = 100
/** The length of an earlier pause of the leader, and also the time for which the calls run before a fault. */
const PAUSE_MS = 1_000
/** The client has recovered once this many of the calls that it made after the fault have succeeded. */
const RECOVERED_CALLS = 50

export interface ClientFault extends Fault {
  readonly followsPause?: boolean
}

/** The pause comes last, because it lengthens the election timeout for a while. */
export const CLIENT_FAULTS: readonly ClientFault[] = [
  KILL,
  STOP,
  { ...STOP, name: `Leader frozen, shortly after a pause of ${PAUSE_MS / 1_000} s`, followsPause: true },
]

export interface ClientTrial {
  /** Includes the calls that failed. */
  readonly slowestMs: number
  readonly failed: number
}

/** Injects the fault once. `module` is the URL of the client. */
export async function runClientTrial(system: RunningSystem, module: string, fault: ClientFault): Promise<ClientTrial> {
  const { Client }: typeof Published = await import(module)
  const first = system.nodes[await stableLeader(system)]!
  const client = new Client({ endpoints: system.urls })
  const calls: Promise<void>[] = []
  let [faultAtMs, slowestMs, failed, recovered] = [Infinity, 0, 0, 0]
  const call = async (number: number): Promise<void> => {
    const [key, startedMs] = [`failover/${number}`, performance.now()]
    const [{ status }] = await Promise.allSettled([number % 2 === 0 ? client.put(key, 'value') : client.get(key)])
    if (performance.now() < faultAtMs) return
    slowestMs = Math.max(slowestMs, performance.now() - startedMs)
    if (status === 'rejected') failed++
    else if (startedMs > faultAtMs) recovered++
  }
  const timer = setInterval(() => calls.push(call(calls.length)), 1_000 / CALLS_PER_SECOND)
  try {
    await pause(PAUSE_MS)
    if (fault.followsPause === true) {
      first.process.signal(STOP.signal)
      await pause(PAUSE_MS)
      await STOP.undo(first.process)
      await pause(PAUSE_MS)
    }
    const leader = system.nodes[await stableLeader(system)]!
    faultAtMs = performance.now()
    leader.process.signal(fault.signal)
    await until(`calls to succeed after: ${fault.name}`, async () => recovered >= RECOVERED_CALLS || undefined)
    if (fault.signal === 'SIGSTOP') await pause(Math.max(0, faultAtMs + FREEZE_MS - performance.now()))
    clearInterval(timer)
    await Promise.all(calls)
    await fault.undo(leader.process)
    return { slowestMs, failed }
  } finally {
    clearInterval(timer)
    await client.close()
  }
}
