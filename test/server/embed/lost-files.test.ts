// An embedded node whose files are deleted, moved or replaced stops acknowledging writes, and its host keeps running.
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, test } from 'vitest'
import { startNode } from '../../../src/index.ts'

const folder = fs.mkdtempSync(join(tmpdir(), 'quorate-lost-files-'))
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }))

const remove = (name) => (dataDir) => fs.rmSync(join(dataDir, name), { recursive: true, maxRetries: 5 })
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
    ['LOCK', 'identity', 'incarnations', 'groups/0/pointer', 'groups/0/vote', firstSegment].map((name) => [
      `${name} is deleted`,
      remove(name),
    ]),
  ),
}

const CASES = [
  ...Object.entries(FAULTS).map(([name, fault]) => [name, fault, 'FILES_LOST']),
  ['the state is deleted', remove('groups/0/state'), 'STATE_CORRUPTION'],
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
