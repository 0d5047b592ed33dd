// Whatever a connection remembers from its previous request must not show. Every header changes from each of its values
// to each other one on a single connection, and every request must have the same effect as on a new connection.
import { connect as connectHttp2 } from 'node:http2'
import { once } from 'node:events'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import pino from 'pino'
import { expect, it, onTestFinished, vi } from 'vitest'
import { BATCH_MEDIA_TYPE, decodeBatchResponse, encodeBatchRequest } from '../../../src/api/codec/batch-codec.ts'
import { Client } from '../../../src/client/index.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { AuditLog } from '../../../src/node/auth/audit.ts'
import { CallerRecord } from '../../../src/server/callers/caller-record.ts'
import { Sender } from '../../../src/server/callers/sender.ts'
import { loadConfig } from '../../../src/server/config/index.ts'
import { RangeRequest } from '../../../src/server/etcd/messages.ts'
import { encode } from '../../../src/server/etcd/protobuf.ts'
import { startWith } from '../../../src/server/start-node.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { RawConnection } from '../../support/raw-http.ts'
import { SEED } from '../../support/seed.ts'
import { openTls } from '../../support/tls-connection.ts'
import { TOKEN } from '../../support/tls-node.ts'
import { startIssuer } from '../jwt/issuer.ts'
import { VIA_NODE } from './harness.ts'

const authority = await CertificateAuthority.create('Test')
const AS_ALICE = { ca: authority.cert, ...(await authority.issue({ name: 'alice' })) }
const ACCOUNTS = { alice: 'a', bob: 'b', 'app.web': 'a' }

/** Starts a node with every feature that reads a header. Each account may use one key. */
async function start() {
  const issuer = await startIssuer()
  const { cert, key } = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
  const flags = {
    name: 'n1',
    'data-dir': join(issuer.directory, 'data'),
    'initial-cluster': 'n1=127.0.0.1:7701',
    listen: '127.0.0.1:0',
    'ballast-size': '0',
    'admin-token-file': issuer.write('token', TOKEN),
    'audit-file': join(issuer.directory, 'audit'),
    'jwt-issuers-file': issuer.file,
    'tls-cert': issuer.write('cert', cert),
    'tls-key': issuer.write('key', key),
    'tls-client-ca': issuer.write('ca', authority.cert),
    tls: 'accept',
    'tls-client-account': 'common-name',
    'trusted-proxies': '127.0.0.1',
    'allowed-origins': 'https://a.example',
  }
  const { config } = loadConfig({ flags, env: {} })
  const node = await startWith(config, pino({ level: 'silent' }), { hasHttp: true, hasPeers: false })
  onTestFinished(() => node.close())
  const { port } = node.httpAddress
  const admin = new Client({ endpoints: [`http://127.0.0.1:${port}`], token: TOKEN, timeoutMs: 60_000 })
  for (const [name, prefix] of Object.entries(ACCOUNTS)) {
    const role = { grants: [{ prefix, allow: ['read', 'write'] }] }
    await admin.auth.change({ roles: { [name]: role }, accounts: { [name]: { roles: [name] } } })
    await admin.put(prefix, 'value')
  }
  const tokenOf = async (account) => (await admin.auth.createToken(account)).token
  const tokens = [await tokenOf('alice'), await tokenOf('alice'), await tokenOf('bob'), await issuer.sign()]
  const { revision } = await admin.get('a')
  await admin.close()
  // A node knows the account of a JWT only once it has verified that.
  const verified = await fetch(`http://127.0.0.1:${port}/v1/kv/a`, {
    headers: { authorization: `Bearer ${tokens[3]}` },
  })
  expect(await verified.text()).toBe('value')
  return { port, tokens: [...tokens, `qt_${'x'.repeat(43)}`], etag: `"${revision}"` }
}

/** The first value of a header is the usual one. Several have the same length, or differ only in case or at the end. */
const callerHeaders = (tokens) => ({
  authorization: [...tokens.map((token) => `Bearer ${token}`), undefined, 'Basic eDp5'],
  'x-forwarded-for': [undefined, '10.0.0.1', '10.0.0.2', '10.0.0.1, 10.0.0.2'],
  'quorate-client': [undefined, 'web', 'Web', 'web2', ''],
})

const httpHeaders = ({ tokens, etag }) => ({
  host: ['localhost', '127.0.0.1', 'b.example', 'no/host'],
  ...callerHeaders(tokens),
  origin: [undefined, 'http://localhost', 'https://a.example', 'https://b.example'],
  accept: [undefined, 'application/json', 'text/plain'],
  'if-match': [undefined, etag, '"0"'],
  'if-none-match': [undefined, etag, '*'],
  'content-encoding': [undefined, 'gzip'],
  'quorate-store': [undefined, 'other'],
  connection: [undefined, 'keep-alive', 'close'],
})

const read = (key) => ({ op: 'read', key, consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined })
const BATCH = Buffer.from(encodeBatchRequest([read('a'), read('b')])).toString('latin1')

/** None changes the store. Most have no body, so that different requests can have the same headers. */
const FAST_CALLS = [
  { line: 'GET /v1/kv/a' },
  { line: 'GET /v1/kv/b' },
  { line: 'HEAD /v1/kv/a' },
  { line: 'DELETE /v1/kv/a/missing' },
  { line: 'DELETE /v1/kv/a/missing?client=one' },
  { line: 'DELETE /v1/kv/a/missing?client=two' },
  { line: 'GET /version' },
  { line: 'POST /v1/batch', type: BATCH_MEDIA_TYPE, body: BATCH },
  { line: 'POST /v1/batch', type: 'text/plain', body: BATCH },
  { line: 'POST /v1/batch', type: BATCH_MEDIA_TYPE, body: BATCH.slice(1) },
]
const ALL_CALLS = [
  ...FAST_CALLS,
  { line: 'OPTIONS /v1/kv/a' },
  { line: 'POST /v3/kv/range', type: 'application/json', body: '{"key":"YQ=="}' },
]

/** Speaks HTTP/1.1. `first` are further header lines of the connection's first request. */
function http(connection, first = '') {
  let isOpen = true
  return {
    isOpen: () => isOpen,
    close: () => connection.close(),
    async send({ call: { line, type, body = '' }, headers }) {
      const all = { ...headers, ...(type && { 'content-type': type, 'content-length': body.length }) }
      const lines = Object.entries(all).map(([name, value]) => `${name}: ${String(value)}\r\n`)
      connection.send(`${line} HTTP/1.1\r\n${lines.join('')}${first}\r\n${body}`)
      first = ''
      const response = await connection.answer({ isHead: line.startsWith('HEAD') })
      isOpen = response.headers.get('connection') !== 'close'
      const isBatch = response.headers.get('content-type') === BATCH_MEDIA_TYPE
      const content = isBatch ? decodeBatchResponse(response.body) : response.body.toString()
      return { status: response.status, headers: { ...Object.fromEntries(response.headers), date: '' }, content }
    },
  }
}

const grpcHeaders = ({ tokens }) => ({
  ...callerHeaders(tokens),
  token: [undefined, tokens[0], tokens[2]],
  'grpc-timeout': [undefined, '60S', 'soon'],
})

const GRPC_CALLS = [
  { path: '/etcdserverpb.KV/Range', key: 'a' },
  { path: '/etcdserverpb.KV/Range', key: 'b' },
  { path: '/etcdserverpb.KV/DeleteRange', key: 'a/missing' },
  { path: '/grpc.health.v1.Health/Check', key: '' },
]

function grpc(session) {
  return {
    isOpen: () => true,
    close: () => session.close(),
    async send({ call: { path, key }, headers }) {
      // The key is the first field of both requests.
      const message = encode(RangeRequest, { key: Buffer.from(key) }, 5).fill(0, 0, 5)
      message.writeUInt32BE(message.length - 5, 1)
      const stream = session.request({
        ':method': 'POST',
        ':path': path,
        'content-type': 'application/grpc',
        ...headers,
      })
      let trailers = {}
      stream.on('trailers', (received) => (trailers = received)).end(message)
      const [[head], content] = await Promise.all([once(stream, 'response'), buffer(stream)])
      const all = Object.fromEntries(Object.entries({ ...head, ...trailers, date: '' }))
      return { status: all['grpc-status'], headers: all, content }
    },
  }
}

/** A handshake is slow, so only the headers that replace or qualify the login by certificate change. */
const loginHeaders = ({ tokens }) => ({
  host: ['localhost'],
  authorization: [undefined, `Bearer ${tokens[2]}`, `Bearer ${tokens[3]}`, `Bearer ${tokens[4]}`, 'Basic eDp5'],
  'x-forwarded-for': [undefined, '10.0.0.2'],
})

const tls = async (port) => (await openTls(port, AS_ALICE)).connection
const PROTOCOLS = [
  ['the fast path', httpHeaders, FAST_CALLS, async (port) => http(await RawConnection.open(port))],
  ["Node's server", httpHeaders, ALL_CALLS, async (port) => http(await RawConnection.open(port), VIA_NODE)],
  ['both, with a client certificate', loginHeaders, ALL_CALLS, async (port) => http(await tls(port))],
  ['gRPC', grpcHeaders, GRPC_CALLS, (port) => grpc(connectHttp2(`http://127.0.0.1:${port}`))],
  [
    'gRPC with a client certificate',
    loginHeaders,
    GRPC_CALLS,
    (port) => grpc(connectHttp2(`https://127.0.0.1:${port}`, AS_ALICE)),
  ],
]

/** Returns a series of requests for each call that precedes another, and for each change of one header. */
function* seriesOf(values, calls, prng) {
  const usual = Object.entries(values).flatMap(([name, [value]]) => (value === undefined ? [] : [[name, value]]))
  for (const first of calls)
    yield calls.flatMap((second) => [first, second]).map((call) => ({ call, headers: Object.fromEntries(usual) }))
  const callerNames = Object.keys(callerHeaders([]))
  for (const [name, own] of Object.entries(values))
    for (const [before, after] of own.flatMap((one) =>
      own.filter((other) => other !== one).map((other) => [one, other]),
    )) {
      // An invalid header would hide the effect of the others, so most keep their usual value.
      const others = Object.entries(values).map(([other, all]) => [
        other,
        prng.chance(1, callerNames.includes(other) ? 3 : 20) ? prng.pick(all) : all[0],
      ])
      const request = (value, call) => {
        const entries = Object.entries({ ...Object.fromEntries(others), [name]: value })
        return { call, headers: Object.fromEntries(entries.filter(([, given]) => given !== undefined)) }
      }
      const [plain] = calls
      const [one, another] = [prng.pick(calls), prng.pick(calls)]
      yield [
        request(before, plain),
        request(after, plain),
        request(before, one),
        request(after, another),
        request(after, one),
        request(before, plain),
      ]
    }
}

/** Returns a function that takes what the table of callers and the audit log have been told since its last call. */
function recordCallers() {
  const [counted, denied] = [vi.spyOn(CallerRecord.prototype, 'add'), vi.spyOn(AuditLog.prototype, 'onDenied')]
  const lookups = vi.spyOn(Sender, 'lastOn')
  onTestFinished(() => [counted, denied, lookups].forEach((spy) => spy.mockRestore()))
  return () => {
    const callers = counted.mock.contexts.map(({ identity }) => identity)
    const denials = denied.mock.calls.map(([who]) => ({ ...who }))
    // The table counts an open connection for this caller.
    const owner = callers.length === 0 ? undefined : Sender.lastOn(lookups.mock.lastCall[0]).identity()
    for (const spy of [counted, denied]) spy.mockClear()
    return { callers, denials, owner }
  }
}

it.each(PROTOCOLS)(`no request depends on the previous one: %s (SEED=${SEED})`, async (_, headersOf, calls, open) => {
  const node = await start()
  const takeRecorded = recordCallers()
  const effectOf = async (connection, request) => ({ ...(await connection.send(request)), ...takeRecorded() })
  const prng = new Prng(SEED)
  const allSeries = [...seriesOf(headersOf(node), calls, prng)]

  // Another order also reveals what the server remembers across connections.
  const expected = new Map()
  for (const request of allSeries.flat().toReversed()) {
    if (expected.has(JSON.stringify(request))) continue
    const connection = await open(node.port)
    expected.set(JSON.stringify(request), await effectOf(connection, request))
    connection.close()
  }
  const effects = [...expected.values()]
  const accounts = new Set(effects.flatMap(({ callers }) => callers.map(({ account }) => account)))
  expect([...accounts]).toEqual(expect.arrayContaining(Object.keys(ACCOUNTS)))
  expect(effects.flatMap(({ callers }) => callers.map(({ address }) => address))).toContain('10.0.0.2')
  expect(effects.flatMap(({ denials }) => denials)).not.toEqual([])

  for (const series of allSeries) {
    let connection = await open(node.port)
    for (const [at, request] of series.entries()) {
      if (!connection.isOpen()) connection = await open(node.port)
      const story = series
        .slice(0, at + 1)
        .map((sent) => JSON.stringify(sent))
        .join('\n')
      expect(await effectOf(connection, request), story).toEqual(expected.get(JSON.stringify(request)))
    }
    connection.close()
  }
})
