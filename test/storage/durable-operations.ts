// Operations that must be durable when they return, and the check of that. `durability.slow.test.ts` runs them
// in a recorded process, each in its own directory.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { Level } from 'level'
import { DirectoryBackend } from '../../src/backup/schedule/directory-backend.ts'
import { deliverToken } from '../../src/cli/auth/token-output.ts'
import { replaceFile } from '../../src/cli/shared/files.ts'
import { crc32 } from '../../src/lib/checksum.ts'
import { LineWriter } from '../../src/mapreduce/line-writer.ts'
import { Replay } from '../../src/restore/replay.ts'
import { StagingDirectory } from '../../src/restore/staging-directory.ts'
import { openAmnesiaFlag } from '../../src/storage/amnesia-flag.ts'
import { openDataDirectory } from '../../src/storage/data-directory.ts'
import { eraseRetired } from '../../src/storage/erase-retired.ts'
import { FileMonitor } from '../../src/storage/file-monitor.ts'
import { createFilled } from '../../src/storage/file-system.ts'
import { makeDurableDirectories } from '../../src/storage/make-directories.ts'
import { nodeFileSystem as fileSystem } from '../../src/storage/node-file-system.ts'
import { retireContent } from '../../src/storage/retirement.ts'
import { readSmallFile, replaceSmallFile } from '../../src/storage/small-file.ts'
import { LEVELDB_DEFAULTS } from '../../src/storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../../src/storage/state-db/disk/leveldb-store.ts'
import { PointerFile } from '../../src/storage/state-db/disk/pointer-file.ts'
import { recordKey } from '../../src/storage/state-db/format/keys.ts'
import { openStateStorage } from '../../src/storage/state-db/index.ts'
import { openRaftLog } from '../../src/storage/wal/open-raft-log.ts'
import { VoteFile } from '../../src/storage/wal/vote-file.ts'
import { setAside } from '../../src/stores/store-directory.ts'
import { systemClock } from '../../src/system-clock.ts'
import type { PowerFailures } from '../support/power-failures.ts'
import {
  CONFIGURATION,
  INITIAL_META,
  memoryFixture,
  recordDigest,
  rowDigest,
  transfer,
  Writer,
} from './state-db/support.ts'

const logger = { debug() {}, info() {}, warn() {}, error() {} }
const POINTER = { state: 1, pendingMarker: undefined, receivedIndex: 0 }
const storeIn = (at) => new LevelDbStore(join(at, 'state'), fileSystem, LEVELDB_DEFAULTS)

async function withState(at, mode, work) {
  const engine = await storeIn(at).open(1, mode)
  await work(engine)
  await engine.close()
}

async function write(engine, revision) {
  const batch = engine.batch()
  for (const key of [Buffer.from(`k${revision}`), recordKey({ revision, sub: 0 })]) batch.put(key, Buffer.from('value'))
  await batch.write()
}

const newState = (at) => withState(at, 'new', (engine) => write(engine, 1))
const withPartitions = (at) =>
  withState(at, 'new', async (engine) => {
    for (const from of [10, 20]) await engine.beginPartition(from, true)
  })

const files =
  (...names) =>
  (at) => {
    for (const name of names) {
      fs.mkdirSync(join(at, name, '..'), { recursive: true })
      fs.writeFileSync(join(at, name), name)
    }
  }

/** Leaves a name that is not durable, as a process that has crashed may. */
const renamed = (read) => (at) => {
  fs.renameSync(join(at, 'before/pointer'), join(at, 'pointer'))
  fs.rmdirSync(join(at, 'before'))
  return read(at)
}
const before = (create) => (at) => (fs.mkdirSync(join(at, 'before')), create(join(at, 'before')))

const openLog = (at) =>
  openRaftLog({
    fileSystem,
    directory: join(at, 'log'),
    // In the same directory, a sync for the vote would also cover the log.
    votePath: join(at, 'votes/vote'),
    keepFrom: 1,
    memoryBytesMax: 0,
    segmentBytes: 8_192,
    random: randomBytes,
    logger,
  })

async function appendTo(at, term) {
  const log = await openLog(at)
  const entries = [{ term, index: term, kind: 'normal', data: Buffer.from('entry') }]
  await log.append({ hardState: { term, votedFor: undefined, commitIndex: 0 }, entries })
  await log.close()
}

async function withStates(directory, work = async (_states) => {}) {
  const initial = { configuration: CONFIGURATION, meta: INITIAL_META }
  const states = await openStateStorage({ directory, initial, recordDigest, rowDigest, clock: systemClock, logger })
  await work(states)
  await states.current.close()
}

async function withTornState(at) {
  await withStates(at)
  const manifest = fs.readFileSync(join(at, 'state/1/CURRENT'), 'utf8').trim()
  fs.appendFileSync(join(at, 'state/1', manifest), Buffer.concat([Buffer.of(1, 2, 3, 4, 20, 0, 1), Buffer.alloc(20)]))
}

async function install(states) {
  const { current } = await (await memoryFixture()).open()
  await new Writer(current).entry([['key', Buffer.from('value')]])
  await current.drain()
  await states.install(await transfer(current, states))
  await states.finishInstall()
  await current.close()
}

async function restore(dataDir) {
  const staging = await StagingDirectory.open({ dataDir, name: 'n1', peer: '127.0.0.1:1', clock: systemClock, logger })
  files('copied/file')(staging.groupPath)
  const states = await staging.openStates()
  await staging.finish(states, new Replay(states.current, systemClock))
}

/** These make a new state the current one. */
export const SWITCHES = {
  'the first opening': { run: withStates },
  'opening a torn state': { prepare: withTornState, run: withStates },
  'installing a snapshot': { prepare: withStates, run: (at) => withStates(at, install) },
  'rewriting a state': { prepare: withStates, run: (at) => withStates(at, (states) => states.rewrite()) },
}

/** The result of `prepare` is made durable. With `isNameLeft`, the operation syncs only the content of its file. */
export const OPERATIONS = {
  ...SWITCHES,
  'publishing a restore': { run: restore },
  'creating a state': { run: (at) => newState(at).then(() => storeIn(at).sync(1)) },
  'writing a batch': { prepare: newState, run: (at) => withState(at, 'existing', (engine) => write(engine, 2)) },
  'beginning a partition': {
    prepare: newState,
    run: (at) => withState(at, 'existing', (engine) => engine.beginPartition(10, true).then(() => write(engine, 10))),
  },
  'dropping a partition': {
    prepare: withPartitions,
    run: (at) => withState(at, 'existing', (engine) => engine.dropPartitionsBelow(20)),
  },
  'repairing a state': {
    prepare: newState,
    run: (at) =>
      storeIn(at)
        .copy(1, 2, 'repairing')
        .then(() => storeIn(at).sync(2)),
  },
  'setting a state aside': { prepare: files('state/1/file'), run: (at) => storeIn(at).setAside(1) },
  'removing a state': { prepare: files('state/1/file'), run: (at) => storeIn(at).remove(1) },
  'removing a distrusted state': { prepare: files('state-distrusted/file'), run: (at) => storeIn(at).removeSetAside() },
  'writing the pointer file': { run: (at) => new PointerFile(fileSystem, at).write(POINTER) },
  'reading the pointer file': {
    prepare: before((at) => new PointerFile(fileSystem, at).write(POINTER)),
    run: renamed((at) => new PointerFile(fileSystem, at).read()),
  },
  'writing a small file': { run: (at) => replaceSmallFile(fileSystem, join(at, 'file'), {}) },
  'reading a small file': {
    prepare: before((at) => replaceSmallFile(fileSystem, join(at, 'pointer'), {})),
    run: renamed((at) => readSmallFile(fileSystem, join(at, 'pointer'))),
  },
  'clearing the amnesia flag': {
    prepare: (at) => replaceSmallFile(fileSystem, join(at, 'amnesia'), {}),
    run: async (at) => (await openAmnesiaFlag(fileSystem, join(at, 'amnesia'))).clear(),
  },
  'creating the vote file': { run: async (at) => (await VoteFile.open(fileSystem, join(at, 'vote'))).close() },
  'creating a log': { prepare: files('votes/file'), run: (at) => appendTo(at, 1) },
  'continuing a log': { prepare: (at) => (files('votes/file')(at), appendTo(at, 1)), run: (at) => appendTo(at, 2) },
  'filling a file with zeros': { isNameLeft: true, run: (at) => createFilled(fileSystem, join(at, 'file'), 512) },
  'syncing a monitored file': {
    prepare: files('file'),
    run: async (at) => {
      const monitored = new FileMonitor(at, systemClock, logger).fileSystem
      const handle = await monitored.open(join(at, 'file'), { mode: 'update', isDurable: false })
      await handle.write(Buffer.from('new'), 0)
      await handle.sync()
      await handle.close()
    },
  },
  'creating a data directory': {
    run: async (path) =>
      (await openDataDirectory({ path, identity: { members: [] }, ballastBytes: 0, logger })).close(),
  },
  'creating directories': { run: (at) => makeDurableDirectories(join(at, 'new/deep'), 0o700) },
  'retiring a directory': { prepare: files('identity', 'groups/file'), run: (at) => retireContent(fileSystem, at) },
  'erasing retired data': {
    prepare: files('retired-1/file'),
    run: (path) => eraseRetired({ path, identity: {} }, 1, 0, logger),
  },
  "setting a store's node aside": {
    prepare: files('stores/id/node/file', 'stores/id/store.json'),
    run: (at) => setAside(at, 'id'),
  },
  'writing a scheduled backup': { run: (at) => new DirectoryBackend(at).put('cluster/log/1', Buffer.from('object')) },
  'replacing a file': { prepare: files('file'), run: (at) => replaceFile(join(at, 'file'), {}, (add) => add('new')) },
  'saving a token': {
    isNameLeft: true,
    run: (at) => deliverToken({}, { output: join(at, 'token') }, async () => ({ token: 'secret' })),
  },
  'writing the result of a reduce task': {
    isNameLeft: true,
    run: async (at) => {
      const writer = new LineWriter(join(at, 'part'))
      await writer.addAll('key', 1)
      writer.finish()
      writer.close()
    },
  },
}

const namesIn = (directory) => fs.readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()

/** Runs every operation, and then moves its directory out of the recording, which keeps the journal small. */
export async function runOperations(root: string): Promise<void> {
  for (const [name, { prepare, run }] of Object.entries(OPERATIONS)) {
    const at = join(root, name)
    fs.mkdirSync(at)
    await prepare?.(at)
    for (const path of ['..', '.', ...namesIn(at)]) {
      const file = fs.openSync(join(at, path))
      fs.fsyncSync(file)
      fs.closeSync(file)
    }
    await run(at)
    fs.renameSync(at, join(root, '..', name))
  }
}

/** LevelDB does not sync every change of its files, so databases are compared by their rows. */
const IGNORED = /(^|\/)(CURRENT|LOCK|LOG(\.old)?|MANIFEST-\d+|\d{6}\.(log|ldb|dbtmp))$|(\.old|^restoring)(\/|$)/

async function contentOf(directory) {
  const names = namesIn(directory)
  const isFile = (name) => fs.statSync(join(directory, name)).isFile()
  const content = names
    .filter((name) => !IGNORED.test(name))
    .map((name) => [name, isFile(name) && crc32(fs.readFileSync(join(directory, name)))])
  for (const name of names.filter((one) => one.endsWith('/CURRENT') && !IGNORED.test(join(one, '..')))) {
    const database = new Level(join(directory, name, '..'), { keyEncoding: 'hex', createIfMissing: false })
    content.push([name, await database.iterator().all()])
    await database.close()
  }
  return content
}

/** Throws if a power failure directly after the operation would have changed its result. */
export async function checkDurable(failures: PowerFailures, steps: PowerFailures['steps'], name: string) {
  const [withAllNames, withSyncedNames] = steps.findLast(([image]) => image.some(([path]) => path === name))
  const image = OPERATIONS[name].isNameLeft ? withAllNames : withSyncedNames
  const [actual, survived] = [name, `${name} after the failure`].map((one) => join(failures.root, '..', one))
  failures.write(
    image.filter(([path]) => path.split('/')[0] === name),
    survived,
  )
  assert.deepEqual(await contentOf(join(survived, name)), await contentOf(actual))
}

/** Throws if a power failure at any step would have left a pointer file that names an incomplete state. */
export function checkPointer(failures: PowerFailures, steps: PowerFailures['steps'], name: string): void {
  const images = steps.flat().filter((image) => image.some(([path]) => path === `${name}/pointer`))
  assert.notEqual(images.length, 0)
  for (const image of images) {
    const { state } = JSON.parse(String(failures.read(image, `${name}/pointer`)).split('\n')[0])
    for (const database of [`${name}/state/${state}`, `${name}/state/${state}/records/0-0`]) {
      const manifest = String(failures.read(image, `${database}/CURRENT`)).trim()
      assert.ok(failures.read(image, `${database}/${manifest}`)?.length, `${database} has no manifest`)
    }
  }
}
