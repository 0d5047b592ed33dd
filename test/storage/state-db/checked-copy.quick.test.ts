// A copy of a state's files passes only if it has the latest batch, and the last record that history removal has moved.
import { expect, it, vi } from 'vitest'
import { EngineLimiter } from '../../../src/storage/state-db/disk/engine-limiter.ts'
import { readTrustedMeta } from '../../../src/storage/state-db/disk/stored-state.ts'
import { checkedCopy, DamagedCopyError } from '../../../src/storage/state-db/snapshots/checked-copy.ts'
import { sequencesOf } from '../../support/combinations.ts'
import { memoryFixture, Writer } from './support.ts'

const KEPT = Buffer.from('\xf0 a moved record', 'latin1')
const limiter = new EngineLimiter()

async function engineOf(hasKept) {
  const fixture = await memoryFixture()
  const { current } = await fixture.open()
  await new Writer(current).entry([['a', Buffer.from('1')]])
  await current.close()
  const engine = await fixture.store.open(1, 'existing')
  const batch = engine.batch()
  if (hasKept) batch.put(KEPT, Buffer.from('value'))
  await batch.write()
  return engine
}

it.each(sequencesOf([false, true], 3))('named: %s, in the state: %s, in the copy: %s', async (isNamed, ...has) => {
  const [original, engine] = await Promise.all(has.map(engineOf))
  const { next } = (await readTrustedMeta(engine, limiter, 'copy')).batchMarkers
  for (const nextBatch of [next - 1, next, next + 1]) {
    const copy = { engine, where: 'copy', dispose: vi.fn() }
    const lastKept = isNamed ? KEPT : undefined
    const outcome = await checkedCopy(async () => copy, { engine: original, limiter, nextBatch, lastKept }).catch(
      (e) => e,
    )
    const isIncomplete = nextBatch > next || (isNamed && has[0] && !has[1])
    expect([outcome === copy, outcome instanceof DamagedCopyError]).toEqual([!isIncomplete, isIncomplete])
    expect(copy.dispose).toHaveBeenCalledTimes(Number(isIncomplete))
  }
})

it.each([
  ['ENOSPC', false],
  ['EMFILE', false],
  ['LEVEL_IO_ERROR', false],
  ['ENOENT', true],
  ['EIO', true],
  [undefined, true],
])('a copy that fails with %s shows damage: %s', async (code, isDamage) => {
  const error = Object.assign(new Error('failed'), { code })
  const outcome = await checkedCopy(() => Promise.reject(error), { limiter }).catch((thrown) => thrown)
  expect([outcome === error, outcome instanceof DamagedCopyError]).toEqual([!isDamage, isDamage])
})
