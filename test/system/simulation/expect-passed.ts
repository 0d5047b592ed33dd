// Turns a failed seed into a test failure that includes the command to reproduce it.
import type { SeedResult } from './run-seed.ts'

export function expectPassed({ seed, failure, lastEvents }: SeedResult, flags = ''): void {
  if (failure === undefined) return
  const events = lastEvents.slice(-40).join('\n')
  throw new Error(
    `seed ${seed}: ${failure}\n${events}\nTo reproduce: npm run simulate -- ${flags}--seed ${seed} --trace`,
  )
}
