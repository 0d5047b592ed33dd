// The file monitor on a real log and real databases: it reports every loss, and nothing that the node does itself.
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { FileMonitor } from '../../src/storage/file-monitor.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { LEVELDB_DEFAULTS } from '../../src/storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../../src/storage/state-db/disk/leveldb-store.ts'
import { ManifestReader, readVersion } from '../../src/storage/state-db/disk/leveldb-manifest.ts'
import { openRaftLog } from '../../src/storage/wal/open-raft-log.ts'
import { systemClock } from '../../src/system-clock.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { skipOnWindows } from '../support/systems.ts'
import { silent, temporaryDirectory } from './support.ts'

const OPEN_FILES_STAY = 'Windows may keep an open file from being deleted or replaced'

let temporary, monitor, warn

beforeEach(() => {
  temporary = temporaryDirectory()
  warn = vi.fn()
  // Polls without a pause, so that the checks overlap all other work.
  const timers = { now: () => 1_000 * systemClock.now(), after: (_, callback) => systemClock.after(0, callback) }
  monitor = new FileMonitor(temporary.path, timers, { ...silent, warn })
})
afterEach(() => monitor.stop())

async function openState() {
  const options = { ...LEVELDB_DEFAULTS, mainBufferSize: 64 * 1024, onOpen: (path) => monitor.addDatabase(path) }
  const store = new LevelDbStore(`${temporary.path}/state`, nodeFileSystem, options)
  const engine = await store.open(1, 'new')
  onTestFinished(async () => {
    await engine.close()
    temporary.remove()
  })
  return { store, engine, where: store.describe(1) }
}

/** Fills a memtable. The long keys make the manifest grow quickly. */
async function writeSome(engine) {
  const batch = engine.batch()
  for (let nth = 0; nth < 100; nth++) batch.put(Buffer.from(`k${randomBytes(200).toString('hex')}`), randomBytes(400))
  await batch.write()
}

it('reports nothing while segments are recycled, SSTables are compacted and databases come and go', async () => {
  const { store, engine } = await openState()
  const log = await openRaftLog({
    fileSystem: monitor.fileSystem,
    directory: `${temporary.path}/log`,
    votePath: `${temporary.path}/vote`,
    keepFrom: 1,
    memoryBytesMax: 0,
    segmentBytes: 8_192,
    random: randomBytes,
    logger: silent,
  })
  const losses = []
  monitor.start((loss) => losses.push(loss))
  const confState = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  for (let index = 1; index <= 40; index++) {
    // Every other entry is too large for a segment, so its file is removed instead of reused.
    const entries = [{ term: 1, index, kind: 'normal', data: randomBytes(index % 2 ? 5_000 : 10_000) }]
    const hardState = { term: 1, votedFor: undefined, commitIndex: index }
    await log.append({ hardState, entries, snapshot: undefined })
    log.compactTo({ term: 1, index, confState })
    await writeSome(engine)
    if (index % 10 !== 0) continue
    await (await store.open(2, 'new')).close()
    await store.remove(2)
  }
  await log.close()
  expect([losses, warn.mock.calls]).toEqual([[], []])
})

const deleteAll = (pattern) => (where) => {
  for (const name of fs.readdirSync(where)) if (pattern.test(name)) fs.rmSync(`${where}/${name}`)
}

it.for([
  ['its SSTables', deleteAll(/\.ldb$/), /\d+\.ldb is missing/],
  ['its log', deleteAll(/\.log$/), /its log file is missing/],
  ['its manifest', deleteAll(/^MANIFEST/), /MANIFEST-\d+ is missing/],
  ['LOCK', deleteAll(/^LOCK$/), /LOCK is missing/],
  ['CURRENT', deleteAll(/^CURRENT$/), /CURRENT is missing/],
  [
    'its records',
    (where) => fs.rmSync(`${where}/records`, { recursive: true }),
    /records.* is missing/,
    'STATE_CORRUPTION',
  ],
  [
    'its place to a copy',
    (where) => {
      fs.cpSync(where, `${where}.copy`, { recursive: true })
      fs.renameSync(where, `${where}.old`)
      fs.renameSync(`${where}.copy`, where)
    },
    /was replaced/,
    'STATE_CORRUPTION',
  ],
])('reports a state that has lost %s', async ([, lose, message, code = 'START_AGAIN'], context) => {
  skipOnWindows(context, OPEN_FILES_STAY)
  const { engine, where } = await openState()
  for (let nth = 0; nth < 2; nth++) await writeSome(engine)
  await vi.waitUntil(async () => (await readVersion(where)).tables.size > 0, 60_000)
  await vi.waitUntil(() => fs.readdirSync(where).filter((name) => name.endsWith('.log')).length === 1, 60_000)
  lose(where)
  let loss
  monitor.start((error) => (loss = error))
  await expect.poll(() => loss).toMatchObject({ code, message: expect.stringMatching(message) })
})

it.for([
  ['deleted', (path) => fs.rmSync(path), 'was deleted or moved'],
  ['replaced', (path) => fs.renameSync(`${path}.copy`, path), 'was replaced'],
  ['truncated', (path) => fs.truncateSync(path), 'was truncated'],
] as const)('names an open file that was %s as the cause of a failure', async ([how, change, message], context) => {
  if (how !== 'truncated') skipOnWindows(context, OPEN_FILES_STAY)
  onTestFinished(() => temporary.remove())
  const path = join(temporary.path, 'file')
  for (const name of [path, `${path}.copy`]) fs.writeFileSync(name, 'content')
  // Without a clock that runs, a slow check cannot time out.
  const patient = new FileMonitor(temporary.path, new VirtualClock(), silent)
  const handle = await patient.fileSystem.open(path, { mode: 'update', isDurable: false })
  const failure = new Error('a write failed')
  expect(await patient.explain(failure)).toBe(failure)
  change(path)
  expect((await patient.explain(failure)).message).toContain(`${path} ${message}`)
  await handle.close()
  expect(await patient.explain(failure)).toBe(failure)
})

it('fails a write to a file that was deleted half a second earlier, without a poll', async (context) => {
  skipOnWindows(context, OPEN_FILES_STAY)
  onTestFinished(() => temporary.remove())
  const path = join(temporary.path, 'file')
  fs.writeFileSync(path, 'content')
  let nowMs = 0
  const { fileSystem } = new FileMonitor(temporary.path, { now: () => nowMs }, silent)
  const handle = await fileSystem.open(path, { mode: 'update', isDurable: true })
  await handle.write(Buffer.from('a'), 0)
  fs.rmSync(path)
  nowMs += 500
  for (const position of [1, 2])
    await expect(handle.write(Buffer.from('b'), position)).rejects.toMatchObject({ code: 'FILES_LOST' })
  await handle.close()
})

it('only logs a check that fails for another reason', async (context) => {
  skipOnWindows(context, 'a symbolic link needs a privilege')
  onTestFinished(() => temporary.remove())
  fs.symlinkSync('loop', `${temporary.path}/loop`)
  monitor.addRequiredFile(`${temporary.path}/loop`)
  const losses = []
  monitor.start((loss) => losses.push(loss))
  await vi.waitUntil(() => warn.mock.calls.length > 1, 60_000)
  expect(losses).toEqual([])
})

it('reads a growing manifest correctly, wherever a read ends', async () => {
  const { engine, where } = await openState()
  while ((await readVersion(where)).size < 40_000) await writeSome(engine)
  const { manifest, size, tables } = await readVersion(where)
  const edits = fs.readFileSync(`${where}/${manifest}`).subarray(0, size)
  const growing = `${temporary.path}/growing`
  const reader = new ManifestReader(growing)
  for (let at = 0; at < edits.length; at += 997) {
    fs.appendFileSync(growing, edits.subarray(at, at + 997))
    await reader.readTables()
  }
  expect(await reader.readTables()).toEqual(tables)
})
