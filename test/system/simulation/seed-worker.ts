// The worker process of a campaign: runs the seeds that it receives, one at a time, and reports each result.
import type { SeedTask, SeedReport } from './campaign.ts'
import { runSeedTwice } from './determinism.ts'
import { runSeed } from './run-seed.ts'

// Ctrl-C reaches all processes of a terminal: the campaign decides what it means.
process.on('SIGINT', () => {})
process.on('message', (order: SeedTask) => void report(order))

async function report({ seed, choice, isChecked }: SeedTask): Promise<void> {
  const before = process.cpuUsage()
  const result = isChecked ? await runSeedTwice(seed, choice) : await runSeed(seed, choice)
  const { user, system } = process.cpuUsage(before)
  const cpuSeconds = (user + system) / 1e6 / (isChecked ? 2 : 1)
  process.send?.({ ...result, cpuSeconds } satisfies SeedReport)
}
