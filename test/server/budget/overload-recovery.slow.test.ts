// A request that runs out of memory at any of its reads returns the same data as without the overload.
import { expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { BUDGET_LIMITS } from '../../../src/server/budget/limits.ts'
import { MemoryBudget, Reservation } from '../../../src/server/budget/memory-budget.ts'
import { systemClock } from '../../../src/system-clock.ts'
import { put } from '../../kv/replica.ts'
import { eventually, listenApp } from '../http/harness.ts'

const EVERYTHING = BUDGET_LIMITS.bytesMax + BUDGET_LIMITS.smallHeadroomBytes
const NDJSON = { accept: 'application/x-ndjson' }

/** `onRead` is called whenever the node has read something, before the server receives it. */
function observeReads(node, onRead) {
  for (const method of ['read', 'readAtRevision', 'list', 'history', 'stream']) {
    const call = node[method].bind(node)
    node[method] = (...args) =>
      call(...args.slice(0, -1), (result) => {
        if (method === 'stream') {
          const next = result.next.bind(result)
          result.next = (...options) => next(...options).finally(onRead)
        } else onRead()
        args.at(-1)(result)
      })
  }
}

async function open(onWait = () => {}) {
  const budget = new MemoryBudget((delayMs, callback) => {
    if (budget.waitingCount > 0) setImmediate(onWait)
    return systemClock.after(delayMs, callback)
  })
  const app = await listenApp({ budget })
  // Each page is larger than the previous one, so no page fits into the memory of another.
  for (const [at, key] of ['a', 'b', 'c', 'd'].entries())
    await app.node.apply(put(key, key.repeat(530_000 + 9_000 * at)))
  const get = (path, headers = {}) => fetch(`http://127.0.0.1:${app.port}${path}`, { headers })
  return { ...app, budget, other: new Reservation(budget), get }
}

it.each([
  ['/v1/kv/b', {}],
  ['/v1/kv/b?revision=3', {}],
  ['/v1/kv/b?wait=1h&after=1', {}],
  ['/v1/kv?prefix=', {}],
  ['/v1/kv?prefix=', NDJSON],
  ['/v1/kv?prefix=&reverse&limit=3', {}],
  ['/v1/history?key=b&values', {}],
  ['/v1/diff?prefix=b&since=r1', {}],
])('GET %s %o is complete after an overload', async (path, headers) => {
  let [reads, overloadAt, waits] = [0, 0, 0]
  const { node, budget, other, get } = await open(() => {
    waits++
    other.release(EVERYTHING)
  })
  observeReads(node, () => ++reads === overloadAt && other.charge(EVERYTHING))
  const summary = async () => {
    reads = 0
    const text = await (await get(path, headers)).text()
    other.release(other.bytes)
    return text.replace(/[a-d]{1000,}/g, (value) => `${value.length} times ${value[0]}`)
  }
  const expected = await summary()
  expect(expected).toContain('539000 times b')
  for (overloadAt = reads; overloadAt > 0; overloadAt--) expect(await summary(), `read ${overloadAt}`).toBe(expected)
  expect(waits).toBeGreaterThan(0)
  await eventually(() => [budget.usedBytes, budget.waitingCount, node.openStreams]).toEqual([0, 0, 0])
})

it.each([
  ['/v1/kv/b?', {}],
  ['/v1/kv?prefix=&', {}],
  ['/v1/kv?prefix=&', NDJSON],
])('GET %s %o leaves nothing behind if its time runs out or its client disconnects', async (path, headers) => {
  const { node, budget, other, get, connect } = await open()
  other.charge(EVERYTHING)
  expect(await (await get(`${path}timeout=20ms`, headers)).json()).toMatchObject({ code: 'OVERLOADED' })
  const connection = await connect()
  connection.send(`GET ${path}timeout=60s HTTP/1.1\r\nHost: localhost\r\nAccept: ${headers.accept ?? '*/*'}\r\n\r\n`)
  await eventually(() => budget.waitingCount).toBe(1)
  connection.socket.resetAndDestroy()
  await eventually(() => [budget.usedBytes, budget.waitingCount, node.openStreams]).toEqual([EVERYTHING, 0, 0])
})

it('each read of a batch gets its own value after an overload', async () => {
  const { budget, other, port } = await open()
  await using client = new Client({
    endpoints: [`http://127.0.0.1:${port}`],
    followAdvertised: false,
    timeoutMs: 60_000,
  })
  other.charge(EVERYTHING)
  const reading = Promise.all(['d', 'missing', 'a', 'c'].map((key) => client.get(key)))
  await eventually(() => budget.waitingCount).toBeGreaterThan(0)
  other.close()
  expect((await reading).map((entry) => entry?.text()[0])).toEqual(['d', undefined, 'a', 'c'])
  await eventually(() => budget.usedBytes).toBe(0)
})

it.each(['revision=2', 'initial'])('a watch with %s delivers each key once after an overload', async (query) => {
  const { node, budget, other, connect } = await open()
  other.charge(EVERYTHING)
  const connection = await connect()
  connection.send(`GET /v1/watch?prefix=&${query} HTTP/1.1\r\nHost: localhost\r\n\r\n`)
  await eventually(() => budget.waitingCount).toBe(1)
  await node.apply(put('e', 'the last value'))
  other.close()
  await connection.head()
  expect((await connection.streamed('the last value')).match(/(?<="key":")\w/g).join('')).toBe('abcde')
  await eventually(() => budget.usedBytes).toBe(0)
  connection.close()
})
