// What mirrors, watches, scans and observers deliver when the store has changed while they were disconnected.
import { PassThrough } from 'node:stream'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { FakeTransport, problemResponse } from '../support/fake-transport.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const ENDPOINT = 'http://n1:7700'

/** A node that serves `pages` in order, and on whose latest stream the test sends the events. */
function open(...pages) {
  const [clock, streams] = [new VirtualClock(), []]
  const headers = (type) => ({
    'content-type': `application/${type}`,
    'quorate-store': node.store,
    'quorate-revision': '9',
  })
  const transport = new FakeTransport({
    [ENDPOINT]: ({ path }) => {
      const next = path.startsWith('/v1/kv') ? pages.shift() : {}
      if (typeof next === 'function') return next()
      return { status: 200, headers: headers('json'), body: Buffer.from(JSON.stringify(next)) }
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
    store: 'main 1',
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
  const [mirror, changes] = [node.client.mirror(''), []]
  await node.pass()
  mirror.onChange((change) => changes.push([change.key, change.previous?.revision, change.entry?.revision]))
  return { node, mirror, changes }
}

describe('a mirror', () => {
  test('notices a key that was created again with the same value, and reports no unchanged key', async () => {
    const { node, mirror, changes } = await mirrored(page(9, [entry('a', 7), entry('b', 3)]))
    const revisions = new Set()
    mirror.onChange(() => revisions.add(mirror.revision))
    await node.send(COMPACTED)
    expect(changes).toEqual([
      ['a', 2, 7],
      ['c', 4, undefined],
    ])
    expect([[...revisions], mirror.revision, node.revisions()]).toEqual([[5], 9, [6, 10]])
  })

  test('notices other contents at the same revisions in a store that was created again', async () => {
    const entries = [entry('a', 2, { value: 'w' }), entry('b', 3, { contentType: 'text/html' }), entry('c', 4)]
    const { node, mirror, changes } = await mirrored(page(4, entries))
    node.store = 'main 2'
    await node.disconnect()
    expect(changes.map(([key]) => key)).toEqual(['a', 'b'])
    expect([mirror.get('a').text(), mirror.revision, node.revisions().at(-1)]).toEqual(['w', 4, 5])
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
    await node.disconnect()
    await node.send({ event: 'delete', key: 'a', revision: 20, id: 20 }, { ...put('a', 21), id: 21 })
    expect(changes).toEqual([
      ['a', 2, undefined],
      ['a', undefined, 21],
    ])
    expect([mirror.state, node.revisions()]).toEqual(['live', [6, 20]])
  })
})

describe('a watch', () => {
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

  test('fails in a store that was created again, also after a node that did not know its store', async () => {
    const node = open()
    const seen = collect(node.client.watch({ revision: 7 }), ({ key }) => key)
    await node.send({ ...put('a', 7), id: 7 })
    node.store = 'main'
    await node.disconnect()
    await node.send({ ...put('b', 8), id: 8 })
    node.store = 'main 2'
    await node.disconnect()
    expect(seen).toEqual(['a', 'b', 'COMPACTED'])
  })
})

test.each([
  ['main 1', ['a', 'b']],
  ['main 2', ['a', 'COMPACTED']],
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
  for (const store of ['main 2', 'main 3']) {
    node.store = store
    await node.disconnect()
    await node.send(leader(1, 'c'), leader(1, 'c'))
    expect(seen.splice(0)).toEqual(['1 c'])
  }
})
