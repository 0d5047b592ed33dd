// Runs the restore campaign. TRACE=1 prints every event.
import { env, stdout } from 'node:process'
import { afterAll, expect, test, vi } from 'vitest'
import { rotating } from '../../support/cases.ts'
import { IS_SEED_GIVEN, seedsOr } from '../../support/seed.ts'
import { runSeed } from './run-seed.ts'

// Work on the thread pool would take a varying amount of simulated time.
vi.mock('node:zlib', async (original) => {
  const zlib = await original<typeof import('node:zlib')>()
  return {
    ...zlib,
    gzip: (bytes, options, done) => done(null, zlib.gzipSync(bytes, options)),
    gunzip: (bytes, options, done) => done(null, zlib.gunzipSync(bytes, options)),
  }
})

const SEED_COUNT = 5
const SEEDS = rotating(seedsOr(SEED_COUNT))
const print = (line: string): void => void stdout.write(`${line}\n`)

const totals = new Map<string, number>()
const hashes = new Map<number, string>()

test.each(SEEDS)('every restore is exact or says what is missing in seed %i', async (seed) => {
  const { hash, counts } = await runSeed(seed, env['TRACE'] === undefined ? undefined : print)
  hashes.set(seed, hash)
  for (const [outcome, count] of counts) totals.set(outcome, (totals.get(outcome) ?? 0) + count)
})

test('the default seeds together restore timers, overdue keys, and an expiry before a write', () => {
  if (IS_SEED_GIVEN || hashes.size < SEED_COUNT) return
  expect([...totals.keys()]).toEqual(
    expect.arrayContaining(['with timers', 'with overdue keys', 'expiry before a write']),
  )
})

test('a seed replays exactly', async () => {
  const seed = SEEDS.at(-1)!
  const first = hashes.get(seed) ?? (await runSeed(seed)).hash
  expect((await runSeed(seed)).hash).toBe(first)
})

afterAll(() => {
  if (IS_SEED_GIVEN) for (const [outcome, count] of totals) print(`${String(count).padStart(6)} ${outcome}`)
})
