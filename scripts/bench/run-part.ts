// Runs one part within its time limit. Any error becomes a failure in the result, so that the next part can run.
import process from 'node:process'
import { killChildren } from './cleanup.ts'
import type { BenchContext, Part, PartResult } from './parts/part.ts'
import { within } from './time-limit.ts'

/** After its deadline, a part has this long to return what it has measured. */
const WIND_DOWN_MS = 5_000
const KILL_INTERVAL_MS = 50

/** A budget is only an estimate, and a slow part is worth more than an aborted one. */
const limitMsOf = (budgetSeconds: number): number => (2 * budgetSeconds + 60) * 1_000

export async function runPart(part: Part, context: BenchContext): Promise<PartResult> {
  const limitMs = Math.min(limitMsOf(part.budgetSeconds(context)), context.deadlineMs - performance.now())
  const empty: PartResult = { title: part.name, tables: [], notes: [], raw: undefined }
  if (limitMs <= 0) return { ...empty, failures: ['no time was left for it; raise --minutes'] }
  const failures: string[] = []
  const fail = (error: unknown): undefined => {
    failures.push(String(error))
    context.progress(`${part.name} FAILED: ${(error instanceof Error ? error.stack : undefined) ?? String(error)}`)
  }
  let hasEnded = false
  // Parts report each step, so this keeps an abandoned part from loading the machine during the next one.
  const progress = (line: string): void => {
    if (hasEnded) throw new Error('abandoned after its time limit')
    context.progress(line)
  }
  process.on('unhandledRejection', fail)
  const running = part
    .run({ ...context, progress, deadlineMs: performance.now() + limitMs })
    .catch((error: unknown) => fail(error) ?? empty)
  let result = await within(limitMs, running)
  if (result === undefined) {
    fail(`it exceeded its limit of ${Math.round(limitMs / 1_000)} s`)
    const killer = setInterval(killChildren, KILL_INTERVAL_MS)
    result = (await within(WIND_DOWN_MS, running)) ?? empty
    clearInterval(killer)
  }
  hasEnded = true
  killChildren()
  process.off('unhandledRejection', fail)
  return { ...result, failures: [...failures, ...(result.failures ?? [])] }
}
