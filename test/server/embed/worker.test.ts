// An embedded node in a worker thread.
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { ConfigError, startNode } from '../../../src/index.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'

let folder
beforeAll(async () => (folder = await mkdtemp(join(tmpdir(), 'quorate-thread-'))))
afterAll(() => rm(folder, { recursive: true, force: true }))

const logger = { debug() {}, info() {}, warn() {}, error() {} }

test('keeps running while the main thread is blocked, and persists its data', async () => {
  const dataDir = join(folder, 'data')
  const options = {
    dataDir,
    logger,
    thread: 'worker',
    settings: { 'election-timeout-ms': '300', 'heartbeat-ms': '30' },
  }
  {
    await using node = await startNode(options)
    expect(node.httpAddress).toBeUndefined()
    const client = node.client()
    await client.put('a', '1', { ttlMs: 400 })
    await client.put('b', '2')
    const { term } = await client.status()
    const untilMs = performance.now() + 1_500
    while (performance.now() < untilMs);
    expect((await client.status()).term).toBe(term)
    expect(await client.get('a')).toBeUndefined()
    await expect(startNode({ dataDir, logger })).rejects.toThrow('reuse')
  }
  await using again = await startNode({ ...options, listen: '127.0.0.1:0' })
  expect(again.httpAddress).toMatchObject({ host: '127.0.0.1', port: expect.any(Number) })
  expect((await again.client().get('b')).text()).toBe('2')
})

test.each(['127.0.0.2:0', '0.0.0.0:0'])('its clients connect when it listens on %s', async (listen) => {
  await using node = await startNode({
    dataDir: join(folder, 'places', listen),
    logger,
    thread: 'worker',
    settings: { listen },
  })
  expect(node.httpAddress.port).toBeGreaterThan(0)
  await node.client().put('a', '1')
})

test.each(['main', 'worker'])('a warning without fields reaches the logger from the %s thread', async (thread) => {
  // A private key among the CAs causes such a warning.
  const { cert, key } = new CertificateAuthority('Servers').issue({ name: 'n1', hosts: ['127.0.0.1'] })
  const file = join(folder, 'node.pem')
  await writeFile(file, cert + key)
  const settings = { 'tls-cert': file, 'tls-key': file, 'tls-client-ca': file }
  const warnings = []
  const recording = { ...logger, warn: (...args) => warnings.push(args) }
  await (await startNode({ dataDir: join(folder, `warning-${thread}`), logger: recording, thread, settings })).close()
  expect(warnings).toContainEqual([{}, expect.stringContaining('contains a private key')])
})

test('reports the same configuration errors as in the main thread', async () => {
  const settings = { 'heartbeat-ms': 'often' }
  const start = (options) => startNode({ dataDir: join(folder, 'wrong'), logger, settings, ...options })
  const here = await start({}).catch((error) => error)
  expect(here).toBeInstanceOf(ConfigError)
  expect(await start({ thread: 'worker' }).catch((error) => error)).toEqual(here)
  const encrypted = { 'tls-cert': 'cert.pem', 'tls-key': 'key.pem', tls: 'require' }
  await expect(start({ thread: 'worker', settings: encrypted })).rejects.toThrow("use tls 'accept'")
  await expect(start({ thread: 'other' })).rejects.toThrow("the option thread must be 'main' or 'worker'")
})
