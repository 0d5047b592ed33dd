// The encoded list of a key's retained versions returns exactly what was added, for irregular positions and gaps.
import { expect, test } from 'vitest'
import { decodeVersions, versionsAfterPut } from '../../src/kv/history/retained-versions.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { Prng } from '../../src/lib/prng.ts'
import { casesOf } from '../support/seed.ts'

test('a list keeps the position, end and weight of the last versions', () => {
  const prng = new Prng(casesOf('version lists'))
  const irregular = () => prng.pick([1, 1, 127, 128, prng.between(2, 70_000)])
  const expected = []
  let retained
  let revision = 2
  for (let count = 0; count < 300; count++) {
    const version = {
      at: { revision, sub: prng.chance(1, 2) ? 0 : irregular() },
      end: revision + irregular(),
      weight: prng.between(1, 70),
    }
    const update = versionsAfterPut(retained, { ...version, changes: count }, version.end, { weight: 0, nowS: 0 })
    retained = update.retained
    expected.push(version)
    const evicted = expected.splice(0, Math.max(0, expected.length - KV_LIMITS.retainedVersionsMax))
    expect(update.step).toEqual({ keepsReplaced: true, left: evicted.map(({ at }) => at) })
    expect(decodeVersions(retained)).toEqual(expected)
    revision = version.end + (prng.chance(2, 3) ? 0 : irregular())
  }
})
