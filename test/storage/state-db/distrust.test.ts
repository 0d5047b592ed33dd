// Tests corrupt and distrusted states on disk. A cluster member continues without the state, and no reader gets a wrong
// value.
import { existsSync, promises as fs, readFileSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { StateCorruptionError } from '../../../src/storage/state-db/index.ts'
import { Writer, latestOf, levelFixture, memoryFixture, textOf, transfer } from './support.ts'

const KEYS = 300
const valueOf = (at) => `${at} ${'x'.repeat(at % 300)}`

let fixture
let open

beforeEach(async () => {
  fixture = await levelFixture()
  const { current } = await fixture.open()
  const writer = new Writer(current)
  for (let at = 0; at < KEYS; at++) await writer.entry([[`key ${at}`, Buffer.from(valueOf(at))]])
  await current.drain()
  await current.close()
  // LevelDB converts its log to SSTables when it opens.
  await (await fixture.open()).current.close()
})

afterEach(async () => {
  vi.useRealTimers()
  vi.restoreAllMocks()
  await open?.current.close()
  open = undefined
  await fixture.dispose()
})

const reopen = async () => (open = await fixture.open({ mayRepair: true }))

async function close() {
  await open.current.close()
  open = undefined
}

/** Returns whether all values could be read. A read error is acceptable and fails the store; a wrong value throws. */
async function isWhole(store) {
  for (let at = 0; at < KEYS; at++) {
    const found = await latestOf(store, `key ${at}`).catch(() => undefined)
    if (found === undefined) return false
    expect(textOf(found)).toBe(valueOf(at))
  }
  return true
}

/**
 * A corrupt length elsewhere in an SSTable can abort the process with a LevelDB assertion.
 * test/system/cluster/corruption.test.ts corrupts whole files in processes that can be restarted.
 */
const insideValues = (bytes) =>
  [...bytes.keys()].filter((at) => at > 0 && bytes[at - 1] === X && bytes[at] === X && bytes[at + 1] === X)

const X = 'x'.charCodeAt(0)

async function flipBits(pattern, prng) {
  const names = await fs.readdir(fixture.directory, { recursive: true })
  const found = names.filter((name) => pattern.test(name))
  expect(found).not.toHaveLength(0)
  for (const name of found) {
    const bytes = await fs.readFile(`${fixture.directory}/${name}`)
    const places = name.endsWith('.ldb') ? insideValues(bytes) : undefined
    for (let flip = 0; flip < 3 && bytes.length > 0; flip++) {
      const at = prng.below(places?.length ?? bytes.length)
      bytes[places?.[at] ?? at] ^= 1 << prng.below(8)
    }
    await fs.writeFile(`${fixture.directory}/${name}`, bytes)
  }
}

describe('flipped bits', () => {
  it.each([
    ['the pointer file', /^pointer$/],
    ['the current manifest', /^state\/1\/(CURRENT|MANIFEST.*)$/],
    ['tables of records', /^state\/1\/records\/.*\.ldb$/],
    ['logs', /^state\/1\/.*\.log$/],
  ])('in %s are detected or harmless', async (_what, pattern) => {
    for (let seed = 0; seed < 5; seed++) {
      const kept = `${fixture.directory}-kept`
      await fs.cp(fixture.directory, kept, { recursive: true })
      await flipBits(pattern, new Prng(`${String(pattern)} ${seed}`))
      const failures = []
      const states = await reopen()
      states.current.onFailure((error) => failures.push(error))
      if (!states.isWaiting && !(await isWhole(states.current))) {
        expect(failures).toEqual([expect.any(StateCorruptionError)])
        await states.distrust({ kind: 'file-fault', reason: 'damaged' })
        await close()
        expect((await reopen()).isWaiting).toBe(true)
      }
      await close()
      await fs.rm(fixture.directory, { recursive: true })
      await fs.rename(kept, fixture.directory)
    }
  })
})

describe('a distrusted state', () => {
  it.each(['pointer', 'state', 'state/1/CURRENT', 'state/1/records'])('may be missing %s', async (name) => {
    await fs.rm(`${fixture.directory}/${name}`, { recursive: true })
    const states = await reopen()
    expect(states.isWaiting).toBe(true)
    expect(states.current.meta.index).toBe(0)
  })

  it('is replaced by a snapshot and kept for analysis', async () => {
    const source = await levelFixture()
    const other = await source.open()
    await new Writer(other.current).entry([['key', Buffer.from('right')]])
    await other.current.drain()

    await (await reopen()).distrust({ kind: 'verdict', reason: 'it differs' })
    expect(open.isDistrusted).toBe(true)
    await close()
    const states = await reopen()
    expect([states.isWaiting, states.isDistrusted]).toEqual([true, false])
    expect(await fs.readdir(`${fixture.directory}/state-distrusted`)).toContain('CURRENT')
    await states.install(await transfer(other.current, states))
    await states.finishInstall()
    await close()
    const again = await reopen()
    expect([again.isWaiting, again.receivedIndex]).toEqual([false, 1])
    expect(textOf(await latestOf(again.current, 'key'))).toBe('right')
    await other.current.close()
    await source.dispose()
  })

  it('stops the member on a second occurrence within a day, but not after that', async () => {
    await (await reopen()).distrust({ kind: 'verdict', reason: 'first' })
    await close()
    await expect((await reopen()).distrust({ kind: 'verdict', reason: 'second' })).rejects.toMatchObject({
      code: 'DISTRUSTED',
    })
    await close()
    await expect(reopen()).rejects.toThrow(/twice within 24 hours.*second.*quorate member replace NAME/)
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 86_400_000 })
    expect((await reopen()).isWaiting).toBe(true)
  })

  it('fails to open if no other member can send a snapshot', async () => {
    await fs.rm(`${fixture.directory}/state/1/CURRENT`)
    await expect(fixture.open()).rejects.toThrow(/restore a single-node cluster, .*or use a backup/)
  })
})

const MiB = 1024 * 1024
const pathOf = (name) => `${fixture.directory}/${name}`
const setFree = (bytes) => vi.spyOn(nodeFileSystem, 'freeBytes').mockResolvedValue(bytes)
const keptReason = () =>
  existsSync(pathOf('state-distrusted')) && readFileSync(pathOf('state-distrusted/reason'), 'utf8')
const skipADay = () => vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 86_400_000 })

async function distrust(reason) {
  await (await reopen()).distrust({ kind: 'verdict', reason })
  await close()
  await reopen()
}

async function receive(value = Buffer.from('right'), spareBytes?) {
  const { current } = await (await memoryFixture()).open()
  onTestFinished(() => current.close())
  await new Writer(current).entry([['key', value]])
  await current.drain()
  return transfer(current, open, undefined, spareBytes)
}

async function replace() {
  await open.install(await receive())
  await open.finishInstall()
}

describe('a snapshot on a nearly full disk', () => {
  const LARGE = Buffer.alloc(MiB)

  it.each([
    ['leaves the spare space', LARGE, 500_000, 500_000],
    ['is smaller than the free space', Buffer.from('small'), 500_000, 10_000],
    ['is a restore, which needs no spare space', LARGE, undefined, 0],
  ])('is received if it %s', async (_, value, spareBytes, freeBytes) => {
    await reopen()
    setFree(freeBytes)
    await expect(receive(value, spareBytes)).resolves.toBeDefined()
  })

  it('is aborted below the spare space, and a trusted state stays', async () => {
    await reopen()
    setFree(499_999)
    await expect(receive(LARGE, 500_000)).rejects.toMatchObject({ code: 'ENOSPC' })
    expect(await fs.readdir(pathOf('state'))).toEqual(['1'])
  })

  it('first takes the space of a distrusted state, however small that is', async () => {
    await distrust('first')
    setFree(0).mockImplementation(async () => (keptReason() ? MiB - 1 : MiB))
    await receive(LARGE, MiB)
    expect(keptReason()).toBe(false)
  })
})

describe('the last copy', () => {
  it.each([
    [0, [true, false, false]],
    [10, [true, true, false]],
    [500, [true, true, false]],
    [2_000, [true, true, true]],
  ])('with %i MiB free, exists while waiting, while receiving and afterwards: %j', async (free, expected) => {
    setFree(free * MiB)
    await distrust('first')
    const found = [keptReason()]
    const received = await receive()
    found.push(keptReason())
    await open.install(received)
    await open.finishInstall()
    expect([...found, keptReason()].map(Boolean)).toEqual(expected)
  })

  it('gives way to a snapshot that fills the disk', async () => {
    await distrust('first')
    setFree(1_000).mockResolvedValueOnce(500 * MiB)
    await receive()
    expect(keptReason()).toBe(false)
  })

  it.each(['pointer', 'state', 'state/2/CURRENT'])('survives the loss of %s during the wait', async (name) => {
    await distrust('first')
    await close()
    await fs.rm(pathOf(name), { recursive: true })
    skipADay()
    expect((await reopen()).isWaiting).toBe(true)
    expect(keptReason()).toContain('first')
  })

  it('takes the place of a state that had its replacement', async () => {
    setFree(2_000 * MiB)
    await distrust('first')
    await replace()
    await close()
    skipADay()
    await distrust('second')
    expect(keptReason()).toContain('second')
  })

  it('stays beside an unfinished snapshot if the pointer file is lost, but no copy outlasts a purge', async () => {
    setFree(2_000 * MiB)
    await fs.mkdir(pathOf('state/2'))
    await fs.rm(pathOf('pointer'))
    await reopen()
    expect(await fs.readdir(pathOf('state'))).toEqual(['2', '3'])
    await replace()
    expect(await open.finishErasure(1)).toBe(true)
    expect([await fs.readdir(pathOf('state')), keptReason()]).toEqual([['4'], false])
  })

  it('is not used again by a member that has no peers any more', async () => {
    await (await reopen()).distrust({ kind: 'verdict', reason: 'first' })
    await close()
    await expect(fixture.open()).rejects.toMatchObject({ code: 'DISTRUSTED' })
  })
})
