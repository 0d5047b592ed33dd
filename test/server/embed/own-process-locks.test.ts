// A node keeps its lock after a second start in its process, and takes it again after a copy. A POSIX lock belongs to
// the whole process, which loses it by closing any descriptor of the file.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Worker } from 'node:worker_threads'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { startNode } from '../../../src/index.ts'
import { lockedDescriptorOf } from '../../../src/platform/own-locks.ts'
import { openDataDirectory } from '../../../src/storage/data-directory.ts'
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
function otherProcess() {
  const source = `process.stdin.resume().on('end', () => ${attempt(dataDir)}.then(console.log))`
  const child = spawn(process.execPath, ['--eval', source], { stdio: ['pipe', 'pipe', 'inherit'] })
  return async () => (child.stdin.end(), (await text(child.stdout)).trim())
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
    expect.soft(await SECOND_STARTS[thread](join(root, name))).toMatch(/^LOCKED .* is in use by this process/)
    expect(await otherProcess()()).toContain(`LOCKED ${dataDir} is in use by another process`)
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

test('a node takes its lock again each time that its process has copied the lock file', async () => {
  const warnings = []
  const warn = (_, message) => void (message.includes('was unlocked') && warnings.push(message))
  await using node = await startNode({ dataDir, logger: { ...logger, warn } })
  const lock = join(dataDir, 'LOCK')
  const isLocked = () => lockedDescriptorOf(statSync(lock, { bigint: true })) !== undefined
  for (const copies of [1, 2]) {
    cpSync(lock, join(root, `copy-${copies}`))
    expect(isLocked()).toBe(false)
    await expect.poll(isLocked).toBe(true)
    expect(await otherProcess()()).toContain(`LOCKED ${dataDir} is in use by another process`)
    expect(warnings).toHaveLength(copies)
  }
  expect((await node.client().put('a', '1')).revision).toBeGreaterThan(0)
})

test('a child that has inherited the lock file starts after its parent has closed the node', async () => {
  const node = await startNode({ dataDir, logger })
  const start = otherProcess()
  await node.close()
  expect(await start()).toBe('started')
})
