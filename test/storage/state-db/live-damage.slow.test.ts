// After a failed copy, a state counts as damaged only if its own files are. It keeps working in either case.
import { promises as fs } from 'node:fs'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { LevelDbStore } from '../../../src/storage/state-db/disk/leveldb-store.ts'
import { BLOCK_BYTES, currentManifest, logRecords } from '../../../src/storage/state-db/disk/leveldb-manifest.ts'
import { findLiveDamage } from '../../../src/storage/state-db/disk/live-damage.ts'
import { GROWING, overwrite, verifyOverwrites, WRITES_PER_MIB } from './overwrites.ts'
import { levelFixture, memoryFixture, transfer, Writer } from './support.ts'

afterEach(() => void vi.restoreAllMocks())

async function open(writes = 2 * WRITES_PER_MIB) {
  const fixture = await levelFixture()
  const states = await fixture.open(GROWING)
  onTestFinished(() => states.current.close().then(() => fixture.dispose()))
  if (writes > 0) await overwrite(states.current, writes)
  await states.current.drain()
  return { states, state: states.current, where: `${fixture.directory}/state/1` }
}

const manifestIn = async (where) => `${where}/${await currentManifest(where)}`
const logIn = async (where) => `${where}/${(await fs.readdir(where)).find((name) => name.endsWith('.log'))}`

async function flip(path, at, mask = 1) {
  const bytes = await fs.readFile(path)
  bytes[at] ^= mask
  await fs.writeFile(path, bytes, { flag: 'r+' })
}

/** The receiver of a snapshot makes the checks of a restore. */
async function readSnapshot(state) {
  const receiver = await (await memoryFixture()).open()
  try {
    await transfer(state, receiver)
    return 'read'
  } finally {
    await receiver.current.close()
  }
}

it.each([
  ['the manifest', manifestIn],
  ['the manifest of the records', (where) => manifestIn(`${where}/records/0-0`)],
  ['CURRENT', (where) => `${where}/CURRENT`],
])('a copy reveals damage in %s, which a rewrite removes', async (_, pathIn) => {
  const { states, state, where } = await open()
  await flip(await pathIn(where), 12)
  await expect(state.scrub()).rejects.toThrow(`the state cannot be copied: the state in ${where}`)
  expect(state.damage).toMatchObject({ code: 'STATE_CORRUPTION' })
  await overwrite(state, 10)
  await verifyOverwrites(state)
  await states.rewrite()
  expect(state.damage).toBeUndefined()
  await state.scrub()
})

it.each([
  ['a full disk', () => Promise.reject(Object.assign(new Error('no space'), { code: 'ENOSPC' }))],
  ['a copy with a damaged manifest', async (copy) => flip(await manifestIn(copy), 12)],
  [
    'a copy that opens without its data',
    async (copy) => {
      for (const name of await fs.readdir(copy)) {
        if (!/\.(?:log|ldb)$/.test(name)) continue
        // A table is a link to the original.
        await fs.rm(`${copy}/${name}`)
        await fs.writeFile(`${copy}/${name}`, '')
      }
    },
  ],
])('%s fails only that copy', async (_, spoil) => {
  const { state } = await open()
  vi.spyOn(LevelDbStore.prototype, 'copy').mockImplementationOnce(async function (from, to) {
    await this.copy(from, to)
    await spoil(this.describe(to))
  })
  // If this process still maps tables, LevelDB reports an empty one as an invalid argument.
  await expect(state.scrub()).rejects.toThrow(/no space|cannot be copied|ldb: Invalid argument/)
  expect(state.damage).toBeUndefined()
  await state.scrub()
  await overwrite(state, 10)
})

it('every damaged byte of a manifest is found, unless it looks like an incomplete end, which is never damage', async () => {
  const { where } = await open()
  const path = await manifestIn(where)
  const bytes = await fs.readFile(path)
  const ends = Array.from(logRecords(bytes, 0), ([, end]) => end)
  const lastRecord = ends.at(-2)
  for (let at = 0; at < bytes.length; at++) {
    await fs.writeFile(path, bytes.subarray(0, at))
    // A manifest is used only once its first record is complete.
    expect((await findLiveDamage(where)) === undefined, `cut at ${at}`).toBe(at >= ends[0])
    await fs.writeFile(path, bytes)
    await flip(path, at, 1 << (at % 8))
    const isLastLength = at === lastRecord + 4 || at === lastRecord + 5
    if (!isLastLength) expect(await findLiveDamage(where), `byte ${at}`).toBeDefined()
  }
  await fs.writeFile(path, Buffer.concat([bytes, Buffer.alloc(100)]))
  expect(await findLiveDamage(where)).toBeUndefined()
})

it.each([
  ['a whole manifest', manifestIn, undefined],
  ['the start of a log', logIn, 16],
])('zeros in place of %s are damage', async (_, pathIn, end) => {
  const { where } = await open()
  const path = await pathIn(where)
  await fs.writeFile(path, (await fs.readFile(path)).fill(0, 0, end), { flag: 'r+' })
  expect(await findLiveDamage(where)).toBeDefined()
})

it('a damaged log is found', async () => {
  const { where } = await open()
  await flip(await logIn(where), 12)
  expect((await findLiveDamage(where)).detail).toMatch(/log is corrupt after byte 0/)
})

it.each(['', '/records/0-0'])('no damage in the log of state/1%s lets a copy fail the state', async (database) => {
  const { state, where } = await open(0)
  for (let batch = 0; batch < 8; batch++) {
    const keys = Array.from({ length: batch < 4 ? 200 : 2 }, (_, nth) => `${batch}/${nth}`.padEnd(100, '.'))
    await new Writer(state).entry(keys.map((key) => [key, Buffer.from(key)]))
    await state.drain()
  }
  const path = await logIn(where + database)
  const bytes = await fs.readFile(path)
  const lastBlock = bytes.length - (bytes.length % BLOCK_BYTES)
  expect(lastBlock).toBeGreaterThan(2 * BLOCK_BYTES)
  const starts = [0, BLOCK_BYTES, lastBlock, ...Array.from(logRecords(bytes, 0), ([, end]) => end).slice(-6, -1)]
  // The checksum, the length, the type and the data of a fragment, and the rest of its block.
  for (const start of starts)
    for (const field of [0, 5, 6, 8, 'block']) {
      const blockEnd = Math.min(bytes.length, start - (start % BLOCK_BYTES) + BLOCK_BYTES)
      if (field === 'block') await fs.writeFile(path, Buffer.from(bytes).fill(0, start, blockEnd), { flag: 'r+' })
      else await flip(path, start + Number(field), 0x40)
      const outcome = await readSnapshot(state).catch(String)
      expect(outcome, `${field} at ${start}`).toMatch(
        start < lastBlock ? /cannot be copied.*state.1/ : /cannot be copied|^read$/,
      )
      await fs.writeFile(path, bytes, { flag: 'r+' })
    }
  expect(await readSnapshot(state)).toBe('read')
})

it('no member relies on a state whose log has lost its end, and the next write reveals the damage', async () => {
  const { state, where } = await open(0)
  const write = () => new Writer(state).entry([['key', Buffer.alloc(100, 1)]]).then(() => state.drain())
  await write()
  expect(await state.checkFiles()).toBe(true)
  await fs.truncate(await logIn(`${where}/records/0-0`), 50)
  expect([await state.checkFiles(), state.damage]).toEqual([false, undefined])
  await write()
  expect(await state.checkFiles()).toBe(false)
  expect(state.damage.detail).toContain('log is corrupt')
})

it('writes and compactions in progress are never taken for damage', async () => {
  const { state, where } = await open()
  for (let round = 0; round < 8; round++) {
    const writing = overwrite(state, WRITES_PER_MIB)
    for (let look = 0; look < 5; look++)
      expect([undefined, 'ENOENT']).toContain(await findLiveDamage(where).catch(({ code }) => code))
    await writing
  }
})
