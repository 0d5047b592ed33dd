// Tests that a write without a session leaves a failed node as long as it has not been sent, and is never sent twice.
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { scriptedWorld } from './scripted-world.ts'

const FIVE = ['a', 'b', 'c', 'd', 'e']
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8]

/** Writes get no connection to the leader, a. `reactionOf` decides everything else. */
async function queuedAtLeader(reactionOf, options = {}) {
  const world = scriptedWorld(options)
  await world.warmUp()
  await world.pass(100)
  world.react = (sent) => (sent.node === 'a' && sent.what === 'put' ? 'queued' : reactionOf(sent))
  return world
}

const silentLeader = ({ node }) => (node === 'a' ? 'silent' : 0)
const put = ({ client }) => client.put('key', '1')
const nodesOf = ({ sent }, request: string): string[] =>
  sent.filter(({ what }) => what === request).map(({ node }) => node)

describe('a write that has no connection', () => {
  test.each(['silent', 'refused'])('unsent write: all leave a node that is %s, after one check', async (reaction) => {
    const world = await queuedAtLeader(({ node }) => (node === 'a' ? reaction : 0))
    expect(await world.time(Promise.all(Array.from({ length: 100 }, () => put(world))))).toEqual({ ms: 500 })
    expect(nodesOf(world, 'put')).toHaveLength(200)
    expect(world.timesOf('version').filter((ms) => ms < 250)).toHaveLength(1)
  })

  test.each(SEEDS)('unsent write: it does not move to another silent node, seed %i', async (seed) => {
    const world = await queuedAtLeader(({ node }) => (node === 'a' || node === 'b' ? 'silent' : 0), {
      nodes: FIVE,
      seed,
    })
    expect(await world.time(put(world))).toEqual({ ms: 750 })
  })

  test('unsent write: it leaves a node that has lost its leader', async () => {
    const world = await queuedAtLeader(() => 0)
    world.leaderless = ['a']
    expect(await world.time(put(world))).toEqual({ ms: 500 })
  })

  test('unsent write: it leaves a node that becomes silent later', async () => {
    const world = await queuedAtLeader(({ node, atMs }) => (node === 'a' && atMs > 2_000 ? 'silent' : 0))
    expect(await world.time(put(world))).toEqual({ ms: 2_500 })
  })

  test('unsent write: it leaves a silent node even if every timer is late', async () => {
    const world = await queuedAtLeader(silentLeader)
    const writing = put(world)
    for (let turn = 0; turn < 3; turn++) {
      await world.pass(1)
      world.block(550)
    }
    expect(await world.time(writing)).toEqual({ ms: 0 })
  })

  test('unsent write: a client that has had slow responses waits longer', async () => {
    const world = await queuedAtLeader(() => 400)
    await world.time(world.client.get('key'))
    world.react = ({ node }) => (node === 'a' ? 'queued' : 0)
    expect(await world.time(put(world))).toEqual({ ms: 1_667 })
  })

  test('unsent write: it can return to a node that it has tried', async () => {
    const world = await queuedAtLeader(() => 0, { nodes: ['a', 'b', 'c'] })
    world.react = ({ node, atMs }) => (node === 'a' && atMs > 100 ? 0 : node === 'a' ? { code: 'TOO_STALE' } : 'queued')
    expect(await world.time(put(world))).toEqual({ ms: 500 })
    expect(nodesOf(world, 'put')).toEqual(['a', expect.any(String), 'a'])
  })

  test('unsent write: a brief stall does not eject the node', async () => {
    const world = await queuedAtLeader(({ what }) => (what === 'version' ? 260 : 0))
    expect(await world.time(put(world))).toEqual({ ms: 500 })
    await world.pass(20)
    await world.time(world.client.get('key'))
    expect(nodesOf(world, 'read')).toEqual(['a'])
  })

  test.each([
    ['its node is only busy', () => 0, { nodes: FIVE }],
    ['every node is silent', () => 'silent', { nodes: FIVE, timeoutMs: 2_000 }],
    ['there is no other node', silentLeader, { nodes: ['a'] }],
    ['too little time remains', silentLeader, { timeoutMs: 520 }],
  ])('unsent write: it stays if %s', async (_, reactionOf, options) => {
    const world = await queuedAtLeader(reactionOf, options)
    expect((await world.time(put(world))).error).toMatchObject({ outcome: 'not-applied', attempts: 1 })
  })

  test('unsent write: it is not sent again if the transport cannot confirm that nothing was sent', async () => {
    const world = await queuedAtLeader(silentLeader)
    world.react = (sent) => (sent.request.progress.connectStarted(true), silentLeader(sent))
    expect((await world.time(put(world))).error).toMatchObject({ outcome: 'unknown', attempts: 1 })
  })
})

test('unsent write: a handshake gets half of the time, because the node may only be distant', async () => {
  const world = await queuedAtLeader(() => 0, { timeoutMs: 4_000 })
  world.react = ({ node }) => (node === 'a' ? 'unreachable' : 0)
  expect(await world.time(put(world))).toEqual({ ms: 2_000 })
})

test('unsent write: one that gets its connection late stays at its node', async () => {
  const world = await queuedAtLeader(silentLeader)
  const writing = put(world)
  await world.pass(400)
  world.sent[0].request.progress.connected()
  await world.time(writing)
  expect(nodesOf(world, 'put')).toEqual(['a'])
})

/** A node that considers a the leader, and records the keys that it is asked to write. */
async function listen(name: string) {
  const node = { url: '', keys: [] as string[], isSilent: false }
  const respond = (response: ServerResponse) => {
    const names = { 'quorate-node': name, 'quorate-leader': 'a', 'quorate-term': '1' }
    const revisions = { 'quorate-revision': '1', 'quorate-create-revision': '1', 'quorate-key-version': '1' }
    response.writeHead(200, { ...names, ...revisions, etag: '"1"', 'content-type': 'application/json' })
    response.end('{"revision":1}')
  }
  const server = createServer((request, response) => {
    if (request.method === 'PUT') node.keys.push(request.url.split('?')[0])
    if (!node.isSilent) respond(response)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  node.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return node
}

test('unsent write: those that queue for the connections of a silent node go elsewhere, each once', async () => {
  const [leader, follower] = [await listen('a'), await listen('b')]
  const endpoints = [leader.url, follower.url]
  await using client = new Client({ endpoints, sessions: false, followAdvertised: false })
  while (leader.keys.length < 6) await client.put('warm', '1')
  leader.keys = []
  follower.keys = []
  leader.isSilent = true

  let applied = 0
  const writes = Array.from({ length: 200 }, (_, at) => client.put(`key-${at}`, '1', { timeoutMs: 60_000 }))
  const settled = Promise.allSettled(writes.map((write) => write.then(() => applied++)))
  await expect.poll(() => applied + leader.keys.length).toBe(200)
  expect(leader.keys.length).toBeLessThanOrEqual(64)
  expect(new Set([...leader.keys, ...follower.keys]).size).toBe(leader.keys.length + follower.keys.length)
  await client.close()
  const outcomes = (await settled).flatMap(({ reason }) => reason?.outcome ?? [])
  expect(outcomes).toEqual(leader.keys.map(() => 'unknown'))
})
