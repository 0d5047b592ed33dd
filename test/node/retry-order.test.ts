// A follower splits one request into several groups, and the first is lost or rejected.
import { expect, it } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { COSTS } from '../../src/node/admission/cost.ts'
import { LIMITS } from '../../src/node/limits.ts'
import { RetryOrder } from '../../src/node/writes/retry-order.ts'
import { put } from '../kv/replica.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

const session = '00000000000000a1'

it.each([
  ['LEADERSHIP_LOST', { kind: 'lost' }],
  ['OVERLOADED', { kind: 'not-proposed', code: 'OVERLOADED', detail: 'Full.' }],
])('after %s, writes that would overtake fail, and a retry applies all in order', async (code, failure) => {
  const cluster = await MemoryCluster.started(3)
  const [follower] = cluster.followers
  await cluster.must(follower, { op: 'session-open', session, ttlMs: 600_000 })
  const texts = Array.from({ length: LIMITS.backlog.capacity / COSTS.append + 2 }, (_, nth) => `${nth},`)
  const appends = texts.map((text) => ({ op: 'append', key: 'log', value: Buffer.from(text), condition: NO_CONDITION }))
  const commands = [...appends, put('other', '')]
  for (const [nth, command] of commands.entries())
    command.dedup = { kind: 'session', session, sequence: nth + 1, acknowledgedBelow: 1 }
  const attempt = async () => {
    const codes = []
    for (const heard of commands.map((command) => cluster.write(follower, command)))
      codes.push((await cluster.answer(heard)).code)
    return codes
  }
  const port = cluster.node(follower).$services.writes.$port
  const { forward } = port
  let groups = 0
  port.forward = (_to, _number, _body, respond) => {
    const response = groups++ === 0 ? failure : { kind: 'unsent' }
    queueMicrotask(() => {
      port.forward = forward
      respond(response)
    })
  }

  const codes = await attempt()
  expect(await cluster.mustGet(follower, 'log')).toBeUndefined()
  expect([codes[0], ...codes.slice(-2)]).toEqual([code, 'NO_LEADER', undefined])
  await attempt()
  expect(await cluster.mustGet(follower, 'log')).toBe(texts.join(''))
  await cluster.close()
})

it('a failed read-only transaction stops later writes, and only the reads behind those', () => {
  const read = { op: 'txn', compares: [], success: [{ op: 'get', range: { from: 'a', to: 'b' } }], failure: [] }
  const writes = [read, read, put('a', ''), read].map((command, arrival) => ({
    command: { ...command, dedup: { kind: 'session', session } },
    arrival,
  }))
  const order = new RetryOrder()
  order.noteDoubtful(writes[0], writes.length)
  expect(order.takeDependents(writes)).toEqual(writes.slice(2))
})
