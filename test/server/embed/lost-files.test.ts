// An embedded node whose files are deleted, moved or replaced stops acknowledging writes, and its host keeps running.
// If no data is lost, the node continues.
import { spawn } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, test } from 'vitest'
import { startNode } from '../../../src/index.ts'

const folder = fs.mkdtempSync(join(tmpdir(), 'quorate-lost-files-'))
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }))

/** While the node changes its files, rmSync can return without an error before it has removed them all. */
const remove = (name) => (dataDir) => {
  do fs.rmSync(join(dataDir, name), { recursive: true, maxRetries: 5 })
  while (fs.existsSync(join(dataDir, name)))
}
const firstSegment = 'groups/0/log/0000000000000001.log'

const FAULTS = {
  'the directory is deleted': remove('.'),
  'the directory is renamed': (dataDir) => fs.renameSync(dataDir, `${dataDir}.old`),
  'its parent is renamed': (dataDir) => fs.renameSync(join(dataDir, '..'), `${join(dataDir, '..')}.old`),
  'the directory is replaced by a copy': (dataDir) => {
    fs.renameSync(dataDir, `${dataDir}.old`)
    fs.cpSync(`${dataDir}.old`, dataDir, { recursive: true })
  },
  'a segment is truncated': (dataDir) => fs.truncateSync(join(dataDir, firstSegment)),
  ...Object.fromEntries(
    ['identity', 'incarnations', 'groups/0/pointer', 'groups/0/vote', firstSegment].map((name) => [
      `${name} is deleted`,
      remove(name),
    ]),
  ),
}

const CASES = [
  ...Object.entries(FAULTS).map(([name, fault]) => [name, fault, 'FILES_LOST']),
  ['the state is deleted', remove('groups/0/state'), 'STATE_CORRUPTION'],
  [
    'the lock and the state are deleted',
    (dataDir) => ['LOCK', 'groups/0/state'].forEach((name) => remove(name)(dataDir)),
    'FILES_LOST',
  ],
]

test.concurrent.for(CASES)('the node stops if %s', async ([, fault, code], { expect }) => {
  const errors = []
  const logger = { debug() {}, info() {}, warn() {}, error: (_, message) => errors.push(message) }
  const dataDir = join(fs.mkdtempSync(join(folder, 'case-')), 'data')
  const settings = { 'ballast-size': '0' }
  await using node = await startNode({ dataDir, logger, listen: '127.0.0.1:0', settings })
  const url = `http://127.0.0.1:${node.httpAddress.port}`
  const send = (path, options) => fetch(url + path, { ...options, headers: { connection: 'close' } })
  await node.client({ timeoutMs: 60_000 }).put('k', 'v')
  fault(dataDir)
  const failure = await node.failed
  expect(failure).toMatchObject({ code, message: expect.stringContaining(dataDir) })
  expect(errors).toContain(`n1 had to stop: ${failure.message}`)
  expect((await send('/readyz')).status).toBe(503)
  expect((await send('/v1/kv/k?timeout=200ms', { method: 'PUT', body: 'lost' })).ok).toBe(false)
})

async function startLogged(dataDir) {
  const warnings = []
  const logger = { debug() {}, info() {}, error() {}, warn: (_, message) => warnings.push(message) }
  const node = await startNode({ dataDir, logger, listen: '127.0.0.1:0', settings: { 'ballast-size': '0' } })
  await node.client({ timeoutMs: 60_000 }).put('k', 'v')
  return Object.assign(node, { warnings })
}

test.concurrent('the node reopens its state on the same port, without the link that led to it', async ({ expect }) => {
  const dataDir = fs.mkdtempSync(join(folder, 'case-'))
  fs.symlinkSync(dataDir, `${dataDir}.link`)
  await using node = await startLogged(`${dataDir}.link`)
  const url = `http://127.0.0.1:${node.httpAddress.port}/v1/kv/k`
  fs.unlinkSync(`${dataDir}.link`)
  remove('groups/0/state/1/LOCK')(dataDir)
  await expect.poll(() => fs.existsSync(join(dataDir, 'groups/0/state/1/LOCK'))).toBe(true)
  await expect.poll(async () => (await fetch(url, { headers: { connection: 'close' } })).text()).toBe('v')
  expect(node.warnings).toContain('restarting the node')
})

test.concurrent('the node stops if another process has taken its lost lock', async ({ expect, onTestFinished }) => {
  const dataDir = fs.mkdtempSync(join(folder, 'case-'))
  await using node = await startLogged(dataDir)
  // The new file is locked before it appears, so the node cannot win a race for it.
  const script = `const [, to] = process.argv
    globalThis.db = new (require('level').Level)(to + '.other')
    db.open().then(() => fs.renameSync(to + '.other/LOCK', to + '/LOCK'))
    process.stdin.resume()`
  const other = spawn(process.execPath, ['-e', script, dataDir])
  onTestFinished(() => void other.kill())
  expect(await node.failed).toMatchObject({ code: 'LOCKED' })
})
