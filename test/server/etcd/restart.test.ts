// Watches that resume on a node after its restart, with accounts enforced.
import pino from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { loadConfig } from '../../../src/server/config/index.ts'
import { RequestContext } from '../../../src/node/request-context.ts'
import { OpenRequests } from '../../../src/node/auth/open-requests.ts'
import { startNode } from '../../../src/server/start-node.ts'
import { settingsIn } from '../../support/local-node.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'
import { bytes, Client } from './harness.ts'

function connect(node, token) {
  const client = new Client(node.url, { token })
  onTestFinished(() => client.close())
  return client
}

it('resumes watches on a restarted node that has no leader and does not know their token yet', async () => {
  const cluster = await RealCluster.create()
  // The nodes run from the sources, so that the test can observe their methods.
  const running = new Map()
  const start = async (member) => {
    const { config } = loadConfig({ flags: settingsIn(member.args), env: {} })
    running.set(member, await startNode(config, pino({ level: 'silent' })))
  }
  const stop = (member) => running.get(member)?.close()
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await Promise.all(cluster.nodes.map(stop))
    await cluster.close()
  })
  const [node, ...peers] = cluster.nodes
  await Promise.all(cluster.nodes.map(start))
  await Promise.all(cluster.nodes.map((member) => member.ready()))
  const headers = {}
  const administer = async (path, body) => {
    const request = { method: 'POST', headers, body: JSON.stringify(body) }
    const response = await fetch(`${peers[0].url}/v1/auth${path}`, request)
    expect(response.status).toBe(200)
    return response.json()
  }
  await until('the cluster supports accounts', async () => {
    const { clusterVersion } = JSON.parse((await peers[0].http('GET', '/v1/cluster')).text)
    return clusterVersion >= CLUSTER_VERSION_MAX
  })
  const { token: oldToken } = await administer('/init', {})
  headers.authorization = `Bearer ${oldToken}`
  const roles = { reader: { grants: [{ prefix: '', allow: ['read'] }] } }
  await administer('', { roles, all: true, accounts: { reader: { roles: ['reader'] } }, mode: 'enforce' })
  const watch = (token, start_revision) => {
    const stream = connect(node, token).stream('Watch/Watch')
    stream.send({ create_request: { key: bytes('k'), start_revision } })
    return stream
  }

  const interrupted = watch(oldToken, 0)
  const { header } = await interrupted.next()
  await stop(node)
  expect(await interrupted.result).toEqual({ code: 14, message: 'etcdserver: server stopped' })
  await Promise.all(peers.map((peer) => peer.ready()))
  const { token: newToken } = await administer('/tokens', { account: 'reader' })
  await connect(peers[0], oldToken).call('KV/Put', { key: bytes('k'), value: bytes('missed') })
  for (const peer of peers) await stop(peer)

  await start(node)
  const login = { name: 'admin', password: oldToken }
  expect((await connect(node, '').call('Auth/Authenticate', login, { hasleader: 'true' })).token).toBe(oldToken)
  const started = vi.spyOn(RequestContext.prototype, 'watch')
  const resumed = [oldToken, newToken].map((token) => watch(token, header.revision + 1))
  await until('both watches wait', () => started.mock.calls.length >= 2)
  const reviewed = vi.spyOn(OpenRequests.prototype, 'review')
  await until('the node has reviewed its open requests', () => reviewed.mock.calls.length >= 3)
  await Promise.all(peers.map(start))
  for (const stream of resumed) {
    expect(await stream.next()).toMatchObject({ created: true, canceled: false })
    expect((await stream.next()).events).toMatchObject([{ kv: { value: bytes('missed') } }])
  }
})
