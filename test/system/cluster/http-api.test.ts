// Tests HTTP semantics across nodes with the real curl and the client, writing through one node and reading through
// another. test/server/http covers the edge cases of each route.
import { randomBytes } from 'node:crypto'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { curl } from '../../support/curl.ts'
import { LOCAL, RealCluster } from '../../support/real-cluster.ts'
import { programFor } from '../../support/programs.ts'

const MiB = 1024 * 1024

/** Keys as curl sends them, with the bytes that they encode. */
const KEYS = [
  ['..', '..'],
  ['.', '.'],
  ['../x', '../x'],
  ['x/../y', 'x/../y'],
  ['__proto__', '__proto__'],
  ['a//b', 'a//b'],
  ['/', '/'],
  ['%ff', '\xff'],
  ['%00', '\x00'],
  ['a+b', 'a+b'],
  ['a%3Fb%23c', 'a?b#c'],
  ['%ff'.repeat(4_096), '\xff'.repeat(4_096)],
].map(([path, bytes]) => ({ path, key: Buffer.from(bytes, 'latin1') }))

let cluster
let client
beforeAll(async () => {
  cluster = await RealCluster.start({ bin: LOCAL })
  client = new Client({ endpoints: cluster.urls })
})
afterAll(async () => {
  await client.close()
  await cluster.close()
})

/** The leader and a follower, in both orders. */
async function pairs() {
  const [leader, [follower]] = [await cluster.leader(), await cluster.followers()]
  return [
    [leader, follower],
    [follower, leader],
  ]
}

const put = (node, path, body, ...flags) => curl(['-X', 'PUT', ...flags, `${node.url}/v1/kv/${path}`], body)
const get = (node, path, ...flags) => curl([...flags, `${node.url}/v1/kv/${path}`])
const order = (node, body) =>
  fetch(`${node.url}/v1/kv/once`, { method: 'PUT', body, headers: { 'Idempotency-Key': 'an-order' } })
const problemOf = ({ text }) => JSON.parse(text)

it('unusual keys work with curl, every node and the client', async (context) => {
  programFor(context, 'curl')
  for (const [writer, reader] of await pairs())
    for (const { path, key } of KEYS) {
      const value = randomBytes(8).toString('hex')
      expect((await put(writer, path, value)).status).toBeLessThanOrEqual(201)
      expect([path, (await get(reader, path)).text]).toEqual([path, value])
      expect((await client.get(key)).text()).toBe(value)
    }
  for (const { key } of KEYS) expect((await client.delete(key)).deleted).toBe(true)
})

it.each([0, 1, 1.5 * MiB])('a value of %i bytes round-trips, and one above 1.5 MiB is rejected', async (size) => {
  const value = randomBytes(size)
  for (const [writer, reader] of await pairs()) {
    await using one = new Client({ endpoints: writer.url })
    await using other = new Client({ endpoints: reader.url })
    await one.put('sized', value)
    expect(Buffer.from((await other.get('sized')).value).equals(value)).toBe(true)
    expect((await writer.http('PUT', '/v1/kv/large', Buffer.alloc(1.5 * MiB + 1))).status).toBe(413)
    expect((await reader.http('GET', '/v1/kv/large')).status).toBe(404)
  }
})

it('a condition sees writes through any node, and its failure names the current revision', async () => {
  for (const [writer, reader] of await pairs()) {
    const path = `/v1/kv/condition/${writer.name}`
    const { headers } = await writer.http('PUT', `${path}?cas=0`, 'one')
    const revision = Number(headers.etag.slice(1, -1))
    const again = await reader.http('PUT', `${path}?cas=0`, 'two')
    expect([again.status, problemOf(again).currentRevision]).toEqual([412, revision])
    expect((await reader.http('PUT', `${path}?cas=${revision}`, 'two')).status).toBe(200)
    expect((await writer.http('PUT', `${path}?cas=${revision}`, 'three')).status).toBe(412)
  }
})

it('an Idempotency-Key makes a retry through another node return the first response without effect', async () => {
  const [[leader, follower]] = await pairs()
  const [first, again] = [await order(leader, 'x'), await order(follower, 'x')]
  expect([first.status, again.status, again.headers.get('etag')]).toEqual([201, 201, first.headers.get('etag')])
  expect([first, again].map(({ headers }) => headers.get('quorate-replayed'))).toEqual([null, 'true'])
  expect((await order(follower, 'y')).status).toBe(422)
  expect((await leader.http('GET', '/v1/kv/once')).headers['quorate-key-version']).toBe('1')
})

it('a response names its node, the leader, and its maximum staleness', async () => {
  for (const [writer, reader] of await pairs()) {
    const { headers } = await writer.http('PUT', '/v1/kv/choices', writer.name)
    const revision = Number(headers.etag.slice(1, -1))
    const stale = await reader.http('GET', `/v1/kv/choices?consistency=stale&minRevision=${revision}`)
    expect([stale.status, stale.text]).toEqual([200, writer.name])
    expect(stale.headers).toMatchObject({
      'quorate-node': reader.name,
      'quorate-leader': expect.stringMatching(/^n\d$/),
    })
    expect(stale.headers['quorate-staleness-ms']).toMatch(/^\d+$/)
    const late = await reader.http('GET', `/v1/kv/choices?minRevision=${revision + 1_000}&timeout=200ms`)
    expect([late.status, problemOf(late)]).toMatchObject([504, { code: 'TIMEOUT', outcome: 'not-applied' }])
  }
})

// This test runs last, because it stops the other nodes.
it('a leadership transfer does not report success if no member can take over', async () => {
  const last = await cluster.leader()
  await Promise.all(cluster.nodes.filter((node) => node !== last).map((node) => node.stop()))
  const response = await last.http('POST', '/v1/leader/transfer')
  // Without a quorum, the node steps down. If that happens during the transfer, it cannot know the outcome.
  const { code, outcome } = problemOf(response)
  expect([
    [409, 'CONFLICT', 'not-applied'],
    [409, 'CONFLICT', 'unknown'],
    [503, 'NO_LEADER', 'not-applied'],
  ]).toContainEqual([response.status, code, outcome])
})
