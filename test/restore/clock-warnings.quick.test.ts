// A restore to a time warns if the wall clock lost more than a minute between two base backups.
import { expect, it } from 'vitest'
import { clockWarnings } from '../../src/restore/clock-warnings.ts'
import { sequencesOf } from '../support/combinations.ts'

const HOUR_MS = 3_600_000

it('compares each base backup that has a cluster time with the previous one that has', async () => {
  // An outage stops cluster time, which looks like a clock that has gained. An older release records no cluster time.
  for (const steps of sequencesOf([0, 60_000, 60_001, -1_234_567, 'older release'], 4)) {
    let lostMs = 0
    const preambles = steps.map((step, at) => {
      lostMs += Number(step) || 0
      const clusterTimeMs = step === 'older release' ? undefined : 7 + at * HOUR_MS
      return { takenAtMs: Date.UTC(2027, 0, 1) + at * HOUR_MS - lostMs, clusterTimeMs }
    })
    const bases = preambles.map((preamble) => ({ preamble }))
    const warnings = await clockWarnings({ bases: async () => bases }, { base: bases.at(-1) }, Infinity)
    const compared = steps.filter((step) => step !== 'older release').slice(1)
    expect(warnings, steps.join()).toEqual(compared.includes(60_001) ? [expect.stringContaining('by 1 min')] : [])
  }
})
