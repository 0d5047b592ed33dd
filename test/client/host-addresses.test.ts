// Tests a client whose only endpoint is a host name with several addresses, some of which accept connections but never
// respond. Each address is a relay on loopback, in front of the same node.
import dns from 'node:dns'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Cancellation, Client, type ClientOptions } from '../../src/client/index.ts'
import { UndiciTransport } from '../../src/client/connection/undici-transport.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'
import { listenApp } from '../server/http/harness.ts'

const NAME = 'store.test'
const authority = await CertificateAuthority.create('Servers')

const NO_LEADER = JSON.stringify({ code: 'NO_LEADER', outcome: 'not-applied', retryable: true })

const STREAM_WITHOUT_LEADER =
  'HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\nquorate-node: n2\r\nquorate-term: 1\r\nconnection: close\r\n\r\n' +
  '{"event":"problem","code":"NO_LEADER","retryable":true}\n'

class Relay {
  readonly address: string
  state: 'up' | 'silent' | 'leaderless' = 'up'
  delayMs = 0
  connections = 0
  readonly sockets = new Set<Socket>()
  readonly server = createServer((socket) => this.#accept(socket))
  readonly #nodePort: number

  constructor(address: string, nodePort: number) {
    this.address = address
    this.#nodePort = nodePort
  }

  #accept(socket: Socket): void {
    this.connections++
    this.sockets.add(socket)
    const node = connect(this.#nodePort, '127.0.0.1')
    socket.on('data', (bytes) => {
      if (this.state === 'up') node.write(bytes)
      else if (this.state === 'leaderless' && bytes.includes('/v1/watch')) socket.end(STREAM_WITHOUT_LEADER)
      else if (this.state === 'leaderless')
        socket.write(
          `HTTP/1.1 503 No\r\ncontent-type: application/problem+json\r\ncontent-length: ${NO_LEADER.length}\r\n\r\n${NO_LEADER}`,
        )
    })
    node.on('data', (bytes) => this.state === 'up' && setTimeout(() => socket.write(bytes), this.delayMs))
    socket.on('error', () => node.destroy()).on('close', () => (this.sockets.delete(socket), node.destroy()))
    node.on('error', () => socket.destroy())
  }

  async close(): Promise<void> {
    for (const socket of this.sockets) socket.destroy()
    await new Promise((resolve) => this.server.close(resolve))
  }
}

async function serve(count: number, protocol = 'http') {
  const credentials = await authority.issue({ name: 'n1', hosts: [NAME] })
  const tls = { mode: 'accept' as const, needsClientCertificate: false, credentials }
  const app = await listenApp({ allowedHosts: [NAME], ...(protocol === 'https' && { tls }) })
  const relays = Array.from({ length: count }, (_, at) => new Relay(`127.0.0.${at + 2}`, app.port))
  let port = 0
  for (const { server, address } of relays) {
    await once(server.listen(port, address), 'listening')
    port = (server.address() as AddressInfo).port
  }
  const name = { relays: [...relays], error: null as Error | null }
  const realLookup = dns.lookup
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation(((host, options, callback) => {
    if (host !== NAME) return realLookup(host, options, callback)
    setImmediate(
      callback,
      name.error,
      name.relays.map(({ address }) => ({ address, family: 4 })),
    )
  }) as typeof dns.lookup)
  onTestFinished(async () => {
    lookup.mockRestore()
    await Promise.all(relays.map((relay) => relay.close()))
  })
  const url = `${protocol}://${NAME}:${port}`
  const open = (options: Partial<ClientOptions> = {}): Client => {
    const client = new Client({ endpoints: url, followAdvertised: false, tls: { ca: authority.cert }, ...options })
    onTestFinished(() => client.close())
    return client
  }
  return { relays, name, url, open, node: app.node }
}

const inParallel = (client: Client) => Promise.all(Array.from({ length: 8 }, () => client.version()))

describe.each(['http', 'https'])('over %s', (protocol) => {
  test('the first call skips a refusing and a silent address within the default timeout', async () => {
    const { relays, open } = await serve(3, protocol)
    await relays[0].close()
    relays[1].state = 'silent'
    const client = open()
    await client.put('key', 'value')
    expect((await client.get('key'))?.text()).toBe('value')
    expect(relays[1].connections).toBe(1)
  })

  test('pooled connections to an address that falls silent are replaced', async () => {
    const { relays, open } = await serve(2, protocol)
    const client = open()
    await Promise.all([inParallel(client), client.put('key', 'old')])
    expect(relays[0].sockets.size).toBeGreaterThan(3)
    relays[0].state = 'silent'
    await client.version()
    expect(await client.append('key', '!')).toBeDefined()
    expect((await client.get('key'))?.text()).toBe('old!')
    await expect.poll(() => relays[0].sockets.size).toBe(0)
  })
})

test('concurrent calls that time out at one address do not skip the next', async () => {
  const { relays, open } = await serve(2)
  relays[0].state = 'silent'
  await inParallel(open())
  expect(relays[0].connections).toBe(8)
})

test('connection replacement: a write without a session is not retried, but the next one uses another address', async () => {
  const { relays, open } = await serve(2)
  relays[0].state = 'silent'
  const client = open({ sessions: false })
  await expect(client.put('key', '1', { timeoutMs: 500 })).rejects.toMatchObject({ code: 'TIMEOUT', attempts: 1 })
  await client.put('key', '2')
})

test('a keep-alive reaches the next address before the lease is lost', async () => {
  const { relays, open, node } = await serve(2)
  const lease = await open().lease({ ttlMs: 6_000 })
  relays[0].state = 'silent'
  const received = node.writes.length
  await expect.poll(() => lease.signal.aborted || node.writes.length >= received + 2).toBe(true)
  expect(lease.signal.aborted).toBe(false)
})

test.each(['silent', 'leaderless'] as const)('a new watch skips a %s address', async (state) => {
  const { relays, open } = await serve(2)
  const { revision } = await open().put('key', 'value')
  relays[0].state = state
  await using watch = open().watch({ key: 'key', revision })
  expect((await watch.next()).value).toMatchObject({ key: 'key' })
})

test('a stream that is cancelled after a long silence is reopened at the next address', async () => {
  const { relays, url } = await serve(2)
  const transport = new UndiciTransport()
  onTestFinished(() => transport.close())
  const readUntilCancelled = async (silenceMs: number, onOpen = (): void => {}) => {
    const cancellation = new Cancellation()
    const request = { endpoint: url, method: 'GET', path: '/v1/watch?key=key', body: undefined, cancellation } as const
    const stream = await transport.stream({ ...request, headers: { accept: 'application/x-ndjson' } })
    expect(stream.status).toBe(200)
    onOpen()
    setTimeout(() => cancellation.cancel(), silenceMs)
    const read = async () => {
      for await (const chunk of stream.body) expect(chunk.length).toBeGreaterThan(0)
    }
    await expect(read()).rejects.toMatchObject({ kind: 'broken' })
  }
  await readUntilCancelled(100)
  await readUntilCancelled(7_000, () => (relays[0].state = 'silent'))
  expect(relays[1].connections).toBe(0)
  await readUntilCancelled(100)
  expect(relays[1].connections).toBeGreaterThan(0)
})

test('a call leaves an address whose node has no leader', async () => {
  const { relays, open } = await serve(2)
  relays[0].state = 'leaderless'
  expect(await open().get('key')).toBeUndefined()
})

test('a name that moves away from a silent address is resolved again', async () => {
  const { relays, name, open } = await serve(2)
  name.relays = [relays[0]]
  const client = open()
  await inParallel(client)
  relays[0].state = 'silent'
  name.relays = [relays[1]]
  await expect(client.version(undefined, { timeoutMs: 250 })).rejects.toMatchObject({ code: 'TIMEOUT' })
  await client.version()
})

test('idle connections to an IP address are replaced when one of them is silent', async () => {
  const { relays, url, open } = await serve(1)
  const client = open({ endpoints: url.replace(NAME, relays[0].address) })
  await inParallel(client)
  for (const socket of relays[0].sockets) socket.removeAllListeners('data')
  await expect(client.version(undefined, { timeoutMs: 250 })).rejects.toMatchObject({ code: 'TIMEOUT' })
  await client.version()
})

async function dropped(warmUp: (client: Client) => Promise<unknown>, options: Partial<ClientOptions> = {}) {
  const { relays, url, open } = await serve(1)
  const client = open({ endpoints: url.replace(NAME, relays[0].address), ...options })
  await warmUp(client)
  for (const socket of relays[0].sockets) socket.removeAllListeners('data')
  return client
}
const versions = (client: Client) => Promise.all(Array.from({ length: 64 }, () => client.version()))

describe('after all idle connections were dropped silently', () => {
  test('a write in a session is applied once', async () => {
    const client = await dropped((own) => own.add('n', 1))
    await client.add('n', 1)
    expect((await client.get('n'))?.text()).toBe('2')
  })

  test('a lock in a session succeeds', async () => {
    const client = await dropped((own) => own.withLock('lock', () => inParallel(own)))
    expect(await client.withLock('lock', () => 'held', { waitMs: 0 })).toBe('held')
  })

  test('calls that occupy every connection succeed', async () => {
    expect(await versions(await dropped(versions))).toHaveLength(64)
  })

  test('connection replacement: a call succeeds although other requests to the address get responses', async () => {
    const client = await dropped(inParallel, { sessions: false })
    let isDone = false
    const version = client.version().finally(() => (isDone = true))
    // These writes have their own pool, so they get a new connection.
    await expect.poll(() => client.put('key', '').then(() => isDone)).toBe(true)
    await version
  })

  test.each([
    ['a write without a session', (client) => client.put('key', 'value')],
    ['a lock', async (client) => (await client.lock('lock', { waitMs: 0 })).release()],
  ])('%s succeeds, although it is not sent twice in parallel', async (_, use) => {
    const client = await dropped(use, { sessions: false })
    // Connections count as idle after one second.
    await new Promise((resolve) => setTimeout(resolve, 1_100))
    await use(client)
  })
})

test('connect timeout: it grows until a slow handshake completes', async () => {
  const { relays, open } = await serve(1, 'https')
  relays[0].delayMs = 2_200
  await open({ timeoutMs: 60_000, sessions: false }).put('key', 'value')
  expect(relays[0].connections).toBeGreaterThan(1)
})

test('the last known addresses are used while DNS fails', async () => {
  const { name, open } = await serve(2)
  await open().put('key', 'value')
  name.error = Object.assign(new Error('getaddrinfo EAI_AGAIN'), { code: 'EAI_AGAIN', syscall: 'getaddrinfo' })
  expect((await open().get('key'))?.text()).toBe('value')
})

test('connections are kept while the name does not exist', async () => {
  const { name, open } = await serve(2)
  const client = open()
  await client.put('key', 'value')
  name.error = Object.assign(new Error('getaddrinfo ENOTFOUND'), { code: 'ENOTFOUND', syscall: 'getaddrinfo' })
  const query = vi.spyOn(dns.promises.Resolver.prototype, 'resolve4').mockRejectedValue(name.error)
  onTestFinished(() => query.mockRestore())
  // The resolver may return the known addresses until it has seen the failure.
  const failure = () => open().version(undefined, { timeoutMs: 300 }).then(String, String)
  await expect.poll(failure).toMatch(/the DNS lookup failed: getaddrinfo ENOTFOUND/)
  // A stream needs a new connection.
  await expect(client.watch({ key: 'key', timeoutMs: 300 }).ready).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  expect((await client.get('key'))?.text()).toBe('value')
})

test.each([1, 2])('a response that takes over a third of the timeout arrives, with %i addresses', async (count) => {
  const { relays, open } = await serve(count)
  for (const relay of relays) relay.delayMs = 2_000
  await open().version()
  expect(relays.filter(({ connections }) => connections > 0)).toHaveLength(count)
})

test('a request in flight continues when its address is given up, until the transport closes', async () => {
  const { relays, url } = await serve(2)
  const transport = new UndiciTransport()
  const send = (cancellation = new Cancellation()) =>
    transport.send({ endpoint: url, method: 'GET', path: '/version', headers: {}, body: undefined, cancellation })
  relays[0].state = 'silent'
  const pending = send().catch((error: unknown) => error)
  await expect.poll(() => [...relays[0].sockets].some(({ bytesRead }) => bytesRead > 0)).toBe(true)
  relays[0].state = 'leaderless'
  expect(await send()).toMatchObject({ status: 503 })
  expect(await send()).toMatchObject({ status: 200 })
  expect(await Promise.race([pending, Promise.resolve('in flight')])).toBe('in flight')
  await transport.close()
  expect(await pending).toMatchObject({ kind: 'broken' })
})
