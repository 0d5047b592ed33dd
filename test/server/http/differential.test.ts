// The fast path and Node's parser must agree on every request boundary and every response, or a proxy in front of the
// node could be made to confuse the requests of different clients. The same packets are sent to two servers, of which
// one has no fast path.
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Hasher64, hashToHex } from '../../../src/lib/hash.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { Dispatcher } from '../../../src/server/http/ingress/dispatcher.ts'
import { parseRequestHead } from '../../../src/server/http/ingress/request-head.ts'
import { RawConnection } from '../../support/raw-http.ts'
import { seedsOr } from '../../support/seed.ts'
import { listenApp } from './harness.ts'
import { ALLOWED_ORIGIN, conversationOf } from './request-generator.ts'

const SEEDS = seedsOr(400)

const digestOf = (value: object): number =>
  1 + Number.parseInt(hashToHex(new Hasher64().latin1(JSON.stringify(value)).finish()).slice(0, 8), 16)

/**
 * Opens a server whose node responds synchronously, with a digest of the request as the revision. Each response thus
 * identifies its request and body, and does not depend on the order in which pipelined requests run.
 */
async function openServer(usesFastPath: boolean) {
  const { app, node, port, logged } = await listenApp({ usesFastPath, allowedOrigins: [ALLOWED_ORIGIN] })
  node.write = (command, _timeoutMs, done) => {
    const revision = digestOf({ ...command, by: 'by' in command ? String(command.by) : undefined })
    if (command.op === 'put') done({ kind: 'put', revision, isCreated: true, previous: undefined })
    else done({ kind: 'precondition-failed', revision, currentRevision: revision })
  }
  node.read = (key, options, done) => {
    const revisions = { createRevision: 1, modRevision: 7, version: 1 }
    const entry = { key, value: Buffer.from(key, 'latin1'), contentType: '', lease: '', ...revisions }
    done({ entry, revision: digestOf({ key, options }), stalenessMs: undefined })
  }
  const { server } = app.server
  const counts = { byNode: 0 }
  server.on('request', () => counts.byNode++)
  return { server, port, logged, counts }
}

function spyOnRequests() {
  const spy = vi.spyOn(Dispatcher.prototype, 'receive')
  onTestFinished(() => spy.mockRestore())
  return spy
}

/** Sends each packet after the server has processed the previous one, then half-closes the connection. */
async function converse(
  { server, port }: Awaited<ReturnType<typeof openServer>>,
  spy: ReturnType<typeof spyOnRequests>,
  packets: readonly string[],
) {
  spy.mockClear()
  const [[peer], client] = await Promise.all([
    once(server, 'connection') as Promise<[Socket]>,
    RawConnection.open(port),
  ])
  let isCutShort = false
  // Node's server closes a connection without a response if a malformed request follows one that is still pending.
  const onClientError = (): void => void (isCutShort ||= peer.destroyed)
  server.on('clientError', onClientError)
  let sentBytes = 0
  for (const packet of packets) {
    if (!peer.writable) break
    client.send(packet)
    sentBytes += packet.length
    while (peer.bytesRead < sentBytes && peer.writable) await nextTurn()
    await nextTurn()
  }
  client.socket.end()
  const responses = (await client.closed()).toString('latin1').replaceAll(/^Date: .* GMT\r\n/gm, 'Date\r\n')
  client.close()
  if (!peer.closed) await new Promise((resolve) => peer.once('close', resolve))
  server.off('clientError', onClientError)
  const requests = spy.mock.calls.map(([{ method, target, route, headers }]) => ({ method, target, route, headers }))
  return { requests, responses, isCutShort }
}

describe('the fast path and Node’s parser', () => {
  it('agree on random conversations', async () => {
    const [fast, reference, spy] = [await openServer(true), await openServer(false), spyOnRequests()]
    let requestCount = 0
    let cutShortCount = 0
    for (const seed of SEEDS) {
      const packets = conversationOf(new Prng(seed))
      const found = await converse(fast, spy, packets)
      const expected = await converse(reference, spy, packets)
      const context = `SEED=${seed}: ${JSON.stringify(packets.map((packet) => packet.slice(0, 300)))}`
      expect(found.requests, context).toEqual(expected.requests)
      // Whether a response is still pending at that point depends on timing, so either side may lack its last ones.
      const shortest = Math.min(...[found, expected].map((one) => (one.isCutShort ? one.responses.length : Infinity)))
      expect(found.responses.slice(0, shortest), context).toBe(expected.responses.slice(0, shortest))
      requestCount += found.requests.length
      if (shortest !== Infinity) cutShortCount++
    }
    expect([...fast.logged, ...reference.logged]).toEqual([])
    if (SEEDS.length < 400) return
    // The comparison is meaningful only if both the fast path and the handover are used often.
    expect(fast.counts.byNode / requestCount).toBeGreaterThan(0.2)
    expect(fast.counts.byNode / requestCount).toBeLessThan(0.6)
    expect(cutShortCount / SEEDS.length).toBeLessThan(0.15)
  })

  it.each([
    ['the method', 'PU@ /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n'],
    ['the key', 'GET /v1/kv/a@b HTTP/1.1\r\nHost: localhost\r\n\r\n'],
    ['the query', 'GET /v1/kv/a?b@c HTTP/1.1\r\nHost: localhost\r\n\r\n'],
    ['a header name', 'GET /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nA@b: c\r\n\r\n'],
    ['a header value', 'PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Type:@a@b@\r\n\r\n'],
    ['Content-Length', 'PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length:@0\r\n\r\n'],
    ['Connection', 'GET /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nConnection:@keep-alive\r\n\r\n'],
  ])('agree on every byte that the fast path accepts in %s', async (_where, template) => {
    const [fast, reference, spy] = [await openServer(true), await openServer(false), spyOnRequests()]
    const packets = Array.from({ length: 256 }, (_, byte) => template.split('@').join(String.fromCharCode(byte)))
      .map((text) => ({ text, head: parseRequestHead(Buffer.from(text, 'latin1'), undefined) }))
      .flatMap(({ text, head }) => (head === undefined ? [] : [text + 'x'.repeat(head.fields.bodyLength)]))
    const found = await converse(fast, spy, packets)
    expect(found).toEqual(await converse(reference, spy, packets))
    expect(packets.length).toBeGreaterThan(0)
    expect([found.requests.length, fast.counts.byNode]).toEqual([packets.length, 0])
  })
})
