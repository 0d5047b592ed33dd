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

test('opens no port, and carries large values, slow streams and cancellations', async () => {
  await using node = await startNode({ dataDir: join(folder, 'streams'), logger, thread: 'worker' })
  const client = node.client({ timeoutMs: 60_000 })
  expect(client.endpoints).toEqual(['http://n1.in-this-process'])
  const values = Array.from({ length: 12 }, (_, at) => Buffer.alloc(700_000, at))
  const watch = client.watch({ prefix: 'big/' })
  for (const [at, value] of values.entries()) await client.put(`big/${at + 10}`, value)
  const received = []
  for await (const { entry } of watch) if (received.push(entry.value) === values.length) break
  for await (const { value } of client.scan({ prefix: 'big/' })) received.push(value)
  expect(received.map((value, at) => value.equals(values[at % values.length]))).toEqual(Array(24).fill(true))

  const held = await client.lock('job')
  const abort = new AbortController()
  const waiting = node.client().lock('job', { signal: abort.signal })
  await expect.poll(async () => (await client.lockInfo('job')).queue).toHaveLength(1)
  abort.abort()
  await expect(waiting).rejects.toMatchObject({ code: 'ABORTED' })
  await held.release()
})

test('can require TLS on its port, which its own clients do not use', async () => {
  const { cert, key } = await (await CertificateAuthority.create('Servers')).issue({ name: 'n1', hosts: ['127.0.0.1'] })
  const file = join(folder, 'required.pem')
  await writeFile(file, cert + key)
  const settings = { listen: '127.0.0.1:0', 'tls-cert': file, 'tls-key': file, tls: 'require' }
  await using node = await startNode({ dataDir: join(folder, 'tls'), logger, thread: 'worker', settings })
  await node.client().put('a', '1')
  expect((await fetch(`http://127.0.0.1:${node.httpAddress.port}/v1/kv/a`)).status).toBe(503)
})

test.each(['main', 'worker'])('a new node on a network address needs a choice in the %s thread', async (thread) => {
  const starting = startNode({ dataDir: join(folder, `closed-${thread}`), logger, thread, listen: '192.0.2.1:7700' })
  await expect(starting).rejects.toBeInstanceOf(ConfigError)
  await expect(starting).rejects.toThrow(/--admin-token-file.*QUORATE_OPEN_ACCESS=yes/)
})

test.each(['main', 'worker'])('a warning without fields reaches the logger from the %s thread', async (thread) => {
  // A private key among the CAs causes such a warning.
  const { cert, key } = await (await CertificateAuthority.create('Servers')).issue({ name: 'n1', hosts: ['127.0.0.1'] })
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
  await expect(start({ thread: 'other' })).rejects.toThrow("the option thread must be 'main' or 'worker'")
})
