// A periodic job that runs on one instance at a time: the leader of an election.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, Leadership } from 'quorate-client'
import { INSTANCES } from './registry.ts'

export const REPORT = 'greeter/report'
const INTERVAL_MS = 10_000

/** A new leader runs the job immediately, so an extra run must be harmless. */
export function startReportJob(client: Client, name: string, onProblem: (problem: Error) => void): void {
  async function writeReports(leadership: Leadership) {
    const { signal } = leadership
    while (!signal.aborted) {
      const instances = await client.count({ prefix: INSTANCES, signal })
      const report = { by: name, at: new Date().toISOString(), instances }
      // A process that was paused may not know yet that it has been replaced. The fence rejects its write.
      await client.putJson(REPORT, report, { fence: leadership, signal })
      await sleep(INTERVAL_MS, undefined, { signal })
    }
  }

  // If the function throws, the client reports the error, resigns and campaigns again.
  // `client.shutdown` aborts the signal, and hands over when the function has returned.
  client.election('greeter/report-job').lead(name, writeReports, { ttlMs: 15_000, onProblem })
}
