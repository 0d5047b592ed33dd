// A client talks to the store that it asked for, whatever happens to that store's port. The tests build on each other.
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { run } from '../../cli/data-harness.ts'
import { call, StoreCluster } from '../../support/store-cluster.ts'

let staging
let production
/** The ports of staging's `main` and `orders`, as the operator's machine sees them. */
let main
let orders
const onProblem = () => {}
const portOf = (url) => Number(new URL(url).port)
const urlOf = (cluster, offset = 0) => cluster.url({ offset }, 'n1')

/** Forwards a port, and records what the client sends. */
async function forward(port, url) {
  const sockets = new Set()
  const forwarded = { url: `http://127.0.0.1:${port}`, target: url, sent: '' }
  const server = createServer((socket) => {
    const upstream = connect(portOf(forwarded.target), '127.0.0.1')
    for (const side of [socket, upstream]) {
      sockets.add(side)
      side.on('error', () => {}).on('close', () => [socket, upstream].forEach((one) => one.destroy()))
    }
    socket.on('data', (chunk) => (forwarded.sent += chunk.toString('latin1')))
    socket.pipe(upstream).pipe(socket)
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  const switchTo = (target) => {
    Object.assign(forwarded, { target, sent: '' })
    for (const socket of sockets) socket.destroy()
  }
  return Object.assign(forwarded, { switchTo, close: () => (switchTo(url), server.close()) })
}

async function quorate(line) {
  const { stdout, stderr, exitCode } = await run([...line.split(' '), '--endpoints', main.url])
  return { stdout: stdout.toString(), stderr, exitCode }
}

beforeAll(async () => {
  ;[staging, production] = await Promise.all([StoreCluster.start({ nodes: 1 }), StoreCluster.start({ nodes: 1 })])
  await Promise.all([staging, production].map((cluster) => cluster.createStore('orders', { on: ['n1'] })))
  const local = portOf(urlOf(staging, 1_000))
  main = await forward(local, urlOf(staging))
  orders = await forward(local + 100, urlOf(staging, 100))
})

afterAll(async () => {
  for (const forwarded of [main, orders]) forwarded?.close()
  await Promise.all([staging?.close(), production?.close()])
})

test.each([
  ['main of another cluster', () => urlOf(production), 'belongs to main, not to the store orders'],
  ['a namesake in another cluster', () => urlOf(production, 100), 'a store orders of another cluster'],
  ['main of the same cluster', () => urlOf(staging), 'belongs to main, not to the store orders'],
])('no token or request reaches %s, also after a reconnect', async (_, target, finding) => {
  orders.switchTo(urlOf(staging, 100))
  await using client = new Client({ endpoints: main.url, followAdvertised: false })
  const store = await client.store('orders', { token: 'the-secret' })
  await store.put('k', 'staging')
  orders.switchTo(target())
  const failure = { code: 'UNAVAILABLE', message: expect.stringContaining(finding) }
  await expect.poll(() => store.get('k', { timeoutMs: 1_000 }).catch((error) => error)).toMatchObject(failure)
  await expect(store.delete('k', { timeoutMs: 1_000 })).rejects.toMatchObject({ outcome: 'not-applied' })
  await expect(store.watch({ key: 'k', timeoutMs: 1_000 }).next()).rejects.toThrow('watch failed')
  for (const line of ['del --prefix k', 'put k v', 'export'])
    expect(await quorate(`${line} --store orders`)).toMatchObject({ stderr: expect.stringContaining(finding) })
  expect(await quorate('status --check --store orders')).toMatchObject({
    stderr: expect.stringContaining('of another store'),
  })
  expect(orders.sent).not.toContain('the-secret')
  expect(new Set(orders.sent.match(/^\w+ \S+(?= HTTP)/gm))).toEqual(new Set(['HEAD /version', 'GET /readyz?verbose']))
  orders.switchTo(urlOf(staging, 100))
  expect((await store.get('k')).text()).toBe('staging')
})

test('the fence that quorate lock passes on is valid only in its store', async () => {
  await using client = new Client({ endpoints: main.url })
  const { token } = await (await client.store('orders')).lock('job')
  const ofMain = await client.lock('job')
  expect(ofMain.token).toBe(token)
  await ofMain.release()
  const { headers } = await call('GET', `${main.url}/version`)
  const expected = `process.exit(process.env.QUORATE_FENCE_STORE === '${String(headers['quorate-store'])}' ? 0 : 9)`
  expect(await run(['lock', 'job', '--endpoints', main.url, '--', process.execPath, '-e', expected])).toMatchObject({
    exitCode: 0,
  })
  expect((await quorate(`put k v --store orders --fence job:${token}`)).exitCode).toBe(0)
  vi.stubEnv('QUORATE_FENCE', `job:${token}`).stubEnv('QUORATE_FENCE_STORE', headers['quorate-store'])
  onTestFinished(() => vi.unstubAllEnvs())
  expect(await quorate(`put k v --store orders --fence job:${token}`)).toMatchObject({
    exitCode: 4,
    stderr: expect.stringContaining('the fence belongs to the store main'),
  })
})

async function follow(one) {
  const objects = {
    settings: await one.settings('app/', { limit: 0 }, { onProblem }),
    mirror: one.mirror('app/', { onProblem }),
    watch: one.watch({ key: 'app/limit', initial: true, onProblem }),
    leaders: one.election('boss').observe({ onProblem }),
  }
  await Promise.all([objects.mirror.ready, objects.watch.next(), objects.watch.next(), objects.leaders.next()])
  return { ...objects, one, ended: objects.watch.next().catch((error) => error) }
}

test('long-lived objects follow a store that is created again on the same port', async () => {
  await using client = new Client({ endpoints: urlOf(staging) })
  const { offset, port } = await staging.createStore('flags', { on: ['n1'] })
  await using direct = new Client({ endpoints: urlOf(staging, offset) })
  const opened = await client.store('flags')
  await opened.put('app/limit', '1')
  for (let count = 0; count < 5; count++) await opened.put('app/old', 'x')
  const fence = await opened.lock('job')
  // This holder does not notice that the store is gone.
  const unaware = await (await client.store('flags')).lock('long', { ttlMs: 3_600_000 })
  await (await opened.election('boss').campaign('first')).resign()
  await opened.election('boss').campaign('old')
  const followers = await Promise.all([opened, direct].map(follow))

  await staging.dropStore('flags')
  await staging.createStore('flags', { on: ['n1'], port })
  const fresh = await client.store('flags')
  // The key has the same revision as before, the lock the same token, and the election a lower one.
  await fresh.put('app/limit', '7')
  const successor = await fresh.lock('job')
  const long = await fresh.lock('long')
  expect([successor.token, long.token]).toEqual([fence.token, unaware.token])
  await unaware.release()
  expect((await fresh.lockInfo('long')).holder.token).toBe(long.token)
  await fresh.election('boss').campaign('new')
  for (const { settings, mirror, ended, leaders, one } of followers) {
    await expect.poll(() => settings.values.limit).toBe(7)
    await expect.poll(() => [...mirror].map(([key, entry]) => [key, entry.text()])).toEqual([['app/limit', '7']])
    expect([mirror.revision, one.lastRevision]).toEqual([fresh.lastRevision, fresh.lastRevision])
    expect(await ended).toMatchObject({ code: 'COMPACTED', message: expect.stringContaining('created again') })
    await expect.poll(async () => (await leaders.next()).value?.text()).toBe('new')
    await expect(one.put('k', 'v', { fence })).rejects.toThrow('from before it was restored or created again')
  }
  await fence.release()
  expect((await fresh.lockInfo('job')).holder.token).toBe(successor.token)
})

test('fences, transactions and listings do not cross into a store that is created again', async () => {
  await using client = new Client({ endpoints: urlOf(staging) })
  const { port } = await staging.createStore('jobs', { on: ['n1'] })
  const long = { ttlMs: 3_600_000 }
  const fill = async (value) => {
    const store = await client.store('jobs')
    for (const key of ['a', 'b']) await store.put(key, value)
    return [await store.lock('job', long), await store.election('boss').campaign(value, long)]
  }
  const [fence, leadership] = await fill('old')
  // These clients have seen only the old store, and have no session in it.
  const unaware = async (options) => {
    const store = await client.store('jobs', options)
    await store.get('a')
    return store
  }
  const writers = await Promise.all([{}, { sessions: false }, { sessions: false }].map(unaware))
  const listing = (await unaware()).list({ pageSize: 1 })[Symbol.asyncIterator]()
  await listing.next()

  const seen = []
  const { promise: replaced, resolve } = Promise.withResolvers()
  const transactions = [{}, { sessions: false }].flatMap((options) =>
    [false, true].map(async (readsAgain) =>
      (await unaware(options)).transaction(async (one) => {
        const a = (await one.get('a')).text()
        seen.push(a)
        await replaced
        const b = readsAgain ? (await one.get('b')).text() : a
        one.put('c', a + b)
        return a + b
      }),
    ),
  )
  await expect.poll(() => seen.length).toBe(4)
  await staging.dropStore('jobs')
  await staging.createStore('jobs', { on: ['n1'], port })
  const successors = await fill('new')
  resolve()

  expect(successors.map(({ token }) => token)).toEqual([fence.token, leadership.token])
  expect(await Promise.all(transactions)).toEqual(Array(4).fill('newnew'))
  const rejected = { code: 'PRECONDITION_FAILED', outcome: 'not-applied' }
  await expect(writers[0].put('k', '1', { fence })).rejects.toMatchObject(rejected)
  await expect(writers[1].put('k', '1', { fence })).rejects.toMatchObject(rejected)
  await expect(writers[2].add('k', 1, { fence })).rejects.toMatchObject(rejected)
  await expect(listing.next()).rejects.toMatchObject({ code: 'COMPACTED' })
  await expect(leadership.proclaim('late')).rejects.toMatchObject({
    code: expect.stringMatching(/NOT_FOUND|SESSION_EXPIRED/),
  })
  await expect(leadership.proclaim('late')).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await writers[0].put('k', '1', { fence: successors[0] })
})
