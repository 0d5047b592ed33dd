// Passes many times more unique names through a store than its key filter can hold, and checks that the disk lookups
// for new keys level off. QUORATE_FULL=1 runs it without scaling, and prints the results.
import { SCALE } from './scale.ts'
import { expect, it, onTestFinished, vi } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { KeyFilter } from '../../../src/storage/state-db/cache/key-filter.ts'
import { PartitionedEngine } from '../../../src/storage/state-db/disk/partitioned-engine.ts'
import { KEYSPACE, userKeyOf } from '../../../src/storage/state-db/format/keys.ts'
import { IS_FULL, printResult } from '../../support/scale.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { MiB } from '../state-db/overwrites.ts'
import { levelFixture } from '../state-db/support.ts'
import { AgingStore } from './aging-store.ts'
import { SHAPES } from './shapes.ts'

/** An eighth of the default, so that the filter fills sooner. */
const CACHE_BYTES = (16 * MiB) / SCALE
const FILTER_BYTES = CACHE_BYTES / 16
/** Each period creates one name for each byte of the filter. */
const PERIODS = 5
const STEPS_PER_ENTRY = 32
/** Under saturating load, history removal would fall behind by an amount that depends on the machine. */
const NAMES_PER_BURST = FILTER_BYTES / 8

/** The keys that the entry being applied creates. Each is removed when it is looked up on disk. */
let unread = new Set()
const { getMany } = Object.getOwnPropertyDescriptors(PartitionedEngine.prototype)
PartitionedEngine.prototype.getMany = function (names, ...more) {
  for (const name of names) if (name[0] === KEYSPACE.pointers) unread.delete(userKeyOf(name))
  return getMany.value.call(this, names, ...more)
}

/** Returns the disk lookups per new key in each period. */
async function soak() {
  const prng = new Prng(casesOf('aging/unique names'))
  const fixture = await levelFixture()
  const aging = new AgingStore(fixture)
  await aging.open({ cacheBytesMax: CACHE_BYTES })
  onTestFinished(() => aging.store.close().finally(() => fixture.dispose()))
  await aging.run([{ op: 'raise-version', version: CLUSTER_VERSION_MAX }])
  const shapes = [SHAPES.logins(prng), SHAPES.queue()]
  const rates = []
  while (rates.length < PERIODS) {
    let lookups = 0
    for (let names = 0; names < FILTER_BYTES; names += STEPS_PER_ENTRY) {
      const commands = Array.from({ length: STEPS_PER_ENTRY }, () => prng.pick(shapes)()).flat()
      unread = new Set(commands.filter(({ op }) => op === 'put').map(({ key }) => key))
      const results = await aging.run(commands)
      expect(results.filter(({ kind }) => kind === 'refused')).toEqual([])
      lookups += STEPS_PER_ENTRY - unread.size
      if (names % NAMES_PER_BURST === 0) await aging.settle()
    }
    rates.push(lookups / FILTER_BYTES)
  }
  if (IS_FULL) printResult(`disk lookups per new key: ${rates.map((rate) => rate.toFixed(3)).join(' ')}`)
  expect(aging.warnings).toEqual([])
  return rates
}

it(
  `disk lookups for new keys level off (SEED=${SEED})`,
  async () => {
    const rates = await soak()
    expect(Math.max(...rates), String(rates)).toBeLessThan(0.25)
  },
  IS_FULL ? 0 : undefined,
)

// This checks the soak itself, so it runs only at full size.
if (IS_FULL)
  it(`most new keys need a disk lookup if the filter is never rebuilt (SEED=${SEED})`, async () => {
    const needsRebuild = vi.spyOn(KeyFilter.prototype, 'needsRebuild', 'get').mockReturnValue(false)
    onTestFinished(() => needsRebuild.mockRestore())
    const rates = await soak()
    expect(rates).toEqual(rates.toSorted((a, b) => a - b))
    expect(rates.at(-1)).toBeGreaterThan(0.5)
  }, 0)
