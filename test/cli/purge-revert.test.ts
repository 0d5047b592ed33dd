// Warnings and hints of `quorate purge` and `quorate revert`, against a real node.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../src/client/client.ts'
import { ClientError } from '../../src/client/index.ts'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import { StateDb } from '../../src/storage/state-db/state-db.ts'
import { run } from './data-harness.ts'

let directory, node
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-purge-revert-'))
  const flags = {
    name: 'n1',
    'data-dir': join(directory, 'data'),
    listen: '127.0.0.1:0',
    'peer-listen': '127.0.0.1:0',
    'initial-cluster': 'n1=127.0.0.1:7701',
    'ballast-size': '0',
  }
  node = await startNode(loadConfig({ flags, env: {} }).config, pino({ level: 'silent' }))
})
afterAll(async () => {
  await node?.close()
  rmSync(directory, { recursive: true, force: true })
})

async function quorate(...args) {
  const result = await run([...args, '--endpoints', `http://127.0.0.1:${node.httpAddress.port}`, '--timeout', '60s'])
  return { ...result, stdout: result.stdout.toString() }
}
const json = async (...args) => JSON.parse((await quorate(...args, '--json')).stdout)

test('purge shows that it is working while a member rewrites its files', async () => {
  const shown = Promise.withResolvers()
  const rewrite = vi.spyOn(StateDb.prototype, 'rewrite').mockImplementation(async function (...args) {
    await shown.promise
    rewrite.mockRestore()
    return this.rewrite(...args)
  })
  await quorate('put', 'slow', 'x')
  const args = ['purge', 'slow', '--endpoints', `http://127.0.0.1:${node.httpAddress.port}`, '--timeout', '60s']
  expect(await run(args, { isTTY: true, onStderr: () => shown.resolve() })).toMatchObject({
    exitCode: 0,
    stderr: expect.stringContaining('waiting for the members to rewrite their files (1 s)'),
  })
})

test('purge accepts a deleted key, even again', async () => {
  await quorate('put', 'p/secret', 'x')
  await quorate('del', 'p/secret')
  for (const _ of ['first', 'second'])
    expect((await quorate('purge', 'p/secret')).stdout).toMatch(/^the earlier values of the key can no longer be read/)
})

test('purge says whether a current value stays', async () => {
  const { revision } = await json('put', 'p/kept', 'x')
  expect((await quorate('purge', 'p/kept')).stdout).toContain(`the current value (revision ${revision}) stays`)
  await quorate('del', 'p/kept')
  expect(await json('purge', 'p/kept')).toMatchObject({ currentRevision: null })
})

test('revert rejects the entries of --except that are outside its keys', async () => {
  for (const key of ['cache/a', 'e/sub', 'e/sub/cache/a']) await quorate('put', key, '1')
  const { revision } = await json('put', 'e/sub/a', '1')
  const rejectedBy = async (target) => {
    const rejected = []
    for (const entry of ['cache/', 'e/', 'e/sub', 'e/sub/a', 'e/sub/cache/']) {
      const { exitCode } = await quorate('revert', target, '--to', `r${revision}`, '--dry-run', '--except', entry)
      if (exitCode !== 0) rejected.push(entry)
    }
    return rejected
  }
  expect(await rejectedBy('e/sub/')).toEqual(['cache/', 'e/sub'])
  expect(await rejectedBy('e/sub/a')).toEqual(['cache/', 'e/sub', 'e/sub/cache/'])
})

test('a revert that needs a purged value suggests --except', async () => {
  const { revision } = await json('put', 'r/secret', 'old')
  await quorate('put', 'r/secret', 'new')
  expect(await json('purge', 'r/secret')).toMatchObject({ complete: true })
  const { exitCode, stderr } = await quorate('revert', 'r/', '--to', `r${revision}`, '--yes')
  expect(exitCode).toBe(1)
  expect(stderr).toMatch(/\nhint: choose a later --to, or exclude .* with --except\n$/)
})

test('revert warns if it falls back to batches after a timeout', async () => {
  const { revision } = await json('put', 't/a', 'old')
  await quorate('put', 't/a', 'new')
  const args = ['revert', 't/', '--to', `r${revision}`]
  expect((await quorate(...args, '--dry-run')).stderr).not.toContain('atomic')
  const timeout = new ClientError('TIMEOUT', 'too slow', { outcome: 'not-applied', retryable: true })
  const spy = vi.spyOn(Client.prototype, 'revert').mockRejectedValueOnce(timeout)
  onTestFinished(() => spy.mockRestore())
  const { exitCode, stderr } = await quorate(...args, '--yes')
  expect(stderr).toContain('runs in batches and may not be atomic')
  expect(exitCode).toBe(0)
  expect((await quorate('get', 't/a')).stdout).toMatch(/^old/)
})
