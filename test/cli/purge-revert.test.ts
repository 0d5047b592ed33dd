// Warnings and hints of `quorate purge` and `quorate revert`, against a real node.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../src/client/client.ts'
import { ClientError } from '../../src/client/index.ts'
import { deferred } from '../../src/lib/deferred.ts'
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
  const shown = deferred()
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

test('purge warns about a key without a version, and about a prefix', async () => {
  await quorate('put', 'p/secret', 'x')
  await quorate('del', 'p/secret')
  const real = await quorate('purge', 'p/secret')
  expect(real.stdout).toMatch(/^the earlier values of the key can no longer be read/)
  expect(await json('purge', 'p/typo')).toMatchObject({ complete: true, versionFound: false })
  const prefix = await quorate('purge', 'p/')
  expect(prefix.exitCode).toBe(0)
  expect(prefix.stdout).toMatch(
    /^warning: no version of this key was found.*\nwarning: purge takes one key, not a prefix/,
  )
  expect(prefix.stdout).not.toContain('can no longer be read')
})

test('revert warns about entries of --except that cannot match', async () => {
  const { revision } = await json('put', 'e/sub/a', '1')
  const args = ['--to', `r${revision}`, '--dry-run', '--except', 'cache/', 'e/', 'e/sub', 'e/sub/a', 'e/sub/cache/']
  const { exitCode, stderr } = await quorate('revert', 'e/sub/', ...args)
  expect(exitCode).toBe(0)
  expect(stderr.match(/(?<=warning: --except )\S+/g)).toEqual(['cache/', 'e/sub'])
  expect((await json('revert', 'e/sub/a', ...args)).exceptOutsideRange).toEqual(['cache/', 'e/sub', 'e/sub/cache/'])
})

test('a revert that needs a purged value suggests --except', async () => {
  const { revision } = await json('put', 'r/secret', 'old')
  await quorate('put', 'r/secret', 'new')
  expect(await json('purge', 'r/secret')).toMatchObject({ versionFound: true, warnings: [] })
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
