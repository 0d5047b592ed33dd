// Runs the configurations in scripts/deploy with nginx and HAProxy. Only their addresses are changed.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { Agent, request } from 'undici'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { bytes, Client as GrpcClient } from '../../server/etcd/harness.ts'
import { programFor } from '../../support/programs.ts'
import { claimBlock, RealCluster, until } from '../../support/real-cluster.ts'
import { pauseFor } from '../../support/scale.ts'
import { call, StoreCluster } from '../../support/store-cluster.ts'
import { skipUnlessLinux } from '../../support/systems.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-proxies-'))
let cluster
let nextPort
beforeAll(async () => {
  nextPort = (await claimBlock()) + 1
  cluster = await RealCluster.create({ flags: ['--shutdown-delay', '2s', '--trusted-proxies', '127.0.0.1'] })
  await Promise.all(cluster.nodes.map(start))
})
afterAll(async () => {
  await cluster.close()
  rmSync(directory, { recursive: true })
})

const start = (node) => node.start(['--audit-file', join(directory, `${node.name}.audit`)]).ready()

function nginxArguments(text) {
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${directory};`)
  const main = `daemon off; master_process off; pid ${directory}/pid; events {} http { access_log off; ${paths.join(' ')}`
  writeFileSync(join(directory, 'nginx.conf'), `${main}\n${text}}`)
  return ['-e', 'stderr', '-c', join(directory, 'nginx.conf')]
}

function haproxyArguments(text) {
  writeFileSync(join(directory, 'haproxy.cfg'), text)
  return ['-db', '-f', join(directory, 'haproxy.cfg')]
}

const PROXIES = {
  nginx: { file: 'nginx.conf', argumentsFor: nginxArguments },
  haproxy: { file: 'haproxy.cfg', argumentsFor: haproxyArguments },
}

function isListening(port) {
  const socket = connect(port, '127.0.0.1')
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}

async function startProxy(
  context,
  name,
  text = readFileSync(`scripts/deploy/${PROXIES[name].file}`, 'utf8'),
  nodes = cluster,
) {
  const program = programFor(context, name)
  const [http, grpc] = [nextPort++, nextPort++]
  const local = text
    .replaceAll(/10\.0\.0\.(\d):7700/g, (_, number) => new URL(nodes.node(`n${number}`).url).host)
    .replaceAll(/(listen |bind ):?7700/g, (_, word) => `${word}127.0.0.1:${http}`)
    .replace('listen 2379', `listen 127.0.0.1:${grpc}`)
  const proxy = spawn(program, PROXIES[name].argumentsFor(local), { stdio: ['ignore', 'ignore', 'pipe'] })
  const exited = once(proxy, 'exit')
  onTestFinished(async () => {
    proxy.kill('SIGKILL')
    await exited
  })
  let log = ''
  proxy.stderr.on('data', (chunk) => (log += chunk))
  const url = `http://127.0.0.1:${http}`
  await until(
    () => `${name} listens: ${log}`,
    () => proxy.exitCode !== null || isListening(http),
  )
  expect(proxy.exitCode, log).toBeNull()
  return { url, grpcUrl: text.includes('2379') ? `http://127.0.0.1:${grpc}` : url }
}

function clientsOf({ url, grpcUrl }) {
  // With discovery, the client would bypass the proxy.
  const client = new Client({ endpoints: url, followAdvertised: false, timeoutMs: 60_000 })
  const grpc = new GrpcClient(grpcUrl)
  onTestFinished(() => (grpc.close(), client.close()))
  return { client, grpc }
}

const FATAL_KEY = 'breaks-the-connection'

/** Stands in for the cluster. A node that is sent FATAL_KEY breaks the connection, and those in `dead` accept none. */
async function failingNodes(dead = []) {
  const nodes = { fatalRequests: 0, node: (name) => ({ url: urls[name] }) }
  const urls = {}
  for (const { name, url } of cluster.nodes) {
    const port = nextPort++
    urls[name] = `http://127.0.0.1:${port}`
    if (dead.includes(name)) continue
    const server = createServer((socket) => {
      const upstream = connect(Number(new URL(url).port), '127.0.0.1')
      socket.on('data', (chunk) => {
        if (chunk.includes(FATAL_KEY)) {
          nodes.fatalRequests++
          socket.destroy()
        } else upstream.write(chunk)
      })
      socket.on('close', () => upstream.destroy())
      pipeline(upstream, socket, () => socket.destroy())
    })
    await once(server.listen(port, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
  }
  return nodes
}

describe.each(Object.keys(PROXIES))('through %s', (name) => {
  it('large values, unusual keys, waits and gRPC streams work', async (context) => {
    const proxy = await startProxy(context, name)
    const { client, grpc } = clientsOf(proxy)
    for (const key of [`${name}//a/../b %2F?#`, `../../${name}`, `${name}\0`, `${name}${'é'.repeat(2_000)}`]) {
      await client.put(key, new Uint8Array(1_500_000))
      expect((await client.get(key)).value).toHaveLength(1_500_000)
    }

    const watch = grpc.stream('Watch/Watch')
    watch.send({ create_request: { key: bytes(name) } })
    expect(await watch.next()).toMatchObject({ created: true })
    const { revision } = await client.put(`${name}/before`, '')
    const waiting = fetch(`${proxy.url}/v1/kv/${name}?wait=60s&after=${revision}`)
    await grpc.call('KV/Put', { key: bytes(name), value: bytes('arrived') })
    expect(await (await waiting).text()).toBe('arrived')
    expect(String((await watch.next()).events[0].kv.value)).toBe('arrived')
  })

  it.for(['PUT', 'DELETE', 'POST', 'gRPC'])(
    'a %s that a node has received is not sent again',
    async (method, context) => {
      const nodes = await failingNodes()
      const proxy = await startProxy(context, name, undefined, nodes)
      if (method === 'gRPC')
        await expect(clientsOf(proxy).grpc.call('KV/Put', { key: bytes(FATAL_KEY) })).rejects.toThrow()
      else expect((await fetch(`${proxy.url}/v1/kv/${FATAL_KEY}`, { method })).status).toBe(502)
      expect(nodes.fatalRequests).toBe(1)
    },
  )

  it('a write passes dead nodes with its key and body intact', async (context) => {
    const proxy = await startProxy(context, name, undefined, await failingNodes(['n1', 'n2']))
    const { client, grpc } = clientsOf(proxy)
    const body = 'x'.repeat(500_000)
    const response = await fetch(`${proxy.url}/v1/kv/dead//${name}%2F%3F?timeout=60s`, { method: 'PUT', body })
    expect(response.status).toBe(201)
    expect((await client.get(`dead//${name}/?`)).text()).toBe(body)
    await grpc.call('KV/Put', { key: bytes(`dead/${name}`) })
  })

  it('no request fails during a rolling restart, and watches and locks continue', async (context) => {
    const proxy = await startProxy(context, name)
    const { client, grpc } = clientsOf(proxy)
    const prefix = `restart/${name}/`
    const { revision } = await client.put(prefix, '')
    const [written, seen] = [[], []]
    const watching = (async () => {
      for await (const event of client.watch({ prefix, revision: revision + 1 })) {
        if (event.kind === 'put' && event.keyText === `${prefix}end`) return
        if (event.kind === 'put') seen.push(event.keyText)
      }
    })()
    const writers = {
      client: (key) => client.put(key, '1'),
      grpc: (key) => grpc.call('KV/Put', { key: bytes(key), value: bytes('1') }),
      http: async (key) => {
        const response = await fetch(`${proxy.url}/v1/kv/${key}?timeout=60s`, { method: 'PUT', body: '1' })
        if (!response.ok) throw new Error(await response.text())
      },
    }
    const failures = []
    const state = { isRestarting: true }
    const writing = Object.entries(writers).map(async ([kind, put]) => {
      for (let number = 0; state.isRestarting; number++) {
        const key = `${prefix}${kind}/${number}`
        await put(key).then(
          () => written.push(key),
          (error) => failures.push(`${new Date().toISOString()} ${key}: ${error.message}`),
        )
        await pauseFor(50)
      }
    })

    await client.withLock(name, async (lock) => {
      for (const node of cluster.nodes) {
        expect(await node.stop('SIGTERM')).toBe(0)
        await start(node)
      }
      state.isRestarting = false
      await Promise.all(writing)
      await client.put(`${prefix}end`, '', { fence: lock })
    })
    await watching
    // nginx does not retry a gRPC call that crosses a node's GOAWAY. The watch shows that such a call had no effect.
    const crossed = failures.filter((failure) => name === 'nginx' && /grpc\/\d+: bad gateway$/.test(failure))
    expect(failures, cluster.nodes.map((node) => node.output).join('')).toEqual(crossed.slice(0, cluster.nodes.length))
    expect(new Set(seen)).toEqual(new Set(written))
    expect(seen).toHaveLength(written.length)
    expect(written.length).toBeGreaterThan(10)
  })

  // Only Linux routes all of 127.0.0.0/8 to the loopback interface.
  it('the audit trail names the client, not its own header', async (context) => {
    skipUnlessLinux(context)
    const { url } = await startProxy(context, name)
    const localAddress = name === 'nginx' ? '127.0.0.2' : '127.0.0.3'
    const dispatcher = new Agent({ localAddress })
    onTestFinished(() => dispatcher.close())
    const headers = { origin: 'https://other.example', 'x-forwarded-for': '192.0.2.1' }
    expect((await request(`${url}/v1/kv/a`, { dispatcher, headers })).statusCode).toBe(403)
    const files = readdirSync(directory).filter((file) => file.endsWith('.audit'))
    const trail = () => files.map((file) => readFileSync(join(directory, file), 'utf8')).join('')
    await expect.poll(trail).toContain(`"address":"${localAddress}"`)
  })
})

it('nginx tries every node for a read, and then gives up', async (context) => {
  const nodes = await failingNodes()
  const { url } = await startProxy(context, 'nginx', undefined, nodes)
  expect((await fetch(`${url}/v1/kv/${FATAL_KEY}`)).status).toBe(502)
  expect(nodes.fatalRequests).toBe(3)
})

it("nginx's default Host header is rejected with the directive to set", async (context) => {
  const text = 'upstream kv { server 10.0.0.1:7700; } server { listen 7700; location / { proxy_pass http://kv; } }'
  const { url } = await startProxy(context, 'nginx', text)
  const response = await fetch(`${url}/v1/status`)
  expect(response.status).toBe(403)
  expect((await response.json()).detail).toContain('proxy_set_header Host $http_host')
})

it('nodes that require HTTPS and have full disks pass their probes, and serve through HAProxy', async (context) => {
  programFor(context, 'haproxy')
  const authority = await CertificateAuthority.create('Quorate test')
  const { cert, key } = await authority.issue({ name: 'all machines', hosts: ['127.0.0.1'] })
  const files = { 'ca.pem': authority.cert, 'cert.pem': cert, 'key.pem': key, 'proxy.pem': `${cert}\n${key}` }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text)
  const full = await StoreCluster.start()
  onTestFinished(() => full.close())
  await full.createStore('orders', { on: ['n1'] })
  const lease = await full.succeed('POST', '/v1/leases', { ttl: '1h' })
  await full.succeed('PUT', '/v1/kv/setting', 'on')
  await Promise.all(full.machines.map(({ name }) => full.kill(name)))
  const tls = ['--tls', 'require', '--tls-cert', join(directory, 'cert.pem'), '--tls-key', join(directory, 'key.pem')]
  for (const machine of full.machines) machine.start([...tls, '--space-reserve', '1024GiB', '--store-wait', '1h'])
  for (const { url } of full.machines)
    await expect.poll(() => call('GET', `${url}/health?exclude=NOSPACE&stores`)).toMatchObject({ status: 200 })
  const { bavail, bsize } = statfsSync(full.machines[0].dataDir)
  context.skip(bavail * bsize >= 2 ** 40, 'this disk has more free space than the largest reserve')
  for (const { url } of full.machines) expect(await call('GET', `${url}/readyz?stores`)).toMatchObject({ status: 503 })

  const text = readFileSync('scripts/deploy/haproxy.cfg', 'utf8').replace(/# (setenv TLS_DIR) .*/, `$1 ${directory}`)
  const [, probe] = /httpchk GET (\S+)/.exec(text)
  for (const { url } of full.machines) expect(await call('GET', url + probe)).toMatchObject({ status: 200 })
  const url = (await startProxy(context, 'haproxy', text, full.main)).url.replace('http:', 'https:')
  await using client = new Client({
    endpoints: url,
    followAdvertised: false,
    timeoutMs: 60_000,
    tls: { ca: authority.cert },
  })
  const grpc = new GrpcClient(url, {}, { ca: authority.cert })
  onTestFinished(() => grpc.close())
  await expect(grpc.call('KV/Put', { key: bytes('other') })).rejects.toThrow('space exceeded')
  expect((await client.get('setting')).text()).toBe('on')
  expect(await client.keepLeaseAlive(lease.id)).toBe(3_600_000)
  expect((await grpc.call('KV/Range', { key: bytes('setting') })).kvs).toHaveLength(1)
})

it('transactions, locks and elections work through an nginx that weakens ETags and rejects %2F', async (context) => {
  const inner = `127.0.0.1:${nextPort++}`
  const proxy = await startProxy(
    context,
    'nginx',
    `proxy_http_version 1.1; proxy_buffering off;
    server {
      listen 7700; gunzip on;
      if ($request_uri ~* "^[^?]*%2F") { return 404; }
      location / { proxy_pass http://${inner}/; proxy_set_header Accept-Encoding gzip; }
    }
    server {
      listen ${inner}; gzip on; gzip_types application/json; gzip_min_length 0;
      location / { proxy_pass http://10.0.0.1:7700; }
    }`,
  )
  const { client } = clientsOf(proxy)
  const { revision } = await client.putJson('stock', 10)
  expect((await fetch(`${proxy.url}/v1/kv/stock`)).headers.get('etag')).toBe(`W/"${revision}"`)
  await client.transaction(async (tx) => tx.putJson('stock', (await tx.getJson('stock')) - 1))
  expect(await client.get('stock', { revision })).toMatchObject({ revision })
  await using sessionless = new Client({
    endpoints: proxy.url,
    followAdvertised: false,
    sessions: false,
    timeoutMs: 60_000,
  })
  expect((await sessionless.put('stock', '', { prev: true })).previous.text()).toBe('9')

  for (const name of ['invoices/42', 'users/zoë@example.org/a b', 'jobs/']) {
    const lock = await client.lock(name)
    const waiting = client.withLock(name, () => 'acquired')
    await expect.poll(() => client.lockInfo(name)).toMatchObject({ queue: [{}] })
    await sessionless.put('fenced', '', { fence: lock })
    await lock.release()
    expect(await waiting).toBe('acquired')
    await client.election(name).campaign('me')
    expect((await client.election(name).leader()).text()).toBe('me')
  }
})
