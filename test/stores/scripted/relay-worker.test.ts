// The code of the relay's thread, run in the test's thread so that its timers are virtual. The sockets are real.
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { parentPort } from 'node:worker_threads'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { PendingCalls } from '../../../src/stores/calls.ts'

const { SILENT, relayed } = vi.hoisted(() => ({ SILENT: { host: 'silent', port: 1 }, relayed: { silentDials: 0 } }))

vi.mock('node:worker_threads', async (original) => ({
  ...(await original()),
  parentPort: new (await import('node:events')).EventEmitter(),
  workerData: { connectionsMax: 2, requiresTls: false },
}))
vi.mock('node:net', async (original) => {
  const net = await original()
  return {
    ...net,
    createServer: (...args) => (relayed.latestServer = net.createServer(...args)),
    connect(options) {
      if (options.host !== SILENT.host) return net.connect(options)
      relayed.silentDials++
      return new net.Socket()
    },
  }
})

const calls = new PendingCalls((message) => parentPort.emit('message', message))
parentPort.postMessage = (response) => calls.onResponse(response)
const ANY_PORT = { host: '127.0.0.1', port: 0 }
const route = (targets, listen = ANY_PORT) => calls.call({ id: 'store', route: targets && { listen, targets } })

beforeEach(async () => {
  vi.resetModules()
  parentPort.removeAllListeners()
  await import('../../../src/stores/relay-worker.ts')
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
})
afterEach(async () => {
  await route(undefined)
  vi.useRealTimers()
})

/** A node that responds with its name and the request, once the client has half-closed the connection. */
async function startNode(name) {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    let response = name
    socket.on('data', (bytes) => (response += bytes)).on('end', () => socket.end(response))
  })
  await once(server.listen(ANY_PORT), 'listening')
  onTestFinished(() => void server.close())
  return { server, address: { ...ANY_PORT, port: server.address().port } }
}

/** Returns a function that opens a connection. `response` has the error code if the connection fails. */
async function startRelay(...targets) {
  await route(targets)
  const server = relayed.latestServer
  return async () => {
    const client = connect({ ...ANY_PORT, port: server.address().port })
    const response = text(client).catch(({ code }) => code)
    onTestFinished(() => void client.destroy())
    const [accepted] = await once(server, 'connection')
    const released = new Promise((resolve) => accepted.once('close', resolve))
    const ask = (request = '') => client.end(request) && released.then(() => response)
    return { client, accepted, response, ask }
  }
}

test('connections take turns among the nodes, skip one that is down, and are reset if all are', async () => {
  const [a, b] = [await startNode('a'), await startNode('b')]
  const open = await startRelay(a.address, b.address)
  const askTwice = async () => [await (await open()).ask('1'), await (await open()).ask('2')]
  expect(await askTwice()).toEqual(['a1', 'b2'])
  b.server.close()
  expect(await askTwice()).toEqual(['a1', 'a2'])
  expect(vi.getTimerCount()).toBe(0)
  a.server.close()
  expect(await (await open()).response).toBe('ECONNRESET')
})

test('a silent machine delays one connection, and is then tried last for a while', async () => {
  const open = await startRelay(SILENT, (await startNode('a')).address)
  for (const dials of [1, 2]) {
    const delayed = await open()
    vi.advanceTimersByTime(1_000)
    expect(await delayed.ask('1')).toBe('a1')
    for (let count = 0; count < 3; count++) {
      const next = await open()
      expect(relayed.silentDials).toBe(dials)
      expect(await next.ask()).toBe('a')
    }
    vi.advanceTimersByTime(10_000)
  }
})

test('the last machine gets more time to connect', async () => {
  const { accepted, response } = await (await startRelay(SILENT))()
  vi.advanceTimersByTime(9_000)
  await new Promise((resolve) => setImmediate(resolve))
  expect(accepted.destroyed).toBe(false)
  vi.advanceTimersByTime(1_000)
  expect(await response).toBe('ECONNRESET')
})

test('an established connection has no timeout, and outlives changes of its route', async () => {
  const [a, b] = [await startNode('a'), await startNode('b')]
  const open = await startRelay(a.address)
  const [[socket], first] = await Promise.all([once(a.server, 'connection'), open()])
  first.client.write('1')
  await once(socket, 'data')
  vi.advanceTimersByTime(3_600_000)
  await route([b.address])
  expect(await (await open()).ask()).toBe('b')
  await route(undefined)
  expect(relayed.latestServer.listening).toBe(false)
  const response = first.ask('2')
  await once(first.accepted, 'end')
  expect(first.accepted.timeout).toBeUndefined()
  expect(await response).toBe('a12')
})

test('connections above the limit are reset, and each one that closes frees one slot', async () => {
  const open = await startRelay((await startNode('a')).address)
  const held = [await open(), await open()]
  for (let round = 0; round < 3; round++) {
    const excess = await open()
    expect(excess.accepted.destroyed).toBe(true)
    expect(await excess.response).toBe('ECONNRESET')
    expect(await held.shift().ask()).toBe('a')
    held.push(await open())
  }
  for (const connection of held) expect(await connection.ask()).toBe('a')
})

test.each(['node', 'client'])('a reset by the %s reaches the other side, and nothing is sent again', async (side) => {
  const [a, b] = [await startNode('a'), await startNode('b')]
  const open = await startRelay(a.address, b.address)
  const onConnection = vi.fn()
  b.server.on('connection', onConnection)
  const [[socket], { client }] = await Promise.all([once(a.server, 'connection'), open()])
  client.write('1')
  await once(socket, 'data')
  const [from, to] = side === 'node' ? [socket, client] : [client, socket]
  from.resetAndDestroy()
  await expect(once(to, 'end')).rejects.toMatchObject({ code: 'ECONNRESET' })
  expect(await (await open()).ask()).toBe('b')
  expect(onConnection).toHaveBeenCalledOnce()
})

test('a store whose port was in use can be relayed later', async () => {
  const { address } = await startNode('a')
  await expect(route([address], address)).rejects.toMatchObject({ code: 'EADDRINUSE' })
  const open = await startRelay(address)
  expect(await (await open()).ask()).toBe('a')
})
