// The seeds of all random tests. Every run uses the same cases, so a new failure is caused by a code change. SEED=17
// selects other cases, and SEED=1-300 selects a range for the tests that run many seeds.
import { env } from 'node:process'

/** Returns the numbers in a text such as `17` or `1-300`. */
export function parseSeeds(text: string): number[] {
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? []
  if (first === undefined || Number(last) < Number(first))
    throw new Error(`SEED must be a number, or a range such as 1-300, not "${text}"`)
  return Array.from({ length: Number(last) - Number(first) + 1 }, (_, at) => Number(first) + at)
}

const GIVEN = env['SEED'] === undefined ? undefined : parseSeeds(env['SEED'])

export const IS_SEED_GIVEN = GIVEN !== undefined

/** The seed of a test that runs only one. Of a range, it is the first. */
export const SEED = GIVEN?.[0] ?? 1

/** The seeds of a test that runs many: the given ones, or 1 to `count`. */
export const seedsOr = (count: number): readonly number[] => GIVEN ?? parseSeeds(`1-${count}`)

/** Returns the text that seeds a `Prng` for the cases with this name. The cases of seed 1 depend on the name alone. */
export const casesOf = (name: string): string => (SEED === 1 ? name : `${name} ${SEED}`)
