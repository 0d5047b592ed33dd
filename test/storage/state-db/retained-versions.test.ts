// Tests retained versions with the real state machine on both engines, with and without partitions, through crashes,
// restarts and snapshots. Every retained version is readable, nothing else stays on disk, and an explicit compaction
// removes everything.
import { readFileSync } from 'node:fs'
import { afterEach, describe, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { rangeOfKey } from '../../../src/api/ranges.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { initialMeta, KvStateMachine, recordHash, rowHash } from '../../../src/kv/index.ts'
import { decodeVersions } from '../../../src/kv/history/retained-versions.ts'
import { deletion, put } from '../../kv/replica.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { CONFIGURATION, countRows, FIXTURES, latestOf, mergedFiles, textOf, transfer, until } from './support.ts'

const CASES = casesOf('past')
const KEYS = ['a', 'ab', 'b', 'c']
const TAG = { member: '00000000000000a1', boot: 1, number: 0 }
const homes = []

afterEach(async () => {
  for (const fixture of homes.splice(0)) await fixture.dispose()
})

async function keep(makeFixture) {
  homes.push(await makeFixture())
  return homes.at(-1)
}

/** Returns the files of a closed state that contain a string after LevelDB has compacted them. */
async function filesWith(directory, text) {
  const files = await mergedFiles(directory)
  return files.filter((name) => readFileSync(name).includes(text))
}

/** A state machine over a state on disk. */
class Machine {
  static async open(fixture, partitions) {
    const machine = new Machine()
    machine.home = fixture
    machine.options = {
      batchDelayMs: 1,
      batchBytes: 2_000,
      recordDigest: recordHash,
      rowDigest: rowHash,
      initial: { configuration: CONFIGURATION, meta: initialMeta() },
      ...(partitions === undefined ? {} : { partitions }),
    }
    await machine.start()
    return machine
  }

  async start() {
    this.states = await this.home.open(this.options)
    this.use(this.states.current)
  }

  use(store) {
    this.store = store
    this.kv = new KvStateMachine(store.meta, store.takeRows())
  }

  /** `log` holds all entries so far. After a crash, the last ones are applied again. */
  async catchUp(log) {
    while (this.store.meta.index < log.length) {
      const { commands, clusterTimeMs } = log[this.store.meta.index]
      const batch = { clusterTimeMs, wallMs: 1e12 + clusterTimeMs, groups: [{ tag: TAG, commands }] }
      const run = this.kv.begin(batch, { term: 1, index: this.store.meta.index + 1 }, this.store)
      for (let wanted = run.next(); wanted !== undefined; wanted = run.next()) {
        if (wanted === 'flush') await this.store.flush()
        else if (wanted !== 'pause') await this.store.prefetch(wanted)
        run.execute()
      }
      const { compactRevision } = this.store.meta
      const { meta } = run.finish()
      this.store.commitEntry(meta)
      if (meta.compactRevision > compactRevision) this.store.removeHistory(meta.compactRevision)
    }
  }

  async crash() {
    const after = await this.home.crash()
    await this.store.close()
    this.home = after
    await this.start()
  }

  /** Reads the keys at some revisions below the compact revision. Unknown values are undefined. */
  async known(places) {
    const view = this.store.openView()
    const found = {}
    for (const [key, revision] of places) {
      const record = await view.kept(key, revision)
      found[`${key} ${revision}`] = record && `${record.at.revision} ${record.value}`
    }
    await view.close()
    return found
  }

  async changesOf(key) {
    const view = this.store.openView()
    const below = { revision: view.revision + 1, sub: 0 }
    const { records } = await view.changes({ range: rangeOfKey(key), below, since: 0, recordsMax: 1e4, bytesMax: 1e9 })
    await view.close()
    return records.map(({ at, value }) => `${at.revision} ${value}`)
  }

  async close() {
    await this.store.close()
  }
}

/** The model: all versions of each key as [from, end, value], including deletions. */
class Lives {
  revision = 1
  compactRevision = 0
  forgottenBelow = 0
  all = new Map(KEYS.map((key) => [key, []]))

  put(key, value) {
    this.revision++
    this.#end(key)
    const stay = [this.revision, Infinity, value]
    this.all.get(key)?.push(stay)
  }

  delete(key) {
    if (this.all.get(key).at(-1)?.[2] !== undefined) this.put(key, undefined)
  }

  #end(key) {
    const last = this.all.get(key)?.at(-1)
    if (last !== undefined) last[1] = this.revision
  }

  known(places) {
    const { compactRevision, forgottenBelow } = this
    const found = {}
    for (const [key, revision] of places) {
      const current = this.all
        .get(key)
        .filter(([from, end, value]) => value !== undefined && from <= compactRevision && compactRevision < end)
      const kept = [...this.all.get(key).slice(-33), ...current]
      const value = kept.find(([from, end]) => from <= revision && revision < end && revision >= forgottenBelow)
      found[`${key} ${revision}`] = value && `${String(value[0])} ${String(value[2])}`
    }
    return found
  }

  /** Samples some revisions below the compact revision for each key. */
  places(prng) {
    const count = this.compactRevision === 0 ? 0 : 15
    return KEYS.flatMap((key) => Array.from({ length: count }, () => [key, prng.below(this.compactRevision)]))
  }
}

/** Generates a random log and the versions of its keys. */
function randomLog(prng) {
  const lives = new Lives()
  const log = [{ clusterTimeMs: 0, commands: [{ op: 'raise-version', version: CLUSTER_VERSION_MAX }] }]
  let clusterTimeMs = 0
  const write = (count) => {
    for (let entry = 0; entry < count; entry++) {
      clusterTimeMs += prng.below(20_000)
      const commands = []
      for (let nth = prng.below(4); nth >= 0; nth--) {
        const key = prng.chance(1, 2) ? 'a' : prng.pick(KEYS)
        if (prng.chance(1, 8)) {
          commands.push(deletion(key))
          lives.delete(key)
        } else {
          const value = `v${lives.revision}`
          commands.push(put(key, value))
          lives.put(key, value)
        }
      }
      log.push({ clusterTimeMs, commands })
    }
  }
  const compact = (back, sparesPasts) => {
    const revision = lives.revision - back
    if (revision <= (sparesPasts ? lives.compactRevision : lives.forgottenBelow)) return
    log.push({
      clusterTimeMs,
      commands: [{ op: 'compact', revision, ...(sparesPasts ? { keepsVersions: sparesPasts } : {}) }],
    })
    lives.compactRevision = Math.max(lives.compactRevision, revision)
    if (!sparesPasts) lives.forgottenBelow = revision
  }
  return { lives, log, write, compact }
}

/** The expected records on disk: each key's latest record and its retained versions. */
async function expectNothingElse(machine) {
  const { store } = machine
  const { forgottenBelow } = store.meta.retained
  await store.prefetch({ pointers: [...KEYS, 'end'], records: [], ranges: [] })
  let expected = 0
  for (const key of [...KEYS, 'end']) {
    const pointer = store.pointer(key)
    if (pointer === undefined || (pointer.isTombstone && pointer.at.revision < forgottenBelow)) continue
    expected += 1 + decodeVersions(pointer.retained).filter(({ end }) => end > forgottenBelow).length
  }
  let records = 0
  await until(async () => {
    await store.drain()
    records = (await countRows(store)).records
    return records <= expected
  })
  expect(records).toBe(expected)
}

const apart = { bytesMax: 1_000_000, revisionsMax: 60, historyMin: 5 }

describe.each(FIXTURES)('retained versions over %s', (_name, makeFixture) => {
  it.each([
    ['one database', undefined],
    ['partitions', apart],
  ])(`stay identical and complete with %s through crashes and snapshots, SEED=${SEED}`, async (_kind, partitions) => {
    const prng = new Prng(`${CASES} ${_kind}`)
    const { lives, log, write, compact } = randomLog(prng)
    const steady = await Machine.open(await keep(makeFixture), partitions)
    const shaken = await Machine.open(await keep(makeFixture), partitions)
    for (let round = 0; round < 8; round++) {
      write(60)
      await steady.catchUp(log)
      compact(prng.below(120), !prng.chance(1, 6))
      write(10)
      await steady.catchUp(log)
      await shaken.catchUp(log)
      if (prng.chance(1, 2)) await shaken.store.drain()
      if (prng.chance(1, 2)) await shaken.crash()
      await shaken.catchUp(log)
      if (prng.chance(1, 4)) {
        await steady.store.drain()
        shaken.use(await shaken.states.install(await transfer(steady.store, shaken.states)))
        await shaken.states.finishInstall()
      }
      await shaken.catchUp(log)
      const places = lives.places(prng)
      expect(await steady.known(places)).toEqual(lives.known(places))
      expect(await shaken.known(places)).toEqual(lives.known(places))
      expect(shaken.store.meta).toEqual(steady.store.meta)
      for (const key of KEYS) expect(await shaken.changesOf(key)).toEqual(await steady.changesOf(key))
    }
    log.push({ clusterTimeMs: 1e9, commands: [put('end', '')] })
    lives.revision++
    compact(0, true)
    for (const machine of [steady, shaken]) {
      await machine.catchUp(log)
      if (partitions === undefined) await expectNothingElse(machine)
      const places = lives.places(prng)
      expect(await machine.known(places)).toEqual(lives.known(places))
      await machine.close()
    }
  })

  it('leave no trace of a value after an explicit compaction, with or without partitions', async () => {
    for (const partitions of [undefined, apart]) {
      const machine = await Machine.open(await keep(makeFixture), partitions)
      const { log, write } = randomLog(new Prng(CASES))
      write(50)
      log.push({ clusterTimeMs: 1e9, commands: [put('b', 'secret'), put('b', 'hidden')] })
      await machine.catchUp(log)
      const { revision } = machine.store.meta
      for (let count = 0; count < 200; count++)
        log.push({ clusterTimeMs: 1e9 + count * 20_000, commands: [put('a', `${count}`)] })
      log.push({ clusterTimeMs: 2e9, commands: [{ op: 'compact', revision: revision + 190, keepsVersions: true }] })
      await machine.catchUp(log)
      const secretAt = revision - 1
      const secret = async () => (await machine.store.recordFrom(secretAt)).at.revision === secretAt
      await machine.store.drain()
      expect(await secret()).toBe(true)
      log.push({ clusterTimeMs: 2e9, commands: [{ op: 'compact', revision }] })
      await machine.catchUp(log)
      await until(async () => !(await secret()))
      expect(textOf(await latestOf(machine.store, 'b'))).toBe('hidden')
      expect(await machine.changesOf('a')).toHaveLength(33)
      await machine.close()
      await machine.start()
      expect(await secret()).toBe(false)
      await machine.close()
      const { directory } = machine.home
      if (directory === undefined) continue
      expect(await filesWith(directory, 'hidden')).toHaveLength(1)
      expect(await filesWith(directory, 'secret')).toEqual([])
    }
  })
})

it('a partition with skipped revisions is dropped without data loss, including after a restart', async () => {
  const { lives, log, write, compact } = randomLog(new Prng(`${CASES} gaps`))
  const machine = await Machine.open(await keep(FIXTURES[0][1]), { ...apart, revisionsMax: 4_000 })
  const writeRounds = async (rounds) => {
    for (let round = 0; round < rounds; round++) {
      write(20)
      await machine.catchUp(log)
      await machine.store.drain()
    }
  }
  write(1)
  log.push({ clusterTimeMs: 0, commands: [{ op: 'raise-version', version: 6 }] })
  // Enough changes for a partition with its own database, which then contains the gap.
  await writeRounds(7)
  log.push({ clusterTimeMs: 0, commands: [{ op: 'advance-revision', revision: 1e9 }] })
  lives.revision = 1e9
  // No key retains a value from before the gap.
  log.push({ clusterTimeMs: 0, commands: KEYS.map((key) => put(key, 'new')) })
  for (const key of KEYS) lives.put(key, 'new')
  await writeRounds(12)
  await machine.crash()
  await machine.catchUp(log)
  expect(machine.store.meta.advance).toMatchObject({ floor: 1e9, gaps: [{ through: 1e9 }] })
  compact(5, false)
  await writeRounds(1)
  await until(async () => {
    await machine.store.drain()
    return (await machine.store.recordFrom(1)).at.revision > 1e9
  })
  await machine.close()
})
