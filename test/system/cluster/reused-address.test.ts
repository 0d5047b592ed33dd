// Tests clients that list the address of a node of another cluster, while their own cluster restarts.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it, vi } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'

const opened = []
afterEach(async () => {
  for (const resource of opened.splice(0).toReversed()) await resource.close()
  vi.restoreAllMocks()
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
  CAs: (name) => {
    const authority = new CertificateAuthority(name)
    const { cert, key } = authority.issue({ name, hosts: ['127.0.0.1'] })
    const flags = ['--tls', 'accept', '--tls-cert', fileWith(cert), '--tls-key', fileWith(key)]
    return { flags, options: { tls: { ca: authority.cert } } }
  },
}

function connect(options) {
  opened.push(new Client({ timeoutMs: 60_000, ...options }))
  return opened.at(-1)
}

async function startCluster(name, protection) {
  const { flags, options } = PROTECTIONS[protection](name)
  opened.push(await RealCluster.create({ nodes: 1, flags }))
  const [node] = opened.at(-1).nodes
  await node.start().ready()
  const url = options.tls === undefined ? node.url : node.url.replace('http:', 'https:')
  const client = connect({ ...options, endpoints: url })
  await client.put('shop/database', name)
  return { node, url, options, client, store: (await node.http('GET', '/version')).headers['quorate-store'] }
}

async function startBoth(protection) {
  const [production, staging] = [
    await startCluster('production', protection),
    await startCluster('staging', protection),
  ]
  const { mock } = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const moves = () => mock.calls.map(([text]) => String(text)).filter((text) => text.includes('another store'))
  return { production, staging, moves, endpoints: [production.url, staging.url] }
}

it('without protection, a client reports each move, with both stores and the endpoint', async () => {
  const { production, staging, moves, endpoints } = await startBoth('nothing')
  const client = connect({ endpoints, readFrom: 'first' })
  const read = async () => (await client.get('shop/database')).text()
  expect(await read()).toBe('production')
  await production.node.stop()
  expect([await read(), await read()]).toEqual(['staging', 'staging'])
  await production.node.start().ready()
  await until('the client has returned', async () => (await read()) === 'production')
  expect(moves()).toEqual([
    expect.stringContaining(`from "${production.store}" to "${staging.store}" at ${staging.url}`),
    expect.stringContaining(`from "${staging.store}" to "${production.store}" at ${production.url}`),
  ])
})

it.each(['tokens', 'CAs'])('with separate %s, clients keep working with their own cluster', async (protection) => {
  const { production, staging, moves, endpoints } = await startBoth(protection)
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
  expect(moves()).toEqual([])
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
