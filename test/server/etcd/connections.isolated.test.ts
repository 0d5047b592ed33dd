// Connections that send garbage, too much or nothing: they are closed, use little memory and do not affect other
// clients.
import { constants } from 'node:http2'
import { connect } from 'node:net'
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { WIRE_LIMITS } from '../../../src/api/limits.ts'
import { timeoutOf } from '../../../src/server/etcd/call-state.ts'
import { METHODS } from '../../../src/server/etcd/methods.ts'
import { bytes, frame, openNode } from './harness.ts'

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
/** An empty SETTINGS frame. */
const SETTINGS = Buffer.from('000000040000000000', 'hex')

let node
let etcd
beforeAll(async () => {
  node = await openNode()
  etcd = node.open()
})

/** Resolves with the received data when the connection closes. */
function converse(...pieces) {
  const socket = connect(node.port, '127.0.0.1')
  onTestFinished(() => socket.destroy())
  const received = []
  socket.on('data', (chunk) => received.push(chunk))
  const ended = new Promise((resolve) => {
    socket.on('error', () => {})
    socket.on('close', () => resolve(Buffer.concat(received)))
  })
  const send = async () => {
    for (const piece of pieces) {
      socket.write(piece)
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
  return { socket, ended, sent: send() }
}

const works = () => etcd.call('KV/Put', { key: bytes('works') })
const PUT = '/etcdserverpb.KV/Put'
const request = (value) => frame(METHODS.get(PUT).request, { key: bytes('a'), value: Buffer.from(value) })

it('detects a fragmented HTTP/2 preface, and still serves HTTP/1.1 requests with the same first letter', async () => {
  const client = converse(...PREFACE.split(''), SETTINGS)
  await client.sent
  await expect.poll(() => client.socket.bytesRead).toBeGreaterThan(8)
  client.socket.destroy()
  const body = 'x'
  const put = converse(
    'P',
    `UT /v1/kv/p HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: 1\r\n\r\n${body}`,
  )
  expect(String(await put.ended)).toMatch(/^HTTP\/1.1 201 /)
})

it('closes a connection that sends garbage or goes silent', async () => {
  const tooLong = Buffer.from('ffffff000000000001', 'hex')
  const connections = [
    converse(PREFACE, Buffer.alloc(2_000, 0xff)),
    converse(PREFACE, SETTINGS, tooLong, Buffer.alloc(100_000)),
    converse(PREFACE, SETTINGS),
    converse(PREFACE.slice(0, 10)),
  ]
  await Promise.all(connections.map(({ ended }) => ended))
  await works()
})

it('rejects malformed, oversized, compressed and truncated messages', async () => {
  const tooLong = Buffer.from('00ffffffff', 'hex')
  await expect(etcd.raw(PUT, tooLong)).rejects.toMatchObject({
    code: 8,
    message: expect.stringContaining('larger than max'),
  })
  await expect(etcd.raw(PUT, Buffer.from('010000000100', 'hex'))).rejects.toMatchObject({ code: 12 })
  await expect(etcd.raw(PUT, request('abc').subarray(0, -1))).rejects.toMatchObject({ code: 13 })
  await expect(etcd.raw(PUT, Buffer.alloc(0))).rejects.toMatchObject({ code: 13 })
  await expect(etcd.raw(PUT, Buffer.from('0000000003ffffff', 'hex'))).rejects.toMatchObject({ code: 3 })
  await works()
})

it('tells other HTTP/2 clients that only gRPC is served', async () => {
  const stream = etcd.session.request({ ':path': '/v1/kv/a' })
  const [headers, body] = await Promise.all([
    new Promise((resolve) => stream.on('response', resolve)),
    new Promise((resolve) => stream.on('data', resolve)),
  ])
  expect(headers[':status']).toBe(415)
  expect(String(body)).toContain('HTTP/1.1')
})

it('limits the uploads of one connection, and serves other connections meanwhile', async () => {
  const greedy = node.open()
  const unfinished = request(Buffer.alloc(1_048_000)).subarray(0, -1)
  const calls = Array.from({ length: 140 }, () => {
    const { stream, result } = greedy.stream('KV/Put')
    stream.write(unfinished)
    return result
  })
  // Stalled uploads are reset while others wait for their memory.
  const refusals = calls.map((call) => call.then(({ code }) => code, String))
  expect(String(await Promise.race(refusals))).toMatch(/NGHTTP2_INTERNAL_ERROR/)
  await etcd.call('KV/Put', { key: bytes('large'), value: Buffer.alloc(1_000_000) })
  greedy.close()
})

it('stops reading from a client that does not read its responses', async () => {
  const { stream, next } = node.open().stream('Lease/LeaseKeepAlive')
  stream.pause()
  // Most of each request is an unknown field.
  const padded = Buffer.concat([Buffer.from('0000000404a2068008', 'hex'), Buffer.alloc(1_024)])
  let sent = 0
  const sending = (async () => {
    for (; sent < 6_000; sent++) await new Promise((resolve) => stream.write(padded, resolve))
  })()
  let before
  const waits = () => {
    const last = before
    before = sent
    return sent > 0 && sent === last
  }
  await expect.poll(waits, { interval: 300, timeout: 30_000 }).toBe(true)
  expect(sent).toBeLessThan(6_000)
  stream.resume()
  for (let count = 0; count < 6_000; count++) await next()
  await sending
})

it('keeps an unread stream open while no request waits for memory, and delivers its events later', async () => {
  const call = node.open().stream('Watch/Watch')
  for (let count = 0; count < 150; count++) call.send({ create_request: { key: bytes('huge') } })
  for (let count = 0; count < 150; count++) await call.next()
  call.stream.pause()
  await etcd.call('KV/Put', { key: bytes('huge'), value: Buffer.alloc(1_000_000) })
  await works()
  call.stream.resume()
  const ids = new Set()
  for (let count = 0; count < 150; count++) ids.add((await call.next()).watch_id)
  expect(ids.size).toBe(150)
})

it('limits the watches of a connection, and releases those of a closed stream', async () => {
  const greedy = node.open()
  let call = greedy.stream('Watch/Watch')
  const last = async (count) => {
    for (let at = 0; at < count; at++) call.send({ create_request: { key: bytes('w'), start_revision: 1_000_000 } })
    let response
    for (let at = 0; at < count; at++) response = await call.next()
    return response
  }
  expect(await last(5_000)).toMatchObject({ created: true, canceled: false })
  expect(await last(500)).toMatchObject({
    canceled: true,
    cancel_reason: expect.stringContaining('[limit=etcd-watches]'),
  })
  const other = etcd.stream('Watch/Watch')
  other.send({ create_request: { key: bytes('w') } })
  expect(await other.next()).toMatchObject({ created: true, canceled: false })
  call.stream.close(constants.NGHTTP2_CANCEL)
  call = greedy.stream('Watch/Watch')
  await expect.poll(() => last(1)).toMatchObject({ created: true, canceled: false })
  greedy.close()
})

it('closes a unary call whose client never finishes its request, and leaves idle streams open', async () => {
  const client = node.open()
  const watch = client.stream('Watch/Watch')
  const call = client.stream('KV/Put')
  // Streams of the client and the server share this method. The stall timeout of 90 seconds becomes a millisecond.
  const prototype = Object.getPrototypeOf(Object.getPrototypeOf(call.stream))
  const real = prototype.setTimeout
  const spy = vi.spyOn(prototype, 'setTimeout').mockImplementation(function (delayMs, callback) {
    return real.call(this, delayMs === 90_000 ? 1 : delayMs, callback)
  })
  onTestFinished(() => spy.mockRestore())
  await expect(call.result).rejects.toThrow()
  watch.send({ create_request: { key: bytes('idle') } })
  expect(await watch.next()).toMatchObject({ created: true })
  client.close()
  await watch.result.catch(() => {})
})

it.each([
  ['4999871u', 4_999.871],
  ['2S', 2_000],
  ['1n', 1],
  ['99999999H', WIRE_LIMITS.timeoutMsMax],
  ...[undefined, '', 'S', '5', '5x', '-5S', '1.5S', '123456789m', ['1S', '2S']].map((header) => [
    header,
    WIRE_LIMITS.timeoutMsDefault,
  ]),
])('reads the grpc-timeout %j as %d ms', (header, timeoutMs) => {
  expect(timeoutOf(header)).toBeCloseTo(timeoutMs)
})

it('releases calls that the client resets, and limits the calls of a connection', async () => {
  const client = node.open()
  const streams = Array.from({ length: 900 }, () => client.stream('Watch/Watch'))
  for (const { stream } of streams) stream.close()
  await Promise.all(streams.map(({ result }) => result.catch(() => {})))
  await works()
})

it('ends a half-closed watch stream once it has no watch left', async () => {
  const create = { create_request: { key: bytes('half') } }
  const [open, cancelled, rejected] = Array.from({ length: 3 }, () => etcd.stream('Watch/Watch'))
  for (const call of [open, cancelled]) call.send(create)
  cancelled.send({ cancel_request: { watch_id: 0 } })
  rejected.send({ create_request: { key: bytes('b'), range_end: bytes('a') } })
  for (const call of [open, cancelled, rejected]) call.end()
  for (const call of [cancelled, rejected]) {
    expect(await call.result).toMatchObject({ code: 14, message: expect.stringContaining('no watch left') })
    expect(call.heard.at(-1)).toMatchObject({ canceled: true })
  }
  const metrics = await (await fetch(`http://127.0.0.1:${node.port}/metrics`)).text()
  expect(metrics).not.toMatch(/Watch\/Watch.*code="(?!OK)/)
  await open.next()
  await etcd.call('KV/Put', { key: bytes('half') })
  expect((await open.next()).events).toHaveLength(1)
  open.stream.close(constants.NGHTTP2_CANCEL)
})

it('serves an Unlock behind more waiters than the initial limit on calls', async () => {
  const client = node.open()
  const name = bytes('crowded')
  const { key } = await client.call('v3lockpb.Lock/Lock', { name })
  const waiters = Array.from({ length: 1_100 }, () => client.call('v3lockpb.Lock/Lock', { name }))
  await client.call('v3lockpb.Lock/Unlock', { key })
  expect(await Promise.race(waiters)).toHaveProperty('key')
  client.close()
})

it('rejects streams above the limit of a connection, and still serves its other calls', async () => {
  const client = node.open({}, { maxSessionMemory: 100 })
  const streams = []
  while (streams.length < 5_001) {
    // The client of Node.js fails its own session once it has queued 5,000 frames, so let it send them.
    if (streams.length % 500 === 0) await client.call('KV/Put', { key: bytes('works') })
    streams.push(client.stream('Watch/Watch'))
  }
  expect(await streams.at(-1).result).toMatchObject({
    code: 8,
    limit: 'etcd-streams',
    message: expect.stringContaining('too many streams'),
  })
  const { ID } = await client.call('Lease/LeaseGrant', { TTL: 600 })
  const renewals = client.stream('Lease/LeaseKeepAlive')
  renewals.send({ ID })
  expect(await Promise.race([renewals.next(), renewals.result])).toMatchObject({ TTL: 600 })
  await client.call('KV/Put', { key: bytes('works') })
  client.close()
})

it('keeps the calls of a responsive client after a GOAWAY', async () => {
  // The interval between pings becomes a millisecond. The time allowed for their acknowledgement stays long.
  const real = globalThis.setTimeout
  const spy = vi.spyOn(globalThis, 'setTimeout').mockImplementation((callback, delayMs, ...rest) => {
    return real(callback, delayMs === 20_000 ? 1 : delayMs, ...rest)
  })
  onTestFinished(() => spy.mockRestore())
  const client = node.open()
  const watch = client.stream('Watch/Watch')
  watch.send({ create_request: { key: bytes('a') } })
  await watch.next()
  let probeCount = 0
  client.session.on('ping', () => probeCount++).on('remoteSettings', () => probeCount++)
  client.session.close()
  await expect.poll(() => probeCount, { timeout: 9_000 }).toBeGreaterThan(10)
  watch.send({ progress_request: {} })
  expect(await watch.next()).toMatchObject({ watch_id: -1 })
  client.close()
})

it('rejects new calls at shutdown, ends watches so that clients reconnect, and completes pending calls', async () => {
  const other = await openNode()
  const client = other.open()
  const watch = client.stream('Watch/Watch')
  watch.send({ create_request: { key: bytes('a') } })
  await watch.next()
  const writes = Array.from({ length: 50 }, (_, at) => client.call('KV/Put', { key: bytes(`end/${at}`) }))
  await writes[0]
  const closing = other.stop()
  expect(await watch.result).toEqual({ code: 14, message: 'etcdserver: server stopped' })
  const outcomes = await Promise.allSettled(writes)
  expect(outcomes.filter(({ status }) => status !== 'fulfilled')).toEqual([])
  await closing
})
