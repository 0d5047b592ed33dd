// A node keeps its lock whatever its own process does. A POSIX lock alone would end when the process closes any
// descriptor of the file.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readlinkSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { startNode } from '../../../src/index.ts'
import { withDirectoryLock } from '../../../src/restore/from-directory.ts'
import { flockDirectory } from '../../../src/platform/flock.ts'
import { openDataDirectory } from '../../../src/storage/data-directory.ts'
import { LockMonitor } from '../../../src/storage/lock-monitor.ts'
import { identity, silent as logger } from '../../storage/support.ts'
import { skipUnlessLinux } from '../../support/systems.ts'

const LIBRARY = new URL('../../../dist/bundle/index.js', import.meta.url).href

let root, dataDir
beforeEach((context) => {
  root = mkdtempSync(join(tmpdir(), 'quorate-second-'))
  dataDir = join(root, 'data')
  symlinkSync(dataDir, join(root, 'link'))
  skipUnlessLinux(context)
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

/** The source of a promise for the outcome of a start. */
const attempt = (path) => `import(${JSON.stringify(LIBRARY)})
  .then(({ startNode }) => startNode({ dataDir: ${JSON.stringify(path)} }))
  .then((node) => node.close().then(() => 'started'), (error) => error.code + ' ' + error.message)`

/** Spawns a process now. It attempts a start when the returned function is called. */
function otherProcess(prelude = '') {
  const source = `${prelude};process.stdin.resume().on('end', () => ${attempt(dataDir)}.then(console.log))`
  const child = spawn(process.execPath, ['--eval', source], { stdio: ['pipe', 'pipe', 'inherit'] })
  return async () => (child.stdin.end(), (await text(child.stdout)).trim())
}

const replaceKoffi = (source) => `const Module = require('node:module'), load = Module._load
  Module._load = (name, ...rest) => name === 'koffi' ? (() => { ${source} })() : load(name, ...rest)`
/** Like earlier releases, such a process sees only the lock file. */
const WITHOUT_FLOCK = {
  'koffi is missing': replaceKoffi("throw new Error('Cannot find module')"),
  'the file system has no flock': replaceKoffi('return { load: () => ({ func: () => () => -1 }), errno: () => 37 }'),
}

const SECOND_STARTS = {
  'this thread': (path) => openDataDirectory({ path, identity, logger }).catch((e) => `${e.code} ${e.message}`),
  async 'another thread'(path) {
    const source = `${attempt(path)}.then((outcome) => require('node:worker_threads').parentPort.postMessage(outcome))`
    const worker = new Worker(source, { eval: true })
    const [[outcome]] = await Promise.all([once(worker, 'message'), once(worker, 'exit')])
    return outcome
  },
}

test.for(Object.keys(SECOND_STARTS).flatMap((thread) => ['data', 'link'].map((name) => [thread, name])))(
  'a start in %s on the path %s is rejected, and the directory stays locked',
  async ([thread, name]) => {
    await using node = await startNode({ dataDir, logger })
    expect
      .soft(await SECOND_STARTS[thread](join(root, name)))
      .toMatch(/^LOCKED .* is in use by (this process|another process or thread)/)
    expect(await otherProcess(WITHOUT_FLOCK['koffi is missing'])()).toContain(
      `LOCKED ${dataDir} is in use by another process`,
    )
    expect((await node.client().put('a', '1')).revision).toBeGreaterThan(0)
  },
)

test('of several overlapping starts, one succeeds and keeps the lock', async () => {
  mkdirSync(dataDir)
  const starts = ['data', 'link', 'data'].map((name) => openDataDirectory({ path: join(root, name), identity, logger }))
  const outcomes = await Promise.allSettled(starts)
  for (const { value } of outcomes) onTestFinished(() => value?.close())
  const errors = outcomes.flatMap(({ reason }) => reason?.message ?? [])
  expect(errors).toEqual([expect.stringContaining('by this process'), expect.stringContaining('by this process')])
  expect(await otherProcess()()).toContain(`LOCKED ${dataDir} is in use by another process`)
})

test.for([
  ['copied', (lock) => cpSync(lock, join(root, 'copy'))],
  ['deleted', rmSync],
])('the directory stays locked after its process has %s the lock file, and while it locks again', async ([, lose]) => {
  const directory = await openDataDirectory({ path: dataDir, identity, logger })
  onTestFinished(() => directory.close())
  lose(join(dataDir, 'LOCK'))
  expect(await otherProcess()()).toMatch(/^LOCKED /)
  await expect(withDirectoryLock(dataDir, async () => {})).rejects.toMatchObject({ code: 'LOCKED' })
  const locking = directory.lockAgain().then(() => true)
  do expect(flockDirectory(dataDir, 'shared')).toBe('this-thread')
  while (!(await Promise.race([locking, nextTurn(false)])))
  expect(await otherProcess(WITHOUT_FLOCK['koffi is missing'])()).toMatch(/^LOCKED /)
})

test('a deleted lock file is recreated once, and not after the node has stopped', async () => {
  const directory = await openDataDirectory({ path: dataDir, identity, logger })
  onTestFinished(() => directory.close())
  const lockAgain = vi.fn(directory.lockAgain)
  const monitor = await LockMonitor.open(join(dataDir, 'LOCK'), lockAgain, logger)
  rmSync(join(dataDir, 'LOCK'))
  await monitor.retakeIfLost(AbortSignal.abort())
  for (const isLost of [true, false]) {
    expect(await monitor.isLost()).toBe(isLost)
    expect(await monitor.retakeIfLost(new AbortController().signal)).toBeUndefined()
  }
  expect(lockAgain).toHaveBeenCalledOnce()
})

test('an inspection locks a directory that has no lock file', async () => {
  expect(await withDirectoryLock(root, async () => flockDirectory(root, 'exclusive'))).toBe('this-thread')
})

test.for(Object.keys(WITHOUT_FLOCK))('a node starts if %s', async (cause) => {
  mkdirSync(dataDir)
  const flock = flockDirectory(dataDir, 'exclusive')
  onTestFinished(() => flock.release())
  expect(await otherProcess(WITHOUT_FLOCK[cause])()).toBe('started')
})

test('a child does not inherit the flock, which would outlive a crash of its parent', async () => {
  await using _node = await startNode({ dataDir, logger })
  const child = spawn(process.execPath, ['--eval', 'process.stdin.pipe(process.stdout)'])
  onTestFinished(() => void child.kill())
  child.stdin.write('started')
  await once(child.stdout, 'data')
  const descriptors = `/proc/${child.pid}/fd`
  expect(readdirSync(descriptors).map((fd) => readlinkSync(join(descriptors, fd)))).not.toContain(dataDir)
})

test('a child that has inherited the lock file starts after its parent has closed the node', async () => {
  const node = await startNode({ dataDir, logger })
  const start = otherProcess()
  await node.close()
  expect(await start()).toBe('started')
})
