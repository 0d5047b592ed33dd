// What mirrors, watches, scans and observers deliver when the store has changed while they were disconnected.
import { PassThrough } from 'node:stream'
import { describe, expect, onTestFinished, test } from 'vitest'
import { parseStoreIdentity } from '../../src/api/store-identity.ts'
import { Client } from '../../src/client/index.ts'
import { setIssuer } from '../../src/client/errors/issuer.ts'
import { FakeTransport, problemResponse } from '../support/fake-transport.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const ENDPOINT = 'http://n1:7700'
/** Stores of one lineage, which a client follows. */
const [FIRST, SECOND, THIRD] = [1, 2, 3].map((nth) => `main 000000000000000${nth}`)

/** A node that serves `pages` in order, and on whose latest stream the test sends the events. */
function open(...pages) {
  const [clock, streams] = [new VirtualClock(), []]
  const headers = (type) => ({
    'content-type': `application/${type}`,
    'quorate-store': node.store,
    'quorate-revision': String(node.revision),
  })
  const transport = new FakeTransport({
    [ENDPOINT]: ({ path }) => {
      const next = /^\/v1\/(kv|history|diff|revert)/.test(path) ? pages.shift() : {}
      return typeof next === 'function' ? next() : node.respond(next)
    },
  })
  transport.stream = async ({ path, cancellation }) => {
    const body = new PassThrough()
    streams.push({ path, body })
    const close = (cancellation.onCancel = () => void body.end())
    return { status: 200, headers: headers('x-ndjson'), body, close }
  }
  const client = new Client({ endpoints: [ENDPOINT], followAdvertised: false }, { transport, clock })
  onTestFinished(() => client.close())
  const node = {
    client,
    clock,
    transport,
    store: FIRST,
    revision: 9,
    respond: (document) => ({ status: 200, headers: headers('json'), body: Buffer.from(JSON.stringify(document)) }),
    /** The revision from which each stream was requested. */
    revisions: () => streams.map(({ path }) => Number(/revision=(\d+)/.exec(path)[1])),
    async pass(ms = 2_000) {
      for (let passedMs = 0; passedMs < ms; passedMs += 100) {
        clock.advance(100)
        await clock.drain()
      }
    },
    async send(...events) {
      await clock.drain()
      const { body } = streams.at(-1)
      if (body.writable) for (const event of events) body.write(`${JSON.stringify(event)}\n`)
      await node.pass()
    },
    async disconnect(partialLine = '') {
      await clock.drain()
      streams.at(-1).body.end(partialLine)
      await node.pass()
    },
  }
  return node
}

const entry = (key, modRevision, fields = {}) => ({
  key,
  value: 'v',
  modRevision,
  createRevision: modRevision,
  version: 1,
  contentType: 'text/plain',
  ...fields,
})
const page = (revision, entries, cursor?) => ({ revision, entries, more: cursor !== undefined, cursor })
const put = (key, revision) => ({ event: 'put', revision, ...entry(key, revision) })
const leader = (token, value) => ({ event: 'leader', leader: { token, value, owner: '', lease: 'a'.repeat(16) } })
const COMPACTED = { event: 'compacted', compactRevision: 8 }

function collect(iterable, show) {
  const seen = []
  const run = async () => {
    for await (const item of iterable) seen.push(show(item))
  }
  run().catch(({ code }) => seen.push(code))
  return seen
}

async function mirrored(...pages) {
  const node = open(page(5, [entry('a', 2), entry('b', 3), entry('c', 4)]), ...pages)
  node.revision = 5
  const [mirror, changes] = [node.client.mirror(''), []]
  await node.pass()
  mirror.onChange((change) => changes.push([change.key, change.previous?.revision, change.entry?.revision]))
  return { node, mirror, changes }
}

test('a listing and a mirror request the largest pages', async () => {
  const { node } = await mirrored(page(5, []))
  await node.client.list('').next()
  const limits = node.transport.requests.map(({ path }) => /^\/v1\/kv.*limit=(\d+)/.exec(path)?.[1])
  expect(limits.filter(Boolean)).toEqual(['1000', '1000'])
})

describe('a mirror', () => {
  test('notices a key that was created again with the same value, and reports no unchanged key', async () => {
    const { node, mirror, changes } = await mirrored(page(9, [entry('a', 7), entry('b', 3)]))
    const revisions = new Set()
    mirror.onChange(() => revisions.add(mirror.revision))
    node.revision = 9
    await node.send(COMPACTED)
    expect(changes).toEqual([
      ['a', 2, 7],
      ['c', 4, undefined],
    ])
    expect([[...revisions], mirror.revision, node.revisions()]).toEqual([[5, 9], 9, [6, 10]])
  })

  test('notices other contents at the same revisions in a store that was created again', async () => {
    const entries = [entry('a', 2, { value: 'w' }), entry('b', 3, { contentType: 'text/html' }), entry('c', 4)]
    const { node, mirror, changes } = await mirrored(page(4, entries))
    node.store = SECOND
    await node.disconnect()
    expect(changes.map(([key]) => key)).toEqual(['a', 'b'])
    expect([mirror.get('a').text(), mirror.revision, node.revisions().at(-1)]).toEqual(['w', 4, 5])
  })

  test.each([
    ['another ID', SECOND, 5],
    ['no ID yet', 'main', 5],
    ['a lower revision', FIRST, 4],
  ])('is listed again by refresh if the store has %s', async (_, store, revision) => {
    const history = { revision, historyFrom: 0, changes: [], more: false }
    const listing = page(revision, [entry('new', 2)])
    // A lower revision is confirmed by one more read.
    const { node, mirror } = await mirrored(history, listing, listing)
    Object.assign(node, { store, revision })
    const keys = mirror.refresh().then(() => [...mirror.keys()])
    await node.pass(500)
    await node.send({ event: 'progress', revision })
    expect(await keys).toEqual(['new'])
  })

  test('removes a key that only an abandoned listing contained', async () => {
    const gone = problemResponse('COMPACTED', 410, { retryable: false })
    const { node, mirror } = await mirrored(page(9, [entry('a', 2)], 'next'), gone, page(12, [entry('b', 3)]))
    await node.send(COMPACTED)
    expect([Array.from(mirror, ([key]) => key), mirror.revision]).toEqual([['b'], 12])
  })

  test('keeps its connection while only progress arrives, and then resumes without a listing', async () => {
    const { node, mirror, changes } = await mirrored()
    for (let revision = 6; revision < 20; revision++) {
      await node.send({ event: 'progress', revision })
      await node.pass(3_000)
    }
    node.revision = 21
    await node.disconnect()
    await node.send({ event: 'delete', key: 'a', revision: 20, id: 20 }, { ...put('a', 21), id: 21 })
    expect(changes).toEqual([
      ['a', 2, undefined],
      ['a', undefined, 21],
    ])
    expect([mirror.state, node.revisions()]).toEqual(['live', [6, 20]])
  })
})

const progress = (revision, fields = {}) => ({ event: 'progress', id: revision, revision, ...fields })

const whole = (key, revision, fields = {}) => ({ ...put(key, revision), id: revision, ...fields })

describe('a mirror is current', () => {
  test('only when it has reached the head after reconnecting', async () => {
    const { node, mirror } = await mirrored()
    node.revision = 100
    await node.disconnect()
    await node.send(progress(5, { clockMs: node.clock.now(), head: 100 }), whole('a', 50), put('a', 100))
    expect([mirror.get('a').revision, mirror.state]).toEqual([50, 'recovering'])
    await node.send(whole('b', 100))
    expect([mirror.state, node.revisions()]).toEqual(['live', [6, 6]])
  })

  test('only when it has received the changes that were made during its listing', async () => {
    const node = open(page(5, [entry('a', 2)], 'next'), page(5, [entry('b', 3)]))
    const mirror = node.client.mirror('')
    await Promise.all([mirror.ready, node.send(progress(5, { head: 9 }))])
    expect([mirror.size, mirror.isCurrent]).toEqual([2, false])
    await node.send(progress(9))
    expect(mirror.isCurrent).toBe(true)
  })

  /** Each returns what arrives after `ms` on a stream that lags by `lagMs`. */
  const STREAMS = {
    'a node that is catching up': (ms, lagMs) => [
      progress(6 + (ms - lagMs) / 1_000, { clockMs: ms, head: 6 + ms / 1_000 }),
    ],
    'a slow link': (ms, lagMs) => [whole('a', 6 + ms), progress(6 + ms, { clockMs: ms - lagMs })],
  }

  test.each(Object.keys(STREAMS))('while %s lags a little, but not when it lags by 12 s', async (name) => {
    const { node, mirror } = await mirrored()
    let ms = 0
    for (; ms < 60_000; ms += 2_000) {
      await node.send(...STREAMS[name](ms, Math.min(ms, 2_000)))
      expect([mirror.state, node.revisions().length]).toEqual(['live', 1])
    }
    node.revision = 1e6
    let lagMs = 2_000
    for (; lagMs < 12_000; ms += 2_000) await node.send(...STREAMS[name](ms, (lagMs += 1_000)))
    expect(mirror.isCurrent).toBe(false)
  })

  test('for no longer than 12 s after it last reached the head, even if the stream then falls silent', async () => {
    const { node, mirror } = await mirrored()
    await node.send(progress(5, { clockMs: 0 }))
    for (const clockMs of [2_000, 4_000, 6_000]) await node.send(progress(5, { clockMs, head: 9 }))
    await node.pass(4_100)
    expect(mirror.isCurrent).toBe(false)
  })
})

describe('in a store that was created again', () => {
  // A node of 0.4.0 sends no identity, and a node of a new store has no ID yet.
  const PAIRS = [undefined, 'main', FIRST].flatMap((before) =>
    [undefined, 'main', SECOND].map((after) => [before, after]),
  )

  test.each(PAIRS)('a mirror of %s lists %s again, even at a higher revision', async (before, after) => {
    const node = Object.assign(open(page(9, [entry('a', 2)]), page(20, [entry('b', 3)])), { store: before })
    const mirror = node.client.mirror('')
    await node.send({ event: 'progress', revision: 9 })
    Object.assign(node, { store: after, revision: 20 })
    await node.disconnect()
    await node.send({ event: 'progress', revision: 20 })
    expect([Array.from(mirror, ([key]) => key), mirror.isCurrent]).toEqual([['b'], true])
  })

  test.each(PAIRS)('a watch of %s fails in %s, whose revision is lower', async (before, after) => {
    const node = Object.assign(open(page(3, [])), { store: before })
    const seen = collect(node.client.watch({ revision: 7 }), ({ key }) => key)
    await node.send({ ...put('a', 7), id: 7 })
    Object.assign(node, { store: after, revision: 3 })
    await node.disconnect()
    await node.send({ event: 'progress', id: 7, revision: 3 })
    expect(seen).toEqual(['a', 'COMPACTED'])
  })

  test.each(PAIRS)('an observer of %s yields the leader of %s, whose token is lower', async (before, after) => {
    const node = Object.assign(open(), { store: before })
    const seen = collect(node.client.election('e').observe(), ({ token }) => token)
    await node.send(leader(5, 'a'))
    node.store = after
    await node.disconnect()
    await node.send(leader(1, 'b'))
    expect(seen).toEqual([5, 1])
  })

  test('a watch fails if it learned the ID of the first store only from a progress event', async () => {
    const node = Object.assign(open(), { store: 'main' })
    const seen = collect(node.client.watch({ revision: 7 }), ({ key }) => key)
    await node.send({ event: 'progress', revision: 9, store: FIRST })
    node.store = SECOND
    await node.disconnect()
    expect(seen).toEqual(['COMPACTED'])
  })

  test('diff does not continue with a page of it', async () => {
    const last = { from: { revision: 1 }, to: { revision: 9 }, keys: [] }
    const node = open({ ...last, cursor: 'next' }, () => ((node.store = SECOND), node.respond(last)))
    await expect(node.client.diff({ prefix: '' }, { since: 1 })).rejects.toMatchObject({ code: 'COMPACTED' })
  })

  test('revert lets it reject the cursor', async () => {
    const last = { revision: 9, to: { revision: 1 }, keys: [], skipped: [], excluded: [] }
    Object.assign(last, { skippedCount: 0, excludedCount: 0, transactions: 0 })
    const node = open({ ...last, cursor: 'next' }, last)
    await node.client.revert({ prefix: '' }, { to: 1, all: true })
    expect(node.transport.requests.map(({ headers }) => headers['quorate-store'])).toEqual([undefined, FIRST])
  })

  test('a fenced write is not sent while it has no ID', async () => {
    const node = open(page(9, []), page(1, []))
    await node.client.page({ prefix: '' })
    node.store = 'main'
    await node.client.page({ prefix: '' })
    const fence = setIssuer({ name: 'l', token: 1 }, parseStoreIdentity(FIRST))
    const failure = node.client.put('k', 'v', { fence }).catch((error) => error)
    await node.pass(6_000)
    expect(await failure).toMatchObject({ code: 'NOT_READY', outcome: 'not-applied' })
    expect(node.transport.requests.filter(({ method }) => method !== 'GET')).toEqual([])
  })

  test('lastRevision forgets a store whose ID was never known', async () => {
    const node = Object.assign(open(page(9, []), page(3, [])), { store: 'main' })
    await node.client.page({ prefix: '' })
    Object.assign(node, { store: SECOND, revision: 3 })
    await node.client.page({ prefix: '' })
    expect(node.client.lastRevision).toBe(3)
  })

  test.each(['main', SECOND].flatMap((store) => ['list', 'history'].map((method) => [method, store])))(
    '%s does not continue with a page of %s',
    async (method, store) => {
      const pages = ['next', undefined].map((cursor) => Object.assign(page(9, [], cursor), { changes: [] }))
      const node = open(pages[0], () => ((node.store = store), node.respond(pages[1])))
      const seen = collect(node.client[method]({ prefix: '' }), ({ key }) => key)
      await node.pass()
      expect(seen).toEqual(['COMPACTED'])
    },
  )
})

describe('a watch', () => {
  test('continues at a lagging node, and from a future revision', async () => {
    const node = open(page(9, []))
    const seen = collect(node.client.watch({ revision: 7 }), ({ key }) => key)
    node.revision = 3
    await node.send({ event: 'progress', id: 6, revision: 3 }, { ...put('a', 7), id: 7 })
    await node.disconnect()
    node.revision = 9
    await node.send({ event: 'progress', id: 7, revision: 3 }, { ...put('b', 8), id: 8 })
    expect([seen, node.revisions()]).toEqual([
      ['a', 'b'],
      [7, 8],
    ])
  })

  test('that is cut off twice within a transaction ignores the progress of a lagging node', async () => {
    const node = open()
    const seen = collect(node.client.watch({ revision: 7 }), ({ key }) => key)
    await node.send(put('a', 7), put('b', 7))
    await node.disconnect('{"event":"pu')
    await node.send({ event: 'progress', revision: 3 }, { event: 'progress', revision: 6 }, put('a', 7))
    await node.disconnect()
    await node.send(put('a', 7), put('b', 7), { ...put('c', 7), id: 7 }, put('d', 8))
    expect([seen.join(''), node.revisions()]).toEqual(['abcd', [7, 7, 7]])
  })

  test('ignores a node that does not know its store, and fails if the leader does not know it either', async () => {
    const ofLeader = () => {
      const response = node.respond(page(9, []))
      return { ...response, headers: { ...response.headers, 'quorate-store': FIRST } }
    }
    const node = open(ofLeader, page(9, []))
    const seen = collect(node.client.watch({ revision: 7 }), ({ key }) => key)
    await node.send({ ...put('a', 7), id: 7 })
    node.store = 'main'
    await node.disconnect()
    await node.send({ ...put('b', 8), id: 8 })
    expect([seen, node.revisions()]).toEqual([['a'], [7, 8, 8]])
    await node.send({ ...put('b', 8), id: 8 })
    expect(seen).toEqual(['a', 'COMPACTED'])
  })
})

test.each([
  [FIRST, ['a', 'b']],
  [SECOND, ['a', 'COMPACTED']],
])('a scan that ends within a line and reconnects to %s yields %o', async (store, expected) => {
  const node = open()
  const seen = collect(node.client.scan({ prefix: '' }), ({ key }) => key)
  await node.send(entry('a', 2))
  node.store = store
  await node.disconnect('{"key":"b"')
  await node.send(entry('a', 2), entry('b', 3))
  expect(seen).toEqual(expected)
})

test('an observer never repeats a leader or returns to an earlier one, except in another store', async () => {
  const node = open()
  const seen = collect(node.client.election('e').observe(), (next) => next && `${next.token} ${next.text()}`)
  await node.send(leader(5, 'a'), { event: 'progress', revision: 9 })
  await node.disconnect()
  await node.send(leader(4, 'old'), leader(5, 'a'), leader(5, 'b'), leader(6, 'b'), { event: 'leader', leader: null })
  await node.disconnect()
  await node.send(leader(5, 'b'))
  expect(seen.splice(0)).toEqual(['5 a', '5 b', '6 b', undefined])
  for (const store of [SECOND, THIRD]) {
    node.store = store
    await node.disconnect()
    await node.send(leader(1, 'c'), leader(1, 'c'))
    expect(seen.splice(0)).toEqual(['1 c'])
  }
})
