// Tests what `backup verify` and the running scheduler do about lost objects, outages and changes of the key.
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { ArchiveError } from '../../../src/backup/format/errors.ts'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { DirectoryBackend } from '../../../src/backup/schedule/directory-backend.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { planRestore } from '../../../src/restore/restore-plan.ts'
import { run } from '../../cli/data-harness.ts'
import { rotating } from '../../support/cases.ts'
import { seedsOr } from '../../support/seed.ts'
import { DAY_MS, HOUR_MS, MINUTE_MS, SchedulerHarness } from './scheduler-harness.ts'
import { contentOf, temporaryDirectory, TestSource } from './test-source.ts'

/** Runs in place of each delay while a command waits for a base backup. */
const pause = vi.hoisted(() => vi.fn())
vi.mock('../../../src/cli/backup/base-in-progress.ts', async (original) => {
  const { planWhenSettled } = await original<typeof import('../../../src/cli/backup/base-in-progress.ts')>()
  return { planWhenSettled: (io, archive, plan) => planWhenSettled(io, archive, plan, pause) }
})
afterEach(() => void pause.mockReset())

const CLUSTER = '00000000000000aa-a1'
const TICK_MS = 10_000
const SURVEY_MS = 5 * MINUTE_MS
const KEYS = { old: Buffer.from('the old key, long enough'), new: Buffer.from('the new key, long enough') }

/** One source, whose backups successive schedulers write to one directory. */
class Site {
  readonly directory = temporaryDirectory()
  readonly archive = new Archive(new DirectoryBackend(this.directory), undefined)
  source: TestSource
  timed: SchedulerHarness

  /** Starts with a base backup at entry 1, and `count` segments of one entry. */
  static async open(count, key?) {
    const site = new Site()
    site.source = await TestSource.open()
    await site.source.write({ a: 'first' })
    await site.takeOver(key)
    await site.writeSegments(count)
    return site
  }

  /** Replaces the scheduler. `prepare` can inject faults into its backend. */
  async takeOver(key?, prepare = (_backend) => {}) {
    await this.timed?.scheduler.close()
    const backend = new DirectoryBackend(this.directory)
    prepare(backend)
    const nowMs = this.timed?.clock.now() ?? 0
    this.timed = new SchedulerHarness(this.source, new Archive(backend, KEYS[key]), {}, nowMs + TICK_MS)
    await this.timed.pass(TICK_MS)
  }

  async writeSegments(count) {
    for (let written = 0; written < count; written++) {
      await this.source.write({ a: `${this.source.log.length}` })
      await this.timed.pass(TICK_MS)
    }
  }

  objects(pattern = /(\/\d{4}|done|from-.*)$/) {
    const names = readdirSync(this.directory, { recursive: true, encoding: 'utf8' })
    return names.filter((name) => pattern.test(name)).sort()
  }

  /** Returns a function that brings the object back. */
  lose(name) {
    const file = join(this.directory, name)
    const content = readFileSync(file)
    rmSync(file)
    return () => writeFileSync(file, content)
  }

  /** The node no longer has the entries, so it cannot archive them again. */
  compact() {
    this.source.compactedIndex = this.source.log.length
  }

  async verify(...args) {
    const { exitCode = 0, stdout, stderr } = await run(['backup', 'verify', this.directory, '--json', ...args])
    return { exitCode, stderr, ...JSON.parse(String(stdout) || '{}') }
  }

  /** Resolves with undefined if the restore fails. */
  async restore(...args) {
    const dataDir = join(temporaryDirectory(), 'restored')
    const { exitCode = 0 } = await run([
      'restore',
      this.directory,
      '--data-dir',
      dataDir,
      '--name=n1',
      '--copy',
      ...args,
    ])
    return exitCode === 0 ? contentOf(dataDir) : undefined
  }

  get content() {
    return this.source.model.at(-1).content
  }
}

const keyFlags = (...names) =>
  names.flatMap((name) => {
    const file = join(temporaryDirectory(), name)
    writeFileSync(file, KEYS[name])
    return ['--key-file', file]
  })

const failingFor = (cold) => (backend) => {
  const get = backend.get.bind(backend)
  const error = Object.assign(new ArchiveError('PLACE_FAILED', 'it is archived'), { isCold: true })
  backend.get = (name) => (cold.includes(join(name)) ? Promise.reject(error) : get(name))
}

describe('an object in cold storage', () => {
  describe.each([/done$/, /\/0000$/, /base-.*\//, /log-/, /./])('%s', (pattern) => {
    it.each([false, true])('causes one new base backup (takeover: %s)', async (takesOver) => {
      const [site, cold] = [await Site.open(2), []]
      await site.takeOver(undefined, failingFor(cold))
      // In the second round, there is an older base backup that can be read.
      for (const bases of [2, 3]) {
        const older = new Set(cold.splice(0))
        cold.push(...site.objects(pattern).filter((name) => !older.has(name)))
        if (takesOver) await site.takeOver(undefined, failingFor(cold))
        await site.timed.pass(SURVEY_MS)
        await site.writeSegments(2)
        expect(site.objects(/done$/)).toHaveLength(bases)
        expect(site.timed.scheduler.reached).toMatchObject({ isFailing: false, logAtMs: expect.any(Number) })
      }
      expect(await site.restore()).toEqual(site.content)
    })
  })

  it('is replaced less and less often', async () => {
    const [site, cold] = [await Site.open(0), []]
    await site.takeOver(undefined, failingFor(cold))
    for (let minute = 0; minute < 20; minute++) {
      cold.push(...site.objects())
      await site.timed.pass(MINUTE_MS)
    }
    // The first one, and those after 0, 1, 3, 7 and 15 minutes.
    expect(site.objects(/done$/)).toHaveLength(6)
  })
})

describe('a lost object', () => {
  it.each([
    ['the first segment', 0, /revision 2, because entry 2 is missing/],
    ['a middle segment', 2, /revision 4, because entry 4 is missing/],
  ])('%s fails the verification until the scheduler has covered the gap', async (_, at, message) => {
    const site = await Site.open(4)
    site.lose(site.objects(/log-/)[at])
    site.compact()
    for (const args of [[], ['--quick']])
      expect(await site.verify(...args)).toMatchObject({
        exitCode: 1,
        ok: false,
        missing: [expect.stringMatching(message)],
      })

    const copyState = site.source.copyState.bind(site.source)
    const during = []
    site.source.copyState = (timeoutMs) => {
      during.push(site.timed.scheduler.status.logAgeMs, site.timed.scheduler.reached.logAtMs)
      return copyState(timeoutMs)
    }
    await site.timed.pass(SURVEY_MS)
    expect(during).toEqual([null, undefined])
    expect(site.timed.warnings).toEqual([expect.stringMatching(/missing or damaged: log entry \d is missing/)])
    await site.timed.pass(TICK_MS)
    expect(site.timed.scheduler.status).toMatchObject({ logAgeMs: expect.any(Number), gapAgeMs: expect.any(Number) })
    expect(await site.verify()).toMatchObject({
      exitCode: 0,
      warnings: [expect.stringMatching(/entry \d is missing/)],
    })
    expect(await site.restore()).toEqual(site.content)
    await site.takeOver()
    await site.timed.pass(HOUR_MS)
    expect([site.objects(/done$/).length, site.timed.warnings]).toEqual([2, []])
  })

  it('a gap is found at a takeover, and filled if the node still has the entries', async () => {
    const site = await Site.open(4)
    site.lose(site.objects(/log-/)[1])
    await site.takeOver()
    expect(site.timed.scheduler.reached.gapAtMs).toBeDefined()
    expect(site.objects(/done$/)).toHaveLength(2)
    expect(await site.verify()).toEqual({ exitCode: 0, stderr: '', ok: true, checked: 6, damaged: [] })
  })

  it('the last segment is reported and archived again', async () => {
    const site = await Site.open(2)
    site.lose(site.objects(/log-/).at(-1))
    await site.timed.pass(TICK_MS)
    expect(site.timed.scheduler.status.gapAgeMs).toBeDefined()
    expect(await site.restore()).toEqual(site.content)
  })

  it('a base backup that alone has the newest state fails the verification, and later only causes a warning', async () => {
    const site = await Site.open(1)
    await site.source.write({ a: 'not in the log' })
    site.compact()
    await site.timed.pass(TICK_MS)
    await site.timed.pass(TICK_MS)
    site.lose(site.objects(/\/0000$/)[1])
    expect(await site.verify()).toMatchObject({
      exitCode: 1,
      missing: [expect.stringMatching(/revision 3, because entry 3 is/)],
    })
    await site.writeSegments(2)
    expect(await site.verify()).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining('an earlier base backup'),
    })
  })

  it('the only base backup fails even a quick verification', async () => {
    const site = await Site.open(1)
    for (const name of site.objects(/base-.*\//)) site.lose(name)
    expect(await site.verify('--quick')).toMatchObject({
      exitCode: 1,
      missing: [expect.stringContaining('no complete backup')],
    })
  })

  it('corruption fails the verification even if the newest state does not need the object', async () => {
    const site = await Site.open(1)
    await site.timed.pass(DAY_MS)
    writeFileSync(join(site.directory, site.objects(/log-/)[0]), 'x')
    expect(await site.verify()).toMatchObject({ exitCode: 1, damaged: [expect.stringContaining('does not need it')] })
  })

  it('a destination that loses every base backup gets at most one an hour', async () => {
    const site = await Site.open(0)
    const counts = [0, 0, 0]
    for (let minute = 0; minute < 180; minute++) {
      for (const name of site.objects(/done$/)) site.lose(name)
      await site.timed.pass(MINUTE_MS)
      counts[Math.floor(minute / 60)] += site.objects(/done$/).length
    }
    expect(counts).toEqual([6, 1, 1])
  })

  it.each(rotating(seedsOr(6)))(
    'seed %i: verify agrees with a restore, and the scheduler repairs every loss',
    async (seed) => {
      const prng = new Prng(`lost objects ${seed}`)
      const site = await Site.open(2)
      for (let round = 0; round < 3; round++) {
        if (prng.chance(4, 10)) await site.timed.pass(DAY_MS)
        await site.writeSegments(1 + prng.below(3))
        // Only the running cluster can know that the last segment is lost.
        const last = site.objects(/log-/).at(-1)
        site.lose(prng.pick(site.objects().filter((name) => name !== last)))
        if (prng.chance(6, 10)) site.compact()
        const { exitCode, missing } = await site.verify('--quick')
        const isRestorable = (await site.restore())?.a === site.content.a
        expect(missing === undefined).toBe(isRestorable)
        if (!isRestorable) expect(exitCode).toBe(1)
        if (prng.chance(3, 10)) await site.takeOver()
        await site.timed.pass(SURVEY_MS)
        await site.timed.pass(TICK_MS)
        expect(await site.verify('--quick')).toMatchObject({ exitCode: 0 })
        expect(await site.restore()).toEqual(site.content)
      }
    },
  )
})

describe('a damaged object that the newest state needs', () => {
  it.each([/log-0+3-/, /\/0000$/])('%s is repaired by the remedy that verify names', async (pattern) => {
    const site = await Site.open(3)
    const [name] = site.objects(pattern)
    writeFileSync(join(site.directory, name), '')
    site.compact()
    expect(await site.verify()).toMatchObject({
      exitCode: 1,
      damaged: [expect.stringMatching(`: ${name} .* still running, delete this object`)],
    })
    site.lose(name)
    await site.timed.pass(SURVEY_MS)
    expect(await site.verify()).toMatchObject({ exitCode: 0 })
    expect(await site.restore()).toEqual(site.content)
  })

  it('is named once', async () => {
    const site = await Site.open(1)
    const [chunk] = site.objects(/\/0000$/)
    site.lose(chunk)
    expect(String((await run(['backup', 'verify', site.directory])).stdout)).toContain(
      `1 of 2 backups and log segments is damaged:\n  ${chunk} in ${site.directory} does not exist\n`,
    )
  })
})

/** The log ends at entry 2, and a base backup at entry 3 has no manifest. */
async function withIncompleteBase() {
  const site = await Site.open(2)
  await site.timed.pass(DAY_MS)
  return { site, manifest: site.lose(site.objects(/done$/)[1]), segment: site.lose(site.objects(/log-/)[1]) }
}

describe('an incomplete base backup', () => {
  it('fails verify and restore if it stays ahead of the log', async () => {
    const { site } = await withIncompleteBase()
    expect(await site.verify()).toMatchObject({
      exitCode: 1,
      missing: [expect.stringMatching(/entry 3 is missing; the base backup of \S+ is incomplete.*--accept-loss/)],
    })
    for (const target of [[], ['--revision=4']]) expect(await site.restore(...target)).toBeUndefined()
    const planAt = (atMs) => planRestore(site.archive, CLUSTER, { atMs }, () => {})
    await expect(planAt(site.timed.nowMs)).rejects.toThrow('is incomplete')
    expect((await planAt(site.timed.nowMs - HOUR_MS)).warnings).toEqual([expect.stringContaining('was idle')])
    pause.mockClear()
    for (const flag of ['--accept-loss', '--revision=3']) expect(await site.restore(flag)).toEqual({ a: '1' })
    expect(pause).not.toHaveBeenCalled()
  })

  it('is ignored if the log has reached it', async () => {
    const { site, segment } = await withIncompleteBase()
    segment()
    expect(await site.verify()).toMatchObject({ exitCode: 0, stderr: '' })
  })

  it.each(['manifest', 'segment'])('is awaited until its %s arrives', async (object) => {
    const [verified, restored] = [await withIncompleteBase(), await withIncompleteBase()]
    pause.mockImplementation(() => pause.mock.calls.length === 20 && verified[object]())
    expect(await verified.site.verify()).toMatchObject({ exitCode: 0, stderr: expect.stringMatching(/^note: .*\n$/) })
    pause.mockImplementation(restored[object])
    expect(await restored.site.restore()).toEqual(restored.site.content)
  })

  it('is awaited for as long as it grows', async () => {
    const { site, segment } = await withIncompleteBase()
    const base = join(site.directory, site.objects(/base-[^/]*$/)[1])
    pause.mockImplementation(() => {
      const polls = pause.mock.calls.length
      if (polls % 20 === 0) writeFileSync(join(base, `000${polls / 20}`), 'x')
      if (polls === 70) segment()
    })
    expect(await site.verify('--quick')).toMatchObject({ exitCode: 0 })
  })

  it('is reached by the log before the log interval has passed', async () => {
    const source = await TestSource.open()
    const archive = new Archive(new DirectoryBackend(temporaryDirectory()), undefined)
    await source.write({ a: 'first' })
    const timed = new SchedulerHarness(source, archive, { everyMs: HOUR_MS, logEveryMs: DAY_MS })
    await timed.pass(TICK_MS)
    await source.write({ a: 'second' })
    await timed.pass(HOUR_MS + TICK_MS)
    expect(await archive.logs(CLUSTER)).toMatchObject([{ last: 2 }])
  })
})

it('five minutes cost one listing for each segment, and four for the survey', async () => {
  const site = await Site.open(0)
  let listings = 0
  await site.takeOver(undefined, (backend) => {
    const list = backend.list.bind(backend)
    backend.list = (...args) => (listings++, list(...args))
  })
  listings = 0
  await site.writeSegments(SURVEY_MS / TICK_MS)
  expect(listings).toBe(SURVEY_MS / TICK_MS + 4)
})

it('times are unknown after a restart during an outage, and the failure is reported', async () => {
  const site = await Site.open(1)
  let isDown = true
  await site.takeOver(undefined, (backend) => {
    const list = backend.list.bind(backend)
    backend.list = (...args) => {
      if (isDown) throw new Error('connection refused')
      return list(...args)
    }
  })
  const { scheduler } = site.timed
  expect([scheduler.status, scheduler.reached]).toEqual([undefined, { isFailing: true }])
  isDown = false
  await site.timed.pass(MINUTE_MS)
  expect(scheduler.reached).toEqual({ baseAtMs: expect.any(Number), logAtMs: expect.any(Number), isFailing: false })
})

const idOf = (name) => createHash('sha256').update(KEYS[name]).digest('hex').slice(0, 8)

const failBases = (backend) => {
  const put = backend.put.bind(backend)
  backend.put = (name, content) => (name.endsWith('done') ? Promise.reject(new Error('killed')) : put(name, content))
}

describe('a change of the key', () => {
  it('verify and restore accept several keys, and name the object and the key that they lack', async () => {
    const site = await Site.open(1, 'old')
    await site.source.write({ a: 'between the keys' })
    const { revision } = site.source
    await site.source.write({ a: 'later' })
    await site.takeOver('new')
    await site.writeSegments(1)
    expect(site.timed.warnings).toEqual([])
    for (const keys of [keyFlags('old', 'new'), keyFlags('new', 'old')])
      expect(await site.verify(...keys)).toMatchObject({ exitCode: 0, stderr: '', checked: 5 })
    expect(await site.restore('--revision', `${revision}`, ...keyFlags('new', 'old'))).toEqual({
      a: 'between the keys',
    })
    expect(await site.verify(...keyFlags('new'))).toMatchObject({
      exitCode: 0,
      checked: 3,
      warnings: [expect.stringMatching(`2 earlier objects were not checked.*${idOf('old')}`)],
    })
    for (const { keys, code } of [
      { keys: keyFlags('old'), code: 'WRONG_KEY' },
      { keys: [], code: 'KEY_NEEDED' },
    ]) {
      const { exitCode, stdout, stderr } = await run(['backup', 'verify', site.directory, '--json', ...keys])
      expect(exitCode).toBe(1)
      expect(String(stdout) + stderr).toMatch(new RegExp(`${code}.*/base-0+4-.*starts with ${idOf('new')}`))
    }
    expect((await run(['backup', 'list', site.directory, ...keyFlags('old', 'new')])).stderr).toBe('')
  })

  it('a segment with the old key is found between two interrupted base backups', async () => {
    const site = await Site.open(1, 'new')
    for (const key of ['old', 'new']) {
      for (const a of ['one', 'two']) await site.source.write({ a })
      await site.takeOver(key, failBases)
    }
    await site.takeOver('new')
    expect(await site.restore(...keyFlags('new'))).toEqual(site.content)
  })

  it('a late segment of the previous writer is found', async () => {
    const site = await Site.open(3, 'new')
    const previous = new Archive(new DirectoryBackend(site.directory), KEYS.old)
    const preamble = await site.archive.logPreamble((await site.archive.logs(CLUSTER))[1])
    await previous.writeLog(preamble, site.source.log.slice(1, 3))
    expect(await site.restore(...keyFlags('new'))).toBeUndefined()
    await site.timed.pass(SURVEY_MS)
    expect(await site.restore(...keyFlags('new'))).toEqual(site.content)
  })

  it.each(rotating(seedsOr(6)))('seed %i: after any sequence of keys, the last one suffices', async (seed) => {
    const prng = new Prng(`keys ${seed}`)
    const pick = () => prng.pick(['old', 'new', undefined])
    const site = await Site.open(1, pick())
    for (let round = 0; round < 5; round++) {
      for (let count = prng.below(3); count > 0; count--) await site.source.write({ a: `${round} ${count}` })
      await site.takeOver(pick(), prng.chance(5, 10) ? failBases : undefined)
    }
    const key = pick()
    await site.takeOver(key)
    const flags = key === undefined ? [] : keyFlags(key)
    expect(await site.restore(...flags)).toEqual(site.content)
    expect(await site.verify('--quick', ...flags)).toMatchObject({ exitCode: 0 })
    expect(await site.verify('--quick', ...keyFlags('old', 'new'))).toMatchObject({ exitCode: 0, stderr: '' })
    // Once there is a key, the newest base backup must be encrypted.
    if (key !== undefined) expect(await site.restore()).toBeUndefined()
    const bases = site.objects(/done$/)
    await site.takeOver(key)
    await site.timed.pass(HOUR_MS)
    expect([site.objects(/done$/), site.timed.scheduler.reached.gapAtMs]).toEqual([bases, undefined])
  })
})
