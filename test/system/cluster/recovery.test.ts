// Tests that the client's long-lived objects recover from faults of real processes: a node that is partitioned from its
// peers, a frozen node, crashes while clients wait, and a proxy with a read timeout.
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { Client, type ClientOptions } from '../../../src/client/index.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { PeerRelays } from '../../support/peer-relays.ts'
import { RealCluster, stopListening, until, type RealNode } from '../../support/real-cluster.ts'

const FLAGS = ['--election-timeout-ms', '1000']
/** Longer than any test, so that no expiry can stand in for a recovery. */
const LONG_TTL = { ttlMs: 600_000 }
/** Each stream chooses its own node, so some of this many applications use the faulty one. */
const APPLICATIONS = 9
/** Longer than the longest silence of a wait, which is five seconds. */
const PROXY_TIMEOUT_MS = 8_000

async function startCluster(): Promise<RealCluster> {
  const cluster = await RealCluster.start({ flags: FLAGS })
  onTestFinished(() => cluster.close())
  return cluster
}

function open(endpoints: readonly string[], seed: string, options: Partial<ClientOptions> = {}): Client {
  const client = new Client({ endpoints, ...options }, { prng: new Prng(seed) })
  onTestFinished(() => client.close())
  return client
}

/** Opens a client that sets up and inspects a scenario. It uses only these nodes. */
const operatorOf = (nodes: readonly RealNode[]): Client =>
  open(
    nodes.map(({ url }) => url),
    'operator',
    { followAdvertised: false, timeoutMs: 30_000 },
  )

const times = <T>(count: number, make: (at: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, at) => make(at)))

/** Runs a task in the background, and exposes its progress as `waiting`, `done` or its error. */
function inBackground(task: Promise<unknown>): { state: string } {
  const progress = { state: 'waiting' }
  task.then(
    () => (progress.state = 'done'),
    (error: unknown) => (progress.state = String(error)),
  )
  return progress
}

/** Starts an application that holds each kind of stream, and stands by in its own election. */
async function startApplication(cluster: RealCluster, operator: Client, at: number) {
  const client = open(cluster.urls, `application ${at}`)
  const name = `boss-${at}`
  const leadership = await operator.election(name).campaign('old', LONG_TTL)
  const standby = inBackground(client.election(name).campaign('new', LONG_TTL))
  const mirror = client.mirror('shop/')
  await mirror.ready
  const settings = await client.settings('shop/', { limit: 0 }, { onProblem: () => {} })
  let watched: string | undefined
  let observed: string | undefined
  const watch = async () => {
    for await (const event of client.watch({ key: 'shop/limit', revision: 1 }))
      if (event.kind === 'put') watched = event.entry.text()
  }
  const observe = async () => {
    for await (const leader of client.election(name).observe()) observed = leader?.text()
  }
  const loops = [watch(), observe()].map(inBackground)
  const view = () => ({
    mirrored: mirror.get('shop/limit')?.text(),
    setting: settings.values.limit,
    watched,
    observed,
    standby: standby.state,
    loops: loops.map(({ state }) => state),
  })
  return { leadership, view }
}

const viewOf = (limit: number, observed: string, standby: string) => ({
  mirrored: String(limit),
  setting: limit,
  watched: String(limit),
  observed,
  standby,
  loops: ['waiting', 'waiting'],
})

/** Injects a permanent fault into the leader, and expects every application to follow the other two nodes. */
async function expectRecovery(cluster: RealCluster, inject: (victim: RealNode) => void): Promise<void> {
  const victim = await cluster.leader()
  const majority = cluster.nodes.filter((node) => node !== victim)
  const operator = operatorOf(majority)
  await operator.put('shop/limit', '1')
  const applications = await times(APPLICATIONS, (at) => startApplication(cluster, operator, at))
  const expectViews = (expected: object) =>
    expect
      .poll(() => applications.map(({ view }) => view()), { timeout: 45_000 })
      .toEqual(applications.map(() => expected))
  await expectViews(viewOf(1, 'old', 'waiting'))

  inject(victim)
  await cluster.leader(majority)
  await operator.put('shop/limit', '2')
  await Promise.all(applications.map(({ leadership }) => leadership.resign()))
  await expectViews(viewOf(2, 'new', 'done'))
}

/** Starts clients that wait for a lock, in a known order. Each records its number when it holds the lock. */
async function queueUp(operator: Client, clients: readonly Client[]) {
  const queue = async () => (await operator.lockInfo('deploy')).queue.map(({ token }) => token)
  const held = await operator.lock('deploy', LONG_TTL)
  const holders: number[] = []
  const waiters: { state: string }[] = []
  for (const [at, client] of clients.entries()) {
    waiters.push(inBackground(client.withLock('deploy', () => holders.push(at), LONG_TTL)))
    await until(`waiter ${at} is in the queue`, async () => (await queue()).length > at)
  }
  const tokens = await queue()
  const expectServedInOrder = async (): Promise<void> => {
    expect(await queue()).toEqual(tokens)
    await held.release()
    await expect.poll(() => waiters.map(({ state }) => state)).toEqual(clients.map(() => 'done'))
    expect(holders).toEqual([...clients.keys()])
    expect(await operator.lockInfo('deploy')).toEqual({ holder: undefined, queue: [] })
  }
  return { expectServedInOrder }
}

/** Starts a proxy that gives up on a response after a period of silence, as nginx does. */
async function startProxy(target: RealNode) {
  const timedOut: string[] = []
  const server = createServer((incoming, reply) => {
    const { method, headers, url: path = '' } = incoming
    const upstream = request(target.url, { method, headers, path, agent: false }, (response) => {
      reply.writeHead(response.statusCode!, response.headers).flushHeaders()
      response.on('error', () => reply.destroy()).pipe(reply)
    })
    upstream.setTimeout(PROXY_TIMEOUT_MS, () => {
      timedOut.push(path)
      upstream.destroy()
    })
    upstream.on('error', () => (reply.headersSent ? reply.destroy() : reply.writeHead(504).end()))
    reply.on('close', () => upstream.destroy())
    incoming.pipe(upstream)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(async () => {
    server.closeAllConnections()
    await stopListening(server)
  })
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, timedOut }
}

it('streams and standbys leave a node that has lost its peers but not its clients', async () => {
  const cluster = await RealCluster.create({ flags: FLAGS })
  onTestFinished(() => cluster.close())
  const relays = await PeerRelays.insert(cluster)
  onTestFinished(() => relays.close())
  await cluster.whole()
  await expectRecovery(cluster, ({ name }) => (relays.partitioned = name))
  expect((await cluster.node(relays.partitioned!).status())?.role).toMatch(/follower|candidate/)
})

it('streams and standbys leave a frozen node, and new watches avoid it', async () => {
  const cluster = await startCluster()
  await expectRecovery(cluster, (victim) => victim.signal('SIGSTOP'))
  const firstResults = await times(APPLICATIONS, async (at) => {
    await using watch = open(cluster.urls, `watcher ${at}`).watch({ key: 'shop/limit', revision: 1 })
    const observer = open(cluster.urls, `observer ${at}`).election(`boss-${at}`).observe()
    const [event, leader] = await Promise.all([watch.next(), observer.next()])
    return [event.value?.key, leader.value?.text()]
  })
  expect(firstResults).toEqual(firstResults.map(() => ['shop/limit', 'new']))
})

it('waiters keep their queue positions while each node crashes in turn', async () => {
  const cluster = await startCluster()
  const clients = [0, 1, 2, 3].map((at) => open(cluster.urls, `waiter ${at}`))
  const { expectServedInOrder } = await queueUp(operatorOf(cluster.nodes), clients)
  for (const node of cluster.nodes) {
    await node.stop('SIGKILL')
    await cluster.whole()
  }
  await expectServedInOrder()
})

it('waiters do not trip the read timeout of a proxy', async () => {
  const cluster = await startCluster()
  const operator = operatorOf(cluster.nodes)
  const proxy = await startProxy(cluster.nodes[0]!)
  const clients = [0, 1].map((at) => open([proxy.url], `waiter ${at}`, { followAdvertised: false }))
  const { expectServedInOrder } = await queueUp(operator, clients)

  // A plain HTTP wait is silent. Once the proxy has given up on it, the earlier waiters have outlasted its timeout.
  await operator.lock('plain', LONG_TTL)
  const plain = await fetch(`${proxy.url}/v1/locks/plain`, { method: 'POST', body: '{"ttl":"30s","wait":"60s"}' })
  expect(plain.status).toBe(504)
  expect(proxy.timedOut).toEqual(['/v1/locks/plain'])
  await expectServedInOrder()
})
