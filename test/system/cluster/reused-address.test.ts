// Tests clients that list the address of a node of another cluster, or whose own cluster is replaced.
import { cpSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { run } from '../../cli/data-harness.ts'
import { RealCluster } from '../../support/real-cluster.ts'

const opened = []
afterEach(async () => {
  for (const resource of opened.splice(0).toReversed()) await resource.close()
})

function fileWith(content) {
  const file = join(temporaryDirectory(), 'file')
  writeFileSync(file, content, { mode: 0o600 })
  return file
}

/** Each returns the flags of a cluster, and the options of its clients. */
const PROTECTIONS = {
  nothing: () => ({ flags: [], options: {} }),
  tokens: (name) => ({ flags: ['--admin-token-file', fileWith(name.repeat(8))], options: { token: name.repeat(8) } }),
  CAs: async (name) => {
    const authority = await CertificateAuthority.create(name)
    const { cert, key } = await authority.issue({ name, hosts: ['127.0.0.1'] })
    const flags = ['--tls', 'accept', '--tls-cert', fileWith(cert), '--tls-key', fileWith(key)]
    return { flags, options: { tls: { ca: authority.cert } } }
  },
}

function connect(options) {
  opened.push(new Client({ timeoutMs: 60_000, ...options }))
  return opened.at(-1)
}

async function startCluster(name, protection) {
  const { flags, options } = await PROTECTIONS[protection](name)
  opened.push(await RealCluster.create({ nodes: 1, flags }))
  const [node] = opened.at(-1).nodes
  await node.start().ready()
  const url = options.tls === undefined ? node.url : node.url.replace('http:', 'https:')
  const client = connect({ ...options, endpoints: url })
  await client.put('shop/database', name)
  return { node, url, options, client }
}

async function startBoth(protection) {
  const [production, staging] = [
    await startCluster('production', protection),
    await startCluster('staging', protection),
  ]
  return { production, staging, endpoints: [production.url, staging.url] }
}

const quorate = async (...args) => expect((await run(args)).exitCode ?? 0).toBe(0)
const OTHER_CLUSTER = {
  code: 'UNAVAILABLE',
  outcome: 'not-applied',
  message: expect.stringContaining('restart the application'),
}

it('a client follows every restore of its cluster, but neither a copy nor a wiped cluster', async () => {
  const { node, url, client } = await startCluster('production', 'nothing')
  const [first, second, old] = ['first', 'second', 'old'].map((name) => join(temporaryDirectory(), name))
  const peer = node.args[node.args.indexOf('--peer-listen') + 1]
  /** Leaves the previous data directory in `old`. Without a source, the node starts empty. */
  async function replace(...source) {
    await node.stop()
    rmSync(old, { recursive: true, force: true })
    cpSync(node.dataDir, old, { recursive: true, filter: (path) => !statSync(path).isSocket() })
    rmSync(node.dataDir, { recursive: true })
    if (source.length > 0)
      await quorate('restore', ...source, '--data-dir', node.dataDir, '--name', 'n1', '--peer-advertise', peer)
    await node.start().ready()
  }
  const writer = connect({ endpoints: url, sessions: false })
  await writer.get('order')
  await quorate('backup', first, '--endpoints', url)
  await replace(first, '--dead', 'n1')
  await writer.put('order', 'paid')
  await quorate('backup', second, '--endpoints', url)

  for (const source of [[first, '--copy'], []]) {
    await replace(...source)
    // On a busy machine, a call may time out before its first response.
    const write = () => writer.put('order', 'lost', { timeoutMs: 300 }).catch((error) => error)
    await expect.poll(write).toMatchObject(OTHER_CLUSTER)
    expect((await node.http('GET', '/v1/kv/order')).status).toBe(404)
  }
  await replace(first, '--dead', 'n1')
  expect(await writer.get('order')).toBeUndefined()
  await replace(second, '--dead', 'n1')
  await replace(old, '--dead', 'n1', '--accept-loss')
  // This client has seen only the original.
  for (const one of [writer, client]) expect((await one.get('order')).text()).toBe('paid')
})

it.each(['tokens', 'CAs'])('with separate %s, clients keep working with their own cluster', async (protection) => {
  const { production, staging, endpoints } = await startBoth(protection)
  const apps = await Promise.all(
    ['leader', 'any', 'first'].map(async (readFrom) => {
      const client = connect({ ...production.options, endpoints: endpoints.toReversed(), readFrom })
      // A listener makes the client poll without its token.
      client.on('leader', () => {})
      expect((await client.get('shop/database')).text()).toBe('production')
      const watcher = client.watch({ key: 'done', initial: true })
      await watcher.next()
      const settings = await client.settings('shop/', { database: '' })
      return { client, settings, event: watcher.next(), lock: await client.lock(readFrom, { ttlMs: 120_000 }) }
    }),
  )
  await production.node.stop()
  const writes = Promise.all(apps.map(({ client, lock }, nth) => client.put(`orders/${nth}`, 'x', { fence: lock })))
  for (const { client } of apps)
    await expect(client.get('shop/database', { timeoutMs: 500 })).rejects.toMatchObject({ retryable: true })
  await production.node.start().ready()
  await writes
  await production.client.put('shop/database', 'changed')
  await production.client.put('done', '')
  for (const { settings, event, lock } of apps) {
    await settings.refresh()
    expect([settings.values.database, (await event).value.kind, lock.signal.aborted]).toEqual(['changed', 'put', false])
    await lock.release()
  }
  const counts = [production, staging].map(({ client }) => client.count({ prefix: 'orders/' }))
  expect(await Promise.all(counts)).toEqual([apps.length, 0])
})

it('a token that no endpoint accepts is reported as such, also if a node is frozen or down', async () => {
  const { production, endpoints } = await startBoth('tokens')
  const read = () => connect({ endpoints, token: 'wrong', timeoutMs: undefined }).get('key')
  await expect(read()).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  const pinned = connect({ endpoints, token: 'wrong' }).status(production.url)
  await expect(pinned).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  production.node.signal('SIGSTOP')
  await expect(read()).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  await production.node.stop()
  await expect(read()).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
})
