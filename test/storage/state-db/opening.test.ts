// Opening a state never destroys it: not after a failed read, and not after a torn write to a manifest.
import fs from 'node:fs'
import { dirname, resolve } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { keepLogs, releaseLogs } from '../../../src/storage/state-db/disk/leveldb-logs.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { latestOf, levelFixture, textOf, Writer } from './support.ts'

let fixture
let meta
/** Opens the state, overwrites one key and adds another. LevelDB then has these writes only in its logs. */
async function write(value) {
  const { current } = await fixture.open()
  const bytes = Buffer.from(value)
  meta = await new Writer(current).entry([
    ['latest', bytes],
    [value.repeat(200), bytes],
  ])
  await current.close()
}
beforeEach(async () => {
  fixture = await levelFixture()
  await write('old')
  await write('new')
})
afterEach(async () => {
  vi.restoreAllMocks()
  await fixture.dispose()
})

async function expectIntact(options = {}, value = 'new') {
  const states = await fixture.open(options)
  try {
    expect([states.isWaiting, states.current.meta.digest]).toEqual([false, meta.digest])
    expect(textOf(await latestOf(states.current, 'latest'))).toBe(value)
  } finally {
    await states.current.close()
  }
}

const stateNumbers = () => fs.readdirSync(`${fixture.directory}/state`)
const fileIn = (directory, pattern) => `${directory}/${fs.readdirSync(directory).find((name) => pattern.test(name))}`
const contentOf = (directory) =>
  fs
    .readdirSync(directory)
    .filter((name) => /^(\d|MANIFEST|CURRENT)/.test(name))
    .map((name) => [name, fs.readFileSync(`${directory}/${name}`, 'hex')])

async function openPlainly(directory) {
  const database = new ClassicLevel(directory)
  await database.open()
  await database.close()
}

/** Makes LevelDB fail to read or to open the log. It then deletes the link, as it would delete the file. */
function makeUnreadable(log, target) {
  fs.rmSync(log)
  fs.symlinkSync(target, log)
}

describe.each(['.', 'records/0-0'])('the database in %s', (part) => {
  const where = () => `${fixture.directory}/state/${stateNumbers()[0]}/${part}`

  test.each([
    ['read', '.'],
    ['opened', 'nowhere'],
  ])('survives if its log cannot be %s, even twice', async (_, target) => {
    const { link } = fs.promises
    for (let start = 0; start < 2; start++) {
      const name = fs.readdirSync(where()).findLast((one) => one.endsWith('.log'))
      const log = fs.realpathSync(`${where()}/${name}`)
      vi.spyOn(fs.promises, 'link').mockImplementation(async (from, to) => {
        await link(from, to)
        if (fs.realpathSync(from) === log) makeUnreadable(log, target)
      })
      await expect(fixture.open({ mayRepair: true })).rejects.toMatchObject({ code: 'UNREADABLE' })
      vi.restoreAllMocks()
    }
    await expectIntact()
    await write('newer')
    await expectIntact({}, 'newer')
    expect(fs.readdirSync(where()).join()).not.toContain('kept')
  })

  test('does not open until its kept log is synced', async () => {
    const { open } = fs.promises
    vi.spyOn(fs.promises, 'open').mockImplementation(async (path, ...rest) => {
      const file = await open(path, ...rest)
      if (path.endsWith('.kept') && dirname(path) === resolve(where()))
        return { fd: 2 ** 31 - 1, close: () => file.close() }
      return file
    })
    await expect(fixture.open()).rejects.toThrow(/EBADF/)
    vi.restoreAllMocks()
    await expectIntact()
  })

  test('survives a crash directly after a failed read', async () => {
    await keepLogs(where())
    makeUnreadable(fileIn(where(), /\.log$/), '.')
    await openPlainly(where())
    await expectIntact()
  })

  test.each([false, true])('keeps the order of two logs if LOG is lost (new manifest: %s)', async (isOpened) => {
    const saved = `${fixture.directory}/saved`
    fs.cpSync(where(), saved, { recursive: true })
    await write('newer')
    // As during a flush, the manifest needs two logs.
    for (const [name] of contentOf(where())) if (!name.endsWith('.log')) fs.rmSync(`${where()}/${name}`)
    for (const [name] of contentOf(saved)) fs.copyFileSync(`${saved}/${name}`, `${where()}/${name}`)
    await keepLogs(where())
    if (isOpened) {
      makeUnreadable(fileIn(where(), /\.log$/), '.')
      await openPlainly(where())
    }
    fs.writeFileSync(`${where()}/LOG`, '')
    await expectIntact({}, 'newer')
  })

  test.each([1, 2])('ignores a kept log after %i starts of a release that does not know it', async (starts) => {
    await keepLogs(where())
    const kept = fileIn(where(), /kept$/)
    const bytes = fs.readFileSync(kept)
    await write('newer')
    if (starts === 2) await openPlainly(where())
    const before = contentOf(where())
    fs.writeFileSync(kept, bytes)
    fs.rmSync(`${where()}/LOG`)
    await releaseLogs(where())
    expect(contentOf(where())).toEqual(before)
  })

  test('does not replay an obsolete log after a failed read', async () => {
    const obsolete = fileIn(where(), /\.log$/)
    const bytes = fs.readFileSync(obsolete)
    await write('newer')
    await expectIntact({}, 'newer')
    const log = fileIn(where(), /\.log$/)
    fs.writeFileSync(obsolete, bytes)
    await keepLogs(where())
    makeUnreadable(log, '.')
    await openPlainly(where())
    await expectIntact({}, 'newer')
  })

  /** Appends the record that LevelDB writes when it flushes the log, after `damage` has changed it. */
  async function tear(damage = (record) => record.fill(0, 9)) {
    const scratch = `${fixture.directory}/scratch`
    fs.cpSync(where(), scratch, { recursive: true })
    await openPlainly(scratch)
    const next = fs.readFileSync(fileIn(scratch, /^MANIFEST/))
    fs.rmSync(scratch, { recursive: true })
    const second = next.subarray(7 + next.readUInt16LE(4))
    fs.appendFileSync(fileIn(where(), /^MANIFEST/), damage(second.subarray(0, 7 + second.readUInt16LE(4))))
  }

  test(`opens after any part of the last record of its manifest is lost (SEED=${SEED})`, async () => {
    const prng = new Prng(casesOf('torn manifests'))
    for (let round = 0; round < 8; round++) {
      await write(`round ${round}`)
      await tear((record) => {
        const at = prng.between(1, prng.pick([7, record.length - 9]))
        return record.fill(prng.pick([0, 0, 0xa5]), ...prng.pick([[at], [0, at], [at, at + 8]]))
      })
      await expectIntact({ mayRepair: prng.chance(1, 2), isInLog: async () => true }, `round ${round}`)
      expect(stateNumbers()).toHaveLength(1)
    }
    expect(stateNumbers()).not.toEqual(['1'])
  })

  async function expectRejected(code, options = {}) {
    const before = contentOf(where())
    await expect(fixture.open(options)).rejects.toMatchObject({ code })
    expect([stateNumbers(), contentOf(where())]).toEqual([['1'], before])
  }

  test('is not repaired if an intact record follows the damage', async () => {
    await tear((record) => Buffer.concat([Buffer.from(record).fill(0, 9), record]))
    await expectRejected('STATE_CORRUPTION')
  })

  test('is not opened if a damaged length hides the rest of its manifest', async () => {
    await tear((record) => Buffer.concat([Buffer.from(record).fill(0x40, 5, 6), record]))
    await expectRejected('STATE_CORRUPTION')
  })

  test('is not opened if its manifest has lost whole records', async () => {
    const earlier = fs.readFileSync(fileIn(where(), /^MANIFEST/))
    await openPlainly(where())
    fs.writeFileSync(fileIn(where(), /^MANIFEST/), earlier)
    await expectRejected('STATE_CORRUPTION')
  })

  test('is corrupt without CURRENT', async () => {
    fs.rmSync(`${where()}/CURRENT`)
    await expectRejected('STATE_CORRUPTION')
  })

  test('is not repaired if the record was durable, and LevelDB has deleted the log', async () => {
    await tear()
    fs.rmSync(fileIn(where(), /\.log$/))
    await expectRejected('STATE_CORRUPTION')
  })

  test('is not repaired if a table is damaged too', async () => {
    await tear()
    const table = `${where()}/${fs.readdirSync(where()).findLast((name) => name.endsWith('.ldb'))}`
    fs.writeFileSync(table, fs.readFileSync(table).fill(0x55, 30, 90))
    await expectRejected('STATE_CORRUPTION')
  })

  test('is not repaired if the Raft log does not continue it', async () => {
    await tear()
    await expectRejected('STATE_CORRUPTION', { isInLog: async ({ index }) => index !== meta.index })
  })

  test.each([
    ['copyFile', /./, fs.promises],
    ['rename', /pointer/, nodeFileSystem],
  ])('is repaired at the next start if %s finds the disk full', async (method, pattern, owner) => {
    await tear()
    const [before, real] = [contentOf(where()), owner[method]]
    const full = Object.assign(new Error('no space'), { code: 'ENOSPC' })
    vi.spyOn(owner, method).mockImplementation((from, to) => (pattern.test(to) ? Promise.reject(full) : real(from, to)))
    await expect(fixture.open({ mayRepair: true })).rejects.toMatchObject({ code: 'ENOSPC' })
    vi.restoreAllMocks()
    expect(contentOf(where())).toEqual(before)
    await expectIntact({ mayRepair: true })
    expect(stateNumbers()).toEqual(['2'])
  })
})
