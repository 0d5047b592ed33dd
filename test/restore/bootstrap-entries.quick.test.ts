// Tests the bootstrap of a restored cluster. No revision or fencing token is ever issued twice, whatever is restored
// and when.
import pino from 'pino'
import { expect, it } from 'vitest'
import { systemClock } from '../../src/system-clock.ts'
import { CLUSTER_VERSION_MAX, CLUSTER_VERSION_MIN } from '../../src/api/cluster-version.ts'
import { encodeCommand, encodeEntry } from '../../src/api/codec/command-codec.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { Prng } from '../../src/lib/prng.ts'
import { EMPTY_CATALOG } from '../../src/api/stores.ts'
import { firstNumber, newAdministrator, bootstrapEntries } from '../../src/restore/bootstrap-entries.ts'
import { Replay } from '../../src/restore/replay.ts'
import { StagingDirectory } from '../../src/restore/staging-directory.ts'
import { openStates, temporaryDirectory } from '../backup/schedule/test-source.ts'

const NOW_MS = Date.UTC(2027)
const DAY_MS = 86_400_000
/** Faster than any disk. */
const WRITES_PER_MS = 90

const begin = (highest, nowMs) => firstNumber({ revision: highest, lastToken: 0 }, nowMs)

it.each([
  ['revisions', { revision: 7e14, lastToken: 5 }],
  ['tokens', { revision: 5, lastToken: 7e14 }],
])('a restored cluster starts above all previous %s', (_, before) => {
  expect(firstNumber(before, NOW_MS)).toBeGreaterThan(7e14)
})

it.each([1970, 2020, 2026])('leaves a margin above the backup even if the clock is set back to %i', (year) => {
  const highest = begin(5, NOW_MS)
  expect(begin(highest, Date.UTC(year)) - highest).toBeGreaterThan(7 * DAY_MS * WRITES_PER_MS)
})

it('successive restores start above all previous clusters', () => {
  const prng = new Prng('lives')
  for (let round = 0; round < 100; round++) {
    let nowMs = NOW_MS
    const clusters = [{ first: 1, bornMs: NOW_MS - prng.below(900) * DAY_MS }]
    const reached = ({ first, bornMs }, atMs) => first + WRITES_PER_MS * (atMs - bornMs)
    for (let restore = 0; restore < 8; restore++) {
      nowMs += prng.chance(1, 2) ? 1 + prng.below(10_000) : 1 + prng.below(10) * DAY_MS
      const source = clusters[prng.below(clusters.length)]
      const backupMs = Math.max(source.bornMs, nowMs - prng.below(10) * DAY_MS)
      const first = begin(reached(source, backupMs), nowMs)
      for (const earlier of clusters) expect(first, `round ${round}`).toBeGreaterThan(reached(earlier, nowMs))
      clusters.push({ first, bornMs: nowMs })
    }
  }
})

it('a backup can be restored repeatedly, even one from a restored cluster or from a cluster with a wrong clock', () => {
  for (const highest of [5, begin(5, NOW_MS) + 1_000, begin(5, NOW_MS + 900 * DAY_MS)]) {
    const firsts = [1, 2, 3, 4].map((days) => begin(highest, NOW_MS + days * DAY_MS))
    expect(firsts[0]).toBeGreaterThan(highest)
    for (const [at, first] of firsts.slice(1).entries())
      expect(first - firsts[at]).toBeGreaterThan(DAY_MS * WRITES_PER_MS)
  }
})

it('an admin token given to the restore replaces any number of other tokens, and enforces accounts', async () => {
  const { current } = await openStates(temporaryDirectory())
  const replay = new Replay(current, systemClock)
  const member = { id: '0000000000000001', name: 'n1', peer: '127.0.0.1:1' }
  const restore = async (hash) => {
    const changes = newAdministrator(replay.auth, hash, NOW_MS)
    await replay.apply(bootstrapEntries(current.meta, member, member.id, NOW_MS, changes))
    return [...replay.auth.tokens.values()].map((token) => token.hash)
  }
  const [first, second] = ['1', '2'].map((digit) => digit.repeat(64))
  expect(await restore(first)).toEqual([first])
  expect(replay.auth.mode).toBe('enforce')
  const tokens = Array.from({ length: 250 }, (_, at) => {
    const hash = String(at).padStart(16, '0').padEnd(64, '3')
    return {
      kind: 'token',
      id: hash.slice(0, 16),
      token: { account: 'admin', hash, note: '', createdAtMs: 0, ttlMs: 0 },
    }
  })
  await replay.apply(bootstrapEntries(current.meta, member, member.id, NOW_MS, tokens))
  expect(replay.auth.tokens.size).toBe(251)
  expect(await restore(first)).toEqual([first])
  expect(await restore(second)).toEqual([second])
  await replay.finish()
  await current.close()
})

it('an admin token enforces accounts although the catalog lists a store without accounts', async () => {
  const node = { dataDir: temporaryDirectory(), name: 'n1', peer: '127.0.0.1:1', adminTokenHash: '1'.repeat(64) }
  const staging = await StagingDirectory.open({ ...node, clock: systemClock, logger: pino({ level: 'silent' }) })
  const states = await staging.openStates()
  const replay = new Replay(states.current, systemClock)
  const member = { id: '0000000000000001', name: 'n1', peer: '127.0.0.1:1' }
  const row = { id: member.id, name: 'orders', version: 1, owner: member.id, phase: 'running', offset: 100 }
  const stores = [{ ...row, machines: ['n1'], shards: 0, isOpen: true, bootstrap: null }]
  const catalog = { ...EMPTY_CATALOG, version: 1, usedOffsets: [100], stores }
  await replay.apply(bootstrapEntries(states.current.meta, member, member.id, NOW_MS, [], catalog))
  expect(await staging.finish(states, replay)).toMatchObject({ isOpen: false, tokens: 1, stores: ['orders'] })
})

it.each([
  [1, CLUSTER_VERSION_MIN],
  [CLUSTER_VERSION_MIN, CLUSTER_VERSION_MIN],
  [CLUSTER_VERSION_MAX, CLUSTER_VERSION_MAX],
])('main or a store at cluster version %i is restored at version %i', async (version, expected) => {
  for (const isStore of [false, true]) {
    const node = { dataDir: temporaryDirectory(), name: 'n1', peer: '127.0.0.1:1', isStore }
    const staging = await StagingDirectory.open({ ...node, clock: systemClock, logger: pino({ level: 'silent' }) })
    const states = await staging.openStates()
    const replay = new Replay(states.current, systemClock)
    const body = new ByteWriter()
    encodeCommand(body, { op: 'raise-version', version })
    const groups = [{ tag: { member: '0000000000000001', boot: 0, number: 0 }, body: body.finish() }]
    await replay.apply([{ term: 1, index: 1, kind: 'normal', data: encodeEntry({ clusterTimeMs: 0, groups }) }])
    await staging.finish(states, replay)
    expect(states.current.meta.clusterVersion).toBe(expected)
  }
})
