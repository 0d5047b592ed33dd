// The outline of a JSON object: it agrees with the parsed object, and takes no more memory than it reports.
import { expect, it } from 'vitest'
import { isObject } from '../../src/lib/objects.ts'
import { Prng } from '../../src/lib/prng.ts'
import { JsonOutline } from '../../src/revert/json-outline.ts'
import { heldBytes } from '../support/memory.ts'
import { SEED } from '../support/seed.ts'

const NAMES = ['a', 'b', 'a/b', '9', '10', 'é', '__proto__', 'constructor']
const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))
const parse = (text) => JsonOutline.parse(Buffer.from(text))
const determines = (object, path) =>
  Object.entries(object).some(
    ([name, inner]) =>
      path === name ||
      (path.startsWith(`${name}/`) && (!isObject(inner) || determines(inner, path.slice(name.length + 1)))),
  )

it(`finds the paths that the object determines (SEED=${SEED})`, () => {
  const prng = new Prng(`outline ${SEED}`)
  const valueOf = (depth) => (depth > 0 && prng.chance(3, 4) ? objectOf(depth - 1) : prng.pick([1, null, [{ a: 1 }]]))
  const objectOf = (depth) => Object.fromEntries(times(prng.below(8), () => [prng.pick(NAMES), valueOf(depth)]))
  for (const object of times(200, () => objectOf(3))) {
    const outline = parse(JSON.stringify(object))
    const paths = times(50, () => times(prng.between(1, 4), () => prng.pick(NAMES)).join('/'))
    expect(paths.filter((path) => outline.hasPath(path) !== determines(object, path))).toEqual([])
  }
})

it.each(['', '[{}]', '{"a":'])('has none for %j', (text) => {
  expect(parse(text)).toBeUndefined()
})

it.each([
  ['nested integer names', `${'{"34":'.repeat(200_000)}0${'}'.repeat(200_000)}`],
  ['an array of objects', `{"a":[${times(150_000, () => '{"34":0}').join()}]}`],
  ['distinct names', `{${times(100_000, (nth) => `"k${nth}":{}`).join()}}`],
])('reports its size for %s', (_shape, text) => {
  const before = heldBytes()
  const outlines = times(3, () => parse(text))
  expect((heldBytes() - before) / outlines.length).toBeLessThan(outlines[0].bytes + 2 * text.length)
})
