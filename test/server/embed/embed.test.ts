// `startNode` with options: an embedded node in the application's own thread.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { mkdtemp, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { ConfigError, createLogger, loadConfig, startNode } from '../../../src/index.ts'
import { countHeld } from '../../support/memory.ts'
import { claimBlock } from '../../support/real-cluster.ts'

let folder
beforeAll(async () => (folder = await mkdtemp(join(tmpdir(), 'quorate-embed-'))))
afterAll(() => rm(folder, { recursive: true, force: true }))

const logger = { debug() {}, info() {}, warn() {}, error() {} }
const servers = () => process.getActiveResourcesInfo().filter((name) => name === 'TCPServerWrap').length
const listeners = () => process.eventNames().map((name) => [name, process.listenerCount(name)])

test('the first write to a new store keeps its author and note', async () => {
  await using node = await startNode({ dataDir: join(folder, 'first-write'), logger })
  const client = node.client({ name: 'deploy', timeoutMs: 60_000 })
  await client.put('greeting', 'hello', { note: 'initial settings' })
  expect(await client.get('greeting')).toMatchObject({ modifiedBy: 'deploy', note: 'initial settings' })
})

test('dataDir alone starts a durable node without ports or signal handlers', async () => {
  const dataDir = join(folder, 'one')
  const before = [servers(), listeners()]
  {
    await using node = await startNode({ dataDir, logger })
    const client = node.client()
    await client.put('greeting', 'hello')
    await using lock = await client.lock('a')
    expect(lock.signal.aborted).toBe(false)
    expect([servers(), listeners()]).toEqual(before)
    expect(node.httpAddress).toBeUndefined()
  }
  await using node = await startNode({ dataDir, logger })
  const client = node.client()
  expect((await client.get('greeting')).text()).toBe('hello')
  const watch = client.watch({ prefix: 'big/' })
  const value = Buffer.alloc(500_000, 'x')
  const sizes = []
  const reading = (async () => {
    for await (const event of watch) if (sizes.push(event.entry.value.length) === 8) break
  })()
  for (let at = 0; at < 8; at++) await client.put(`big/${at}`, value)
  await reading
  expect(sizes).toEqual(Array(8).fill(500_000))
})

test('a second start on the same directory is rejected, unless it asks to reuse the node', async () => {
  const dataDir = join(folder, 'shared')
  await symlink(folder, join(folder, 'link'))
  const first = await startNode({ dataDir, logger })
  await expect(startNode({ dataDir: join(folder, 'link', 'shared'), logger })).rejects.toThrow('the option reuse')
  const second = await startNode({ dataDir, logger, reuse: true })
  await first.client().put('a', '1')
  await first.close()
  await first.close()
  const client = second.client()
  expect((await client.get('a')).text()).toBe('1')
  // When a framework reloads a module, the old node may still be closing while the new one starts.
  const closing = second.close()
  const third = await startNode({ dataDir, logger })
  await closing
  expect((await third.client().get('a')).text()).toBe('1')
  await third.close()
})

test('closed clients are garbage-collected', async () => {
  await using node = await startNode({ dataDir: join(folder, 'forgetful'), logger })
  const use = async () => {
    const client = node.client()
    await client.put('a', '1')
    await client.close()
    return new WeakRef(client)
  }
  const closed = [await use(), await use(), await use()]
  await node.client().put('a', '2')
  expect(await countHeld(closed)).toBe(0)
})

test('three embedded nodes form a cluster and open only their peer ports', async () => {
  const port = await claimBlock()
  const cluster = Object.fromEntries(['n1', 'n2', 'n3'].map((name, at) => [name, `127.0.0.1:${port + at + 1}`]))
  const before = servers()
  const nodes = await Promise.all(
    Object.keys(cluster).map((name) => startNode({ dataDir: join(folder, name), name, cluster, logger })),
  )
  expect(servers() - before).toBe(3)
  await nodes[0].client().put('a', '1')
  expect((await nodes[2].client().get('a')).text()).toBe('1')
  // The same service rejects the removal of a member that hosts stores.
  expect((await nodes[1].client().stores.list()).machines.map(({ name }) => name)).toEqual(['n1', 'n2', 'n3'])
  await Promise.all(nodes.map((node) => node.close()))
  expect(servers()).toBe(before)
})

test('with when-lost rejoin, a node that starts first after losing its directory rejoins', async () => {
  const port = await claimBlock()
  const cluster = Object.fromEntries(['a', 'b', 'c'].map((name, at) => [name, `127.0.0.1:${port + at + 1}`]))
  const messages = []
  const start = (name) =>
    startNode({
      dataDir: join(folder, `rejoin-${name}`),
      name,
      cluster,
      settings: { 'when-lost': 'rejoin' },
      logger: { ...logger, info: (_, message) => messages.push(message) },
    })
  const first = await Promise.all(Object.keys(cluster).map(start))
  for (const node of first) await node.client({ timeoutMs: 60_000 }).put('a', '1')
  await Promise.all(first.map((node) => node.close()))
  await rm(join(folder, 'rejoin-c'), { recursive: true })
  await using lost = await start('c')
  await using _a = await start('a')
  await using _b = await start('b')
  const joining = expect.poll(() => messages.join()).toContain('joining the cluster of')
  expect(await Promise.race([lost.failed, joining.then(() => 'joining')])).toBe('joining')
})

test.each([
  ['an option', { listen: '127.0.0.1:0' }],
  ['a setting', { settings: { listen: '127.0.0.1:0' } }],
])('listens for HTTP on the address given by %s', async (name, address) => {
  await using node = await startNode({ dataDir: join(folder, name), ...address, logger })
  const { host, port } = node.httpAddress
  await node.client().put('a', 'x')
  const answer = await fetch(`http://${host}:${port}/v1/kv/a`)
  expect(await answer.text()).toBe('x')
})

async function refusal(options) {
  const error = await startNode(options).catch((caught) => caught)
  expect(error).toBeInstanceOf(ConfigError)
  return error.message
}

test('reports all invalid options, and releases the directory after a failed start', async () => {
  expect(await refusal({ datadir: 'x' })).toMatch(/no option datadir.*dataDir is missing/s)
  expect(await refusal({ dataDir: folder, cluster: { a: 'h:1' } })).toContain('name is missing')
  expect(await refusal({ dataDir: folder, name: 'b', cluster: { a: 'h:1' } })).toContain('not this node, b')
  expect(await refusal({ dataDir: folder, name: 'b', join: ['h:1'] })).toContain('peer-listen')
  expect(await refusal({ dataDir: folder, settings: { 'cache-sise': '1' } })).toContain('cache-sise')
  const dataDir = join(folder, 'busy')
  await using other = await startNode({ dataDir: join(folder, 'other'), listen: '127.0.0.1:0', logger })
  const listen = `127.0.0.1:${other.httpAddress.port}`
  await expect(startNode({ dataDir, listen, logger })).rejects.toThrow(/in use/)
  await using node = await startNode({ dataDir, logger })
  await node.client().put('a', '1')
})

test('accepts a full configuration with a logger', async () => {
  const flags = {
    name: 'n1',
    'data-dir': join(folder, 'old'),
    'initial-cluster': 'n1=127.0.0.1:1',
    listen: '127.0.0.1:0',
  }
  const { config } = loadConfig({ flags: { ...flags, 'peer-listen': '127.0.0.1:0' }, env: {} })
  await expect(startNode(config)).rejects.toThrow('needs a logger')
  const node = await startNode(config, createLogger({ level: 'silent', pretty: false }).log)
  expect(node.httpAddress.port).toBeGreaterThan(0)
  expect(node.peerAddress.port).toBeGreaterThan(0)
  await node.close()
})

test('an in-memory client sees the backups, and its requests are counted and traced like all others', async () => {
  // Backups need a child process, which cannot load the sources.
  const built = await import(new URL('../../../dist/bundle/index.js', import.meta.url).href)
  const settings = { 'backup-to': await mkdtemp(join(folder, 'backups-')) }
  await using node = await built.startNode({
    dataDir: join(folder, 'monitored'),
    listen: '127.0.0.1:0',
    logger,
    settings,
  })
  const client = node.client({ timeoutMs: 60_000 })
  await expect.poll(async () => (await client.status()).backup).toBeDefined()

  const routes = []
  const trace = ({ route }) => void routes.push(route)
  subscribe('quorate:request', trace)
  onTestFinished(() => void unsubscribe('quorate:request', trace))
  const url = `http://127.0.0.1:${node.httpAddress.port}`
  await client.cluster()
  expect(routes).toContain('/v1/cluster')
  await (await fetch(`${url}/v1/cluster`)).text()
  for (const metrics of [await client.metrics(), await (await fetch(`${url}/metrics`)).text()])
    expect(metrics).toMatch(/^quorate_\w+_total\{.*route="\/v1\/cluster".*\} 2$/m)
})
