// Tests how the client asks for pages. Binary pages give the same results as the JSON pages of older nodes.
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { BINARY_PAGE, encodePage } from '../../src/api/codec/page-codec.ts'
import { formatStoreIdentity } from '../../src/api/store-identity.ts'
import { Client } from '../../src/client/index.ts'
import { TransportError } from '../../src/client/connection/transport.ts'
import { UndiciTransport } from '../../src/client/connection/undici-transport.ts'
import { parsePage } from '../../src/client/keys/pages.ts'
import { Prng } from '../../src/lib/prng.ts'
import { Listings } from '../../src/node/reads/listings.ts'
import { casesOf, SEED } from '../support/seed.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { ModelCluster } from './model-cluster.ts'

const TIMEOUT_MS = 60_000

let cluster: ModelCluster
beforeEach(async () => {
  cluster = await ModelCluster.start()
})
afterEach(() => cluster[Symbol.asyncDispose]())

/** A client whose requests for pages pass through `exchange`. */
function clientWith(exchange, ports = {}, options = {}): Client {
  const real = new UndiciTransport()
  const send = (request) => real.send(request)
  const transport = {
    send: (request) => (request.path.startsWith('/v1/kv?') ? exchange(request, send) : send(request)),
    stream: (request) => real.stream(request),
    close: () => real.close(),
  }
  return new Client(
    { endpoints: cluster.endpoints, followAdvertised: false, timeoutMs: TIMEOUT_MS, ...options },
    { transport, ...ports },
  )
}

async function collect(listing) {
  const entries = []
  for await (const entry of listing) entries.push(entry)
  return entries
}

describe('a binary page', () => {
  test(`gives the same result as a JSON page (SEED=${SEED})`, async () => {
    const prng = new Prng(casesOf('binary pages'))
    const parts = ['a', 'b', '/', '"', '\0', '\xff', '\xc3\xa4', '\xef\xbb\xbf', '\xef\xbf\xbd', '\xe2\x80\xa8']
    const bytes = (length) => Buffer.from(Array.from({ length }, () => prng.pick(parts)).join(''), 'latin1')
    await using anonymous = cluster.client()
    await using named = cluster.client({ name: 'ädä\ufffd' }, { seed: 'another session' })
    for (let nth = 0; nth < 80; nth++) {
      await prng.pick([anonymous, named]).put(bytes(prng.between(1, 4)), bytes(prng.pick([0, 1, 5, 3_000])), {
        contentType: prng.pick([undefined, 'text/plain; charset="utf-8"']),
        ttlMs: prng.pick([undefined, 3_600_000]),
        note: prng.pick([undefined, 'why €']),
      })
    }
    cluster.node.leaseTtlMs = () => 1_234
    const types = new Set()
    const recording = (headers) => async (request, send) => {
      const response = await send({ ...request, headers: { ...request.headers, ...headers } })
      types.add(response.headers['content-type'])
      return response
    }
    await using json = clientWith(recording({ accept: 'application/json' }))
    for (let round = 0; round < 24; round++) {
      await using binary = clientWith(recording({}))
      const options = {
        limit: prng.pick([7, 1_000]),
        reverse: prng.chance(1, 2),
        keysOnly: prng.chance(1, 3),
        ...prng.pick([{}, { separator: '/' }, { revision: 40 }, { prefix: 'none' }]),
      }
      let cursor
      do {
        const page = await binary.page({ ...options, cursor })
        expect(page).toStrictEqual(await json.page({ ...options, cursor }))
        cursor = page.cursor
      } while (cursor !== undefined)
    }
    expect([...types]).toEqual([BINARY_PAGE, 'application/json'])
  })

  test('has values that are Buffers, and that do not keep the page in memory', async () => {
    let body
    await using client = clientWith(async (request, send) => {
      const response = await send(request)
      body = response.body
      return response
    })
    const sizes = [1, 100, 5_000, 200_000]
    for (const size of sizes) await client.put(`k${size}`, Buffer.alloc(size, 1))
    const { entries } = await client.page()
    body.fill(0)
    expect(entries).toHaveLength(sizes.length)
    for (const { value } of entries) {
      expect(Buffer.isBuffer(value) && value.every((byte) => byte === 1)).toBe(true)
      expect(value.buffer.byteLength).toBeLessThanOrEqual(Math.max(value.length, Buffer.poolSize))
    }
  })

  test('that is corrupt, or lacks the values, counts as a response that is not from a node', () => {
    const page = { revision: 1, keysOnly: true, cursor: undefined, entries: [], prefixes: [] }
    const body = encodePage(page, () => undefined)
    const response = { status: 200, headers: { 'content-type': BINARY_PAGE, 'quorate-revision': '1' }, body }
    const failure = expect.objectContaining({ failure: expect.objectContaining({ code: 'UNEXPECTED_ANSWER' }) })
    expect(parsePage(response, true)).toMatchObject({ revision: 1, entries: [] })
    expect(() => parsePage(response, false)).toThrow(failure)
    expect(() => parsePage({ ...response, body: body.subarray(0, -1) }, true)).toThrow(failure)
    expect(() => parsePage({ ...response, status: 502 }, true)).toThrow(failure)
  })
})

describe.each([
  ['UTF-8', (body) => Buffer.from(body.toString())],
  ['UTF-8 from Latin-1', (body) => Buffer.from(body.toString('latin1'))],
  ['base64', (body) => Buffer.from(body.toString('base64'))],
])('behind a gateway that converts binary pages to %s', (_, convert) => {
  test.each([
    ['list', (client) => collect(client.list('p/'))],
    ['list without values', (client) => collect(client.list('p/', { keysOnly: true }))],
    ['page', async (client) => (await client.page({ prefix: 'p/' })).entries],
    [
      'a mirror',
      async (client) => {
        await using mirror = client.mirror('p/')
        await mirror.ready
        return [...mirror.values()]
      },
    ],
  ])('%s gives the right result, and the client keeps asking for JSON', async (_name, read) => {
    await using direct = cluster.client({ timeoutMs: TIMEOUT_MS })
    // A revision above 127 has a byte that is not ASCII.
    await Promise.all(Array.from({ length: 200 }, () => direct.put('p/1', 'v')))
    let damaged = 0
    await using client = clientWith(async (request, send) => {
      const response = await send(request)
      if (response.headers['content-type'] !== BINARY_PAGE) return response
      damaged++
      return { ...response, body: convert(Buffer.from(response.body)) }
    })
    expect(await read(client)).toEqual(await read(direct))
    expect(damaged).toBeGreaterThan(0)
    await client.page()
    const before = damaged
    await read(client)
    expect(damaged).toBe(before)
  })
})

describe('partial pages', () => {
  test('are allowed by list and by mirrors, which continue after empty ones, but not by page', async () => {
    await using client = cluster.client({ timeoutMs: TIMEOUT_MS })
    const keys = ['p/1', 'p/2', 'p/3']
    for (const key of keys) await client.put(key, 'v')
    const list = cluster.node.list.bind(cluster.node)
    let partialPages = 0
    // Every other page is empty, and the others have one entry.
    cluster.node.list = (request, options, done) => {
      if (request.allowsPartialPage !== true) return list(request, options, done)
      const isEmpty = partialPages++ % 2 === 0
      list({ ...request, limit: 1 }, options, (page) =>
        done(isEmpty && 'items' in page ? { ...page, items: [], rest: request.range } : page),
      )
    }
    expect((await client.page({ prefix: 'p/' })).entries).toHaveLength(3)
    expect(partialPages).toBe(0)
    expect((await collect(client.list('p/'))).map(({ key }) => key)).toEqual(keys)
    expect(partialPages).toBeGreaterThanOrEqual(6)
    await using mirror = client.mirror('p/')
    await mirror.ready
    expect(keys.map((key) => mirror.get(key)?.text())).toEqual(['v', 'v', 'v'])
    expect(partialPages).toBeGreaterThanOrEqual(12)
  })
})

async function fill(count, valueOf = () => '', options = {}) {
  await using client = cluster.client({ timeoutMs: TIMEOUT_MS })
  const keys = Array.from({ length: count }, (_, at) => `k/${10_000 + at}`)
  await Promise.all(keys.map((key, at) => client.put(key, valueOf(at), options)))
  return keys
}

/** Records the pages of a client. Each takes `pageMs` on its clock, and none ends early on a busy machine. */
function recorded({ pageMs = 0, isOld = false } = {}) {
  const [clock, counts, sizes] = [new VirtualClock(), [], []]
  const client = clientWith(
    async (request, send) => {
      const headers = { ...request.headers, 'quorate-partial-page': 'false' }
      if (isOld) delete headers['quorate-page-limit']
      const response = await send({ ...request, headers })
      counts.push(parsePage(response, request.path.includes('keysOnly')).entries.length)
      sizes.push(response.body.length)
      clock.advance(pageMs)
      return response
    },
    { clock },
  )
  return { client, counts, sizes, [Symbol.asyncDispose]: () => client.close() }
}

describe('large pages', () => {
  test('are read by list only with a larger pageSize, and from nodes that support them', async () => {
    const keys = await fill(3_500)
    for (const [options, isOld, counts] of [
      [{}, false, [1_000, 1_000, 1_000, 500]],
      [{ pageSize: 2_001 }, false, [2_001, 1_499]],
      [{ pageSize: 2_001 }, true, [1_000, 1_000, 1_000, 500]],
      [{ pageSize: Number.MAX_SAFE_INTEGER, reverse: true }, false, [3_500]],
      [{ pageSize: 5_000, limit: 1_200, keysOnly: true }, false, [1_200]],
    ]) {
      await using pages = recorded({ isOld })
      const listed = (await collect(pages.client.list('k/', options))).map(({ key }) => key)
      expect(listed).toEqual(options.reverse ? keys.toReversed() : keys.slice(0, options.limit))
      expect(pages.counts).toEqual(counts)
    }
  })

  test('follow the first page of a mirror, as far as its pace allows', async () => {
    await fill(3_500)
    for (const [pageMs, counts] of [
      [0, [1_000, 2_500]],
      [200, [1_000, 1_250, 1_250]],
      [400, [1_000, 1_000, 1_000, 500]],
    ]) {
      await using pages = recorded({ pageMs })
      await using mirror = pages.client.mirror({ prefix: 'k/', timeoutMs: 1_000 })
      await mirror.ready
      expect([mirror.size, pages.counts]).toEqual([3_500, counts])
    }
  })

  test(`cost a mirror at most one page on any link that can carry ordinary pages (SEED=${SEED})`, async () => {
    const prng = new Prng(casesOf('slow links'))
    await fill(7_000, (at) => 'v'.repeat(at < 2_000 ? 20 : 1_500))
    for (let round = 0; round < 12; round++) {
      const [clock, timeoutMs] = [new VirtualClock(), prng.pick([undefined, 400, 3_000, 20_000])]
      const problems = []
      let discarded = 0
      const throttled = async (request, send) => {
        const headers = { ...request.headers, 'quorate-partial-page': 'false' }
        const response = await send({ ...request, headers, path: request.path.replace(/timeout=\w+/, 'timeout=60s') })
        // The speed changes with each page. The largest ordinary page takes up to 90 % of the timeout.
        const chunkMs = ((timeoutMs ?? 20_000) * prng.pick([0, 0.1, 0.5, 0.9])) / 100
        for (let bytes = 0; bytes < response.body.length; bytes += 16_000) {
          clock.advance(chunkMs)
          request.progress.received()
          if (!request.cancellation.isCancelled) continue
          discarded++
          throw new TransportError('broken', 'the request was cancelled')
        }
        return response
      }
      await using client = clientWith(throttled, { clock }, { timeoutMs })
      await using mirror = client.mirror('k/', { onProblem: (problem) => problems.push(problem) })
      await mirror.ready
      expect([mirror.size, problems]).toEqual([7_000, []])
      expect(discarded).toBeLessThanOrEqual(1)
    }
  })

  test.each([413, 502, 200])('are given up by a mirror whose gateway replaces them (%i)', async (status) => {
    await fill(2_500)
    let rejected = 0
    const formats = new Set()
    const gateway = async (request, send) => {
      formats.add(request.headers.accept)
      if (request.headers['quorate-page-limit'] === undefined) return send(request)
      rejected++
      return { status, headers: {}, body: Buffer.from('response too large') }
    }
    await using client = clientWith(gateway, { clock: new VirtualClock() })
    await using mirror = client.mirror('k/')
    await mirror.ready
    expect([mirror.size, rejected, formats.size]).toEqual([2_500, 1, 1])
  })

  test('do not hide that the store was replaced between two pages', async () => {
    await fill(1_500)
    let pages = 0
    const replaced = async (request, send) => {
      const response = await send(request)
      const id = (pages++ === 0 ? '1' : '2').padStart(16, '0')
      return {
        ...response,
        headers: { ...response.headers, 'quorate-store': formatStoreIdentity({ name: 'main', id }) },
      }
    }
    await using client = clientWith(replaced, { clock: new VirtualClock() })
    const load = async () => {
      for await (const { kind } of client.watch({ prefix: 'k/', initial: true })) if (kind === 'sync') break
    }
    await expect(load()).rejects.toMatchObject({ code: 'COMPACTED' })
  })

  test.each([
    ['values', 2_500, () => 'v'.repeat(2_000), {}],
    ['notes', 5_500, () => '', { note: '\u{1F600}'.repeat(200) }],
    ['a large value after a thousand others', 1_001, (at) => 'v'.repeat(at < 1_000 ? 3_500 : 1_000_000), {}],
  ])('stay within 4 MiB with %s', async (_, count, valueOf, options) => {
    await fill(count, valueOf, options)
    await using pages = recorded()
    expect(await collect(pages.client.list('k/', { pageSize: 100_000 }))).toHaveLength(count)
    expect(pages.sizes).toHaveLength(2)
    expect(Math.max(...pages.sizes)).toBeLessThan(4 * 1_048_576)
  })

  test('end when their time is up, wherever that happens', async () => {
    const keys = await fill(2_500)
    const timer = vi.spyOn(Listings.prototype, '$pageTimer')
    onTestFinished(() => timer.mockRestore())
    const counts = []
    await using client = clientWith(async (request, send) => {
      const response = await send(request)
      counts.push(parsePage(response, false).entries.length)
      return response
    })
    for (let checksMax = 1; !counts.includes(keys.length); checksMax++) {
      let checks = 0
      timer.mockReturnValue(() => false).mockReturnValueOnce(() => ++checks > checksMax)
      expect((await collect(client.list('k/', { pageSize: 5_000 }))).map(({ key }) => key)).toEqual(keys)
    }
    expect(counts).toEqual(expect.arrayContaining([1_000, 2_000]))
  })

  test('are rejected by page and history', async () => {
    await using client = cluster.client()
    await expect(client.page({ limit: 1_001 })).rejects.toThrow('at most 1000 entries')
    await expect(collect(client.history({ key: 'k' }, { pageSize: 1_001 }))).rejects.toThrow('from 1 to 1000')
  })
})
