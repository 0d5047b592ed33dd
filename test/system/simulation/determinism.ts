// Runs a seed twice and requires identical trace hashes.
import { runSeed, type SeedOptions, type SeedResult } from './run-seed.ts'

export async function runSeedTwice(seed: number, options: SeedOptions = {}): Promise<SeedResult> {
  const first = await runSeed(seed, options)
  const second = await runSeed(seed, options)
  if (first.traceHash === second.traceHash && first.events === second.events) return first
  const failure = `two runs differ: ${first.events} events and ${second.events}, ${first.traceHash} and ${second.traceHash}`
  return { ...first, failure, isNondeterministic: true }
}
