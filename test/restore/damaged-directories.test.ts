// Whatever is damaged, a command that `quorate recover` prints yields a node that serves the data.
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest'
import { startNode } from '../../src/index.ts'
import { recordHash, rowHash } from '../../src/kv/digest.ts'
import { initialMeta } from '../../src/kv/index.ts'
import { ByteReader } from '../../src/lib/bytes.ts'
import { Prng } from '../../src/lib/prng.ts'
import { mostUpToDate } from '../../src/restore/survivors.ts'
import { bootstrapConfiguration } from '../../src/server/open-directory.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { purgeListsFrom } from '../../src/storage/state-db/format/keys.ts'
import { openStateStorage } from '../../src/storage/state-db/index.ts'
import { openRaftLog } from '../../src/storage/wal/open-raft-log.ts'
import { systemClock } from '../../src/system-clock.ts'
import { run } from '../cli/data-harness.ts'
import { silent } from '../storage/support.ts'
import { claimBlock } from '../support/real-cluster.ts'
import { recoverFrom, SMALL_FILES } from '../support/recovery.ts'
import { rotating } from '../support/cases.ts'
import { seedsOr } from '../support/seed.ts'
import { changeMeta, changePointer, compactLog, withDatabase } from '../support/state-files.ts'

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-damaged-'))
const [intact, outdated, source, restored] = ['intact', 'outdated', "n1's copy", 'restored'].map((name) =>
  join(root, name),
)
const state = join(source, 'groups/0/state/1')
const remove = (path) => fs.rmSync(path, { recursive: true, force: true })
const copy = (from, to) => fs.cpSync(from, to, { recursive: true })
const peer = `127.0.0.1:${(await claimBlock()) + 1}`

const KEYS = 40
const valueOf = (nth, round) => `<key ${nth}, round ${round}>`.padEnd(300, '.')
const dataOf = (round) => Object.fromEntries(Array.from({ length: KEYS }, (_, nth) => [`k${nth}`, valueOf(nth, round)]))
const [OUTDATED, LATEST] = [dataOf(2), dataOf(3)]

async function runNode(work) {
  const options = { dataDir: intact, name: 'n1', cluster: { n1: peer }, logger: silent, settings: SMALL_FILES }
  await using node = await startNode(options)
  await work(node.client({ timeoutMs: 60_000 }))
}
const putAll = (client, data) => Promise.all(Object.entries(data).map(([key, value]) => client.put(key, value)))

beforeAll(async () => {
  await runNode(async (client) => {
    for (const data of [{ ...dataOf(1), gone: 'deleted' }, OUTDATED]) await putAll(client, data)
    await client.delete('gone')
  })
  copy(intact, outdated)
  await runNode((client) => putAll(client, LATEST))
  // A start moves the last values to an SSTable.
  await runNode((client) => client.get('k0'))
  await compactLog(intact)
})
beforeEach(() => {
  for (const path of [source, restored]) remove(path)
  copy(intact, source)
})
afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})
afterAll(() => remove(root))

const filesIn = (directory) =>
  fs
    .readdirSync(directory, { recursive: true })
    .map((name) => join(directory, name))
    .filter((path) => fs.statSync(path).isFile())
    .sort()
const contentOf = (directory) => filesIn(directory).map((path) => [path, fs.readFileSync(path, 'latin1')])

function edit(path, change) {
  const bytes = fs.readFileSync(path)
  change(bytes)
  fs.writeFileSync(path, bytes)
}

function damageValue(nth, round, change = (bytes, at) => (bytes[at] ^= 1)) {
  const value = valueOf(nth, round)
  const table = filesIn(state).find((path) => path.endsWith('.ldb') && fs.readFileSync(path).includes(value))
  edit(table, (bytes) => change(bytes, bytes.indexOf(value)))
}

/** The scan of such a block fails an assertion in LevelDB. */
const zeroPage = (bytes, at) => bytes.fill(0, at, at + 2_048)

const damagePurgeList = () =>
  withDatabase(state, async (db) => {
    const [key] = await db.keys(purgeListsFrom({ revision: 0, sub: 0 })).all()
    await db.put(key, Buffer.alloc(20, 1))
  })

/** Zeroes one byte of the Bloom filters, so that point reads miss some pointer, but none of the metadata. */
async function hideKeyFromPointReads() {
  const name = 'BuiltinBloomFilter2'
  for (let nth = 0, hidden = []; hidden.length === 0 || !hidden.every((key) => key.startsWith('k')); nth++) {
    remove(state)
    copy(join(intact, 'groups/0/state/1'), state)
    for (const table of filesIn(state).filter((path) => /state.1.\d+\.ldb$/.test(path)))
      edit(table, (bytes) => {
        const offset = new ByteReader(bytes.subarray(bytes.lastIndexOf(name) + name.length)).varint()
        bytes[offset + nth] = 0
      })
    remove(restored)
    copy(state, restored)
    await withDatabase(restored, async (db) => {
      const rows = await db.iterator().all()
      const found = await db.getMany(rows.map(([key]) => key))
      hidden = rows.filter(([, value], at) => found[at]?.equals(value) !== true).map(([key]) => String(key))
    })
  }
}

const restore = (options) =>
  run(['restore', source, '--data-dir', restored, '--name=n1', '--copy', '--accept-loss'], options)

it.each([
  ['a flipped bit in a current value', () => damageValue(7, 3)],
  ['a zeroed page of current values', () => damageValue(7, 3, zeroPage)],
  ['a wrong key count', () => changeMeta(state, () => ({ liveKeys: 1 }))],
])('a directory with %s is rejected and left unchanged', async (_, damage) => {
  await Promise.resolve(damage())
  const before = contentOf(state)
  const message = expect.stringMatching(/n1's copy\/groups\/0\/state\/1 is damaged: .*backups\.md#restore\n$/)
  expect(await restore()).toMatchObject({ exitCode: 1, stderr: message })
  expect(fs.existsSync(restored)).toBe(false)
  expect(await recoverFrom(source)).toEqual({ output: message })
  expect(contentOf(state)).toEqual(before)
})

it.each([
  ['a flipped bit in a previous value', () => damageValue(7, 2)],
  ['a zeroed page of old values', () => damageValue(7, 1, zeroPage)],
  ['a damaged purge list', damagePurgeList],
  ['a damaged Bloom filter', hideKeyFromPointReads],
  ['no log', () => remove(join(source, 'groups/0/log'))],
])('the latest directory is chosen despite %s', async (_, damage) => {
  await Promise.resolve(damage())
  const { output, data } = await recoverFrom(outdated, source)
  expect(data).toEqual(LATEST)
  expect(output).not.toContain('cannot be used')
})

it('recover falls back to an earlier directory, and says that the rejected one has later entries', async () => {
  damageValue(7, 3, zeroPage)
  const { output, data } = await recoverFrom(source, outdated)
  expect(data).toEqual(OUTDATED)
  expect(output).toMatch(/has the latest usable state[^]*n1's copy has later entries, up to \d+ \(term 3\)/)
})

it.each([
  ['its log', true, () => remove(state)],
  ['its state', true, () => (damageValue(7, 3), remove(join(source, 'groups/0/log')))],
  ['nothing', false, () => remove(join(source, 'groups'))],
])('%s shows that a rejected directory is ahead', async (_, hasLaterEntries, damage) => {
  damage()
  const { stdout } = await run(['recover', source, outdated, '--json'])
  expect(JSON.parse(stdout)).toMatchObject({ best: outdated, damaged: [{ path: source, hasLaterEntries }] })
})

it('ignores entries of a former leader that an installed snapshot has superseded', async () => {
  remove(join(source, 'groups/0/log'))
  remove(join(source, 'groups/0/vote'))
  const [directory, votePath] = ['log', 'vote'].map((name) => join(source, 'groups/0', name))
  const options = { fileSystem: nodeFileSystem, keepFrom: 1, memoryBytesMax: 0, segmentBytes: 65_536 }
  const log = await openRaftLog({ ...options, directory, votePath, random: randomBytes, logger: silent })
  const entries = Array.from({ length: 500 }, (_, at) => ({
    term: 1,
    index: at + 1,
    kind: 'normal',
    data: Buffer.of(0),
  }))
  await log.append({ hardState: { term: 2, votedFor: undefined, commitIndex: 0 }, entries })
  await log.close()
  const confState = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  let installed
  await changeMeta(state, (meta) => (installed = meta))
  await changePointer(source, { pendingMarker: { index: installed.index, term: installed.term, confState } })
  expect(await recoverFrom(source, outdated)).toEqual({
    data: LATEST,
    output: expect.not.stringContaining('log damaged'),
  })
})

it('reports a log that ends before the state as damaged', async () => {
  for (const name of ['log', 'vote']) {
    remove(join(source, 'groups/0', name))
    copy(join(outdated, 'groups/0', name), join(source, 'groups/0', name))
  }
  expect(await restore()).toMatchObject({
    exitCode: undefined,
    stderr: expect.stringContaining('is damaged; the entries'),
  })
})

it('recover does not offer the empty state of a member that has no entries', async () => {
  for (const name of fs.readdirSync(join(source, 'groups/0'))) remove(join(source, 'groups/0', name))
  fs.mkdirSync(join(source, 'groups/0/log'))
  const initial = { configuration: bootstrapConfiguration([]), meta: initialMeta() }
  const options = { initial, clock: systemClock, logger: silent, recordDigest: recordHash, rowDigest: rowHash }
  await (await openStateStorage({ ...options, directory: join(source, 'groups/0') })).current.close()
  expect(await recoverFrom(source)).toEqual({ output: expect.stringContaining('has not received any data') })
})

it('does not write through a symbolic link in the original', async () => {
  const moved = join(source, 'moved')
  fs.renameSync(state, moved)
  fs.symlinkSync(moved, state)
  const before = contentOf(moved)
  expect((await restore()).exitCode).toBeUndefined()
  expect(contentOf(moved)).toEqual(before)
})

it('shows the progress of the verification on a terminal', async () => {
  let nowMs = performance.now()
  vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 2_000))
  expect((await restore({ isTTY: true })).stderr).toContain(`verified 0 of ${KEYS} keys`)
})

it.each([
  ['is missing', () => vi.stubEnv('TMPDIR', join(root, 'nowhere'))],
  [
    'is full',
    () => vi.spyOn(fs.promises, 'cp').mockRejectedValueOnce(Object.assign(new Error('full'), { code: 'ENOSPC' })),
  ],
])('recover does not blame a directory if the temporary one %s', async (_, prepare) => {
  prepare()
  const { exitCode, stdout, stderr } = await run(['recover', source, outdated])
  expect([exitCode, String(stdout), stderr]).toEqual([1, '', expect.stringContaining('Set TMPDIR')])
  expect(stderr.match(/Set TMPDIR/g)).toHaveLength(1)
})

async function expectNoAdvice(cause) {
  const { exitCode, stdout, stderr } = await run(['recover', source, outdated])
  expect([exitCode, String(stdout), stderr]).toEqual([1, '', expect.stringContaining(cause)])
  expect(stderr).toMatch(/n1's copy could not be examined.*omit this directory.*lose any acknowledged writes/)
  expect(stderr).not.toMatch(/is damaged|backup/)
}

it.each(['EACCES', 'EIO', 'ESTALE', undefined])(
  'recover recommends nothing after an error with the code %s',
  async (code) => {
    vi.spyOn(fs.promises, 'cp').mockRejectedValueOnce(Object.assign(new Error('the cause'), { code }))
    await expectNoAdvice('the cause')
  },
)

it.each(['identity', 'groups/0/pointer', 'groups/0/state', 'groups/0/log', 'groups/0/vote'])(
  'recover does not take an inaccessible %s for a missing one',
  async (name) => {
    // Unlike permissions, a loop of links also stops root.
    remove(join(source, name))
    fs.symlinkSync(join(source, name), join(source, name))
    await expectNoAdvice('ELOOP')
  },
)

it('recover does not settle for an older distrusted state if it cannot read the later one', async () => {
  remove(join(source, 'groups/0/pointer'))
  copy(join(outdated, 'groups/0/state/1'), join(source, 'groups/0/state/2'))
  vi.spyOn(fs.promises, 'cp').mockRejectedValueOnce(Object.assign(new Error('the cause'), { code: 'EACCES' }))
  await expectNoAdvice('lacks the permission')
})

/** Runs the code at the start of the next process that verifies a state. */
function inNextVerification(code) {
  const script = join(root, 'fault.cjs')
  fs.writeFileSync(script, `require('node:fs').writeFileSync(__filename, ''); ${code}`)
  vi.stubEnv('NODE_OPTIONS', `--max-old-space-size=32 --require ${script}`)
}

it.each([
  ['heap out of memory', 'for (const all = []; ; ) all.push(Array(1e5).fill(0))'],
  ['SIGKILL', 'process.kill(process.pid, "SIGKILL")'],
  ['exit code 7', 'process.exit(7)'],
  ['a bug', 'require("node:fs").promises.readdir = () => Promise.reject(new TypeError("a bug"))'],
])('recover recommends nothing if the verification ends with %s', async (cause, code) => {
  inNextVerification(code)
  await expectNoAdvice(cause)
})

it.each(['SIGABRT', 'SIGSEGV'])('a verification that crashes with %s counts as damage', async (signal) => {
  inNextVerification(`process.kill(process.pid, '${signal}')`)
  expect(await recoverFrom(source)).toEqual({ output: expect.stringContaining(`crashes LevelDB (${signal})`) })
})

it('a later term beats a longer log, and the first of two equal directories is chosen', () => {
  const ascending = [1, 2, 3].flatMap((term) => [1, 2, 3].map((index) => ({ term, index })))
  for (const [a, first] of ascending.entries())
    for (const [b, second] of ascending.entries()) {
      const directories = [{ last: first }, { last: second }]
      expect(mostUpToDate(directories)).toBe(directories[b > a ? 1 : 0])
    }
})

const usedBytes = (path) => fs.readFileSync(path).findLastIndex((byte) => byte !== 0) + 1

const DAMAGES = {
  flip: (path, at, prng) => edit(path, (bytes) => (bytes[at] ^= 1 << prng.below(8))),
  zero: (path, at) => edit(path, (bytes) => bytes.fill(0, at, Math.min(at + 512, bytes.length))),
  truncate: (path, at) => fs.truncateSync(path, at),
  remove,
}

it.each(rotating(seedsOr(6)))('random damage yields all data or none (SEED=%i)', async (seed) => {
  const prng = new Prng(`damaged directories ${seed}`)
  // Most of a log segment is unused, and so are LevelDB's reports.
  const files = filesIn(join(source, 'groups')).filter((path) => !/LOG(\.old)?$/.test(path) && usedBytes(path) > 0)
  const path = prng.pick(prng.chance(1, 2) ? files : files.filter((one) => one.endsWith('.ldb')))
  const kind = prng.pick(['flip', ...Object.keys(DAMAGES)])
  DAMAGES[kind](path, prng.below(usedBytes(path)), prng)
  const { output, data } = await recoverFrom(source)
  if (data === undefined) expect((await restore()).exitCode, `${kind} ${String(path)}: ${output}`).toBe(1)
  else expect(data, `${kind} ${String(path)}`).toEqual(LATEST)
})
