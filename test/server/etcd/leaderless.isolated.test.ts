// Streams that require a leader, as those of the Go client do, on a node that has none.
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { systemClock } from '../../../src/system-clock.ts'
import { EtcdServer } from '../../../src/server/etcd/server.ts'
import { monitorLeader } from '../../../src/server/etcd/call-state.ts'
import { LOCAL, RealCluster, until } from '../../support/real-cluster.ts'
import { bytes, Client } from './harness.ts'

const NO_LEADER = { code: 14, message: 'etcdserver: no leader' }

afterEach(() => vi.useRealTimers())

describe('a node whose peers stop', () => {
  let cluster
  let etcd

  beforeAll(async () => {
    cluster = await RealCluster.start({ bin: LOCAL })
    etcd = new Client(cluster.urls[0])
  })
  afterAll(async () => {
    etcd.close()
    await cluster.close()
  })

  const watch = (metadata) => {
    const stream = etcd.stream('Watch/Watch', metadata)
    stream.send({ create_request: { key: bytes('k') } })
    return stream
  }

  it('ends streams that require a leader, unless the next leader is elected in time', async () => {
    const [asking, patient] = [watch({ hasleader: 'true' }), watch()]
    await Promise.all([asking.next(), patient.next()])
    const [node, ...peers] = cluster.nodes
    for (const peer of peers) await peer.stop()
    await until('nobody leads', async () => (await node.status()).leader === null)
    expect(await asking.result).toEqual(NO_LEADER)
    expect(await watch({ hasleader: 'true' }).result).toEqual(NO_LEADER)

    // A watch is created without a leader, and the other watches of its stream continue.
    patient.send({ create_request: { key: bytes('other') } })
    expect(await patient.next()).toMatchObject({ created: true, canceled: false, watch_id: 1 })

    // Unary calls fail immediately, even serializable reads, but only for callers that require a leader.
    const stale = { key: bytes('k'), serializable: true }
    await expect(etcd.call('KV/Range', stale, { hasleader: 'true' })).rejects.toMatchObject(NO_LEADER)
    expect((await etcd.call('KV/Range', stale)).kvs).toEqual([])
    for (const name of ['KV/Range', 'KV/Put']) {
      const call = etcd.call(name, { key: bytes('k') }, { 'grpc-timeout': '200m' })
      await expect(call).rejects.toMatchObject({ code: 14, message: 'etcdserver: request timed out' })
    }
    const viaGateway = await fetch(`${cluster.urls[0]}/v3/kv/range`, {
      method: 'POST',
      headers: { 'grpc-metadata-hasleader': 'true' },
      body: '{"key":"aw==","serializable":true}',
    })
    expect(await viaGateway.json()).toMatchObject(NO_LEADER)

    // The leader check of this stream is held back until there is a leader again.
    const realTimeout = setTimeout
    let check
    const timers = vi.spyOn(globalThis, 'setTimeout').mockImplementation((callback, ...rest) => {
      if (callback.name !== 'checkLeader') return realTimeout(callback, ...rest)
      check = callback
      return undefined
    })
    const early = etcd.stream('Watch/Watch', { hasleader: 'true' })
    await until('the node has the stream', () => check !== undefined)
    timers.mockRestore()
    await cluster.whole()
    check()
    early.send({ create_request: { key: bytes('k') } })
    expect(await early.next()).toMatchObject({ created: true })
    await etcd.call('KV/Put', { key: bytes('k'), value: bytes('v') })
    for (const stream of [early, patient]) expect((await stream.next()).events).toHaveLength(1)
  })
})

/** Returns the milliseconds until the stream ends. The node has a leader while `leads` returns true. */
function endOf(leads: (ms: number) => boolean): number | undefined {
  vi.useFakeTimers()
  let endedMs
  const node = { nodeInfo: () => ({ leaderName: leads(performance.now()) ? 'n2' : undefined }) }
  monitorLeader(new EtcdServer({ node }, systemClock), () => (endedMs = performance.now()))
  vi.advanceTimersByTime(60_000)
  return endedMs
}

describe('the grace period without a leader', () => {
  it('is one second for a new stream', () => expect(endOf(() => false)).toBe(1_000))
  it('is three seconds after the last leader', () => expect(endOf((ms) => ms > 300 && ms <= 10_000)).toBe(13_000))
  it('restarts with each leader', () => expect(endOf((ms) => ms % 2_500 === 0)).toBeUndefined())
})
