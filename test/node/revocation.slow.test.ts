// Permission changes while requests are in progress, on whole nodes in memory.
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { Reader } from '../support/watch-reader.ts'

const HASH = { admin: 'a'.repeat(64), shop: 'b'.repeat(64), other: 'c'.repeat(64), nobody: 'd'.repeat(64) }
const credentials = (name) => ({ tokenId: HASH[name].slice(0, 16), hash: HASH[name] })
const token = (account) => ({ account, hash: HASH[account], note: '', createdAtMs: 0, ttlMs: 0 })

let cluster: MemoryCluster

/** Writes through a node with a token, and waits for the outcome. */
async function ask(name, account, command) {
  const responses = []
  const done = (outcome) => responses.push(outcome.code ?? outcome.reason ?? outcome.kind)
  cluster.node(name).nodeFor(credentials(account)).write(command, 5_000, done)
  await cluster.until(() => responses.length > 0)
  return responses[0]
}

const change = (...changes) => ask(cluster.leader, 'admin', { op: 'auth', isFirst: false, changes })

/** Writes through a node with a token. The outcome is appended to the returned list. */
function put(name, account, value) {
  const responses = []
  const command = { op: 'put', key: 'a', value: Buffer.from(value), contentType: '', wantsPrevious: false }
  const done = (outcome) => responses.push(outcome.code ?? outcome.reason ?? outcome.kind)
  cluster
    .node(name)
    .nodeFor(credentials(account))
    .write({ ...command, condition: { kind: 'none' } }, 5_000, done)
  return responses
}

/** The outcome of a stale read through a node with a token. */
async function readStale(name, account) {
  const responses = []
  const options = { consistency: 'stale', maxStaleMs: undefined, minRevision: undefined, timeoutMs: 5_000 }
  const done = (outcome) => responses.push(outcome.code ?? 'read')
  cluster.node(name).nodeFor(credentials(account)).read('a', options, done)
  await cluster.until(() => responses.length > 0)
  return responses[0]
}

const admin = { op: 'auth', isFirst: false }
const order = (name, ...changes) => {
  const responses = []
  cluster
    .node(name)
    .nodeFor(credentials('admin'))
    .write({ ...admin, changes }, 5_000, (outcome) => responses.push(outcome.kind ?? outcome.code))
  return responses
}

beforeEach(async () => {
  cluster = await MemoryCluster.started(3)
  const changes = [
    { kind: 'role', name: 'web', role: { grants: [{ prefix: '', allow: ['read', 'write', 'lock'] }], cluster: [] } },
    { kind: 'account', name: 'admin', account: { roles: ['admin'] } },
    { kind: 'account', name: 'shop', account: { roles: ['web'] } },
    { kind: 'account', name: 'other', account: { roles: ['web'] } },
    { kind: 'token', id: HASH.other.slice(0, 16), token: token('other') },
    { kind: 'token', id: HASH.admin.slice(0, 16), token: token('admin') },
    { kind: 'token', id: HASH.shop.slice(0, 16), token: token('shop') },
    { kind: 'mode', mode: 'enforce' },
  ]
  await cluster.must(cluster.leader, { op: 'auth', isFirst: true, changes })
  await cluster.advance(100)
})

const revoke = { kind: 'token', id: HASH.shop.slice(0, 16), token: null }

const WATCH = { range: ALL_KEYS, fromRevision: undefined, wantsInitial: false, wantsPrevious: false, only: undefined }

describe('a revoked token', () => {
  it('cannot write after the acknowledgement, even through a node that has not applied the revocation', async () => {
    const { leader } = cluster
    const [behind] = cluster.followers
    const before = put(behind, 'shop', 'before')
    await cluster.until(() => before.length > 0)
    expect(before).toEqual(['put'])
    // This node can still send to the leader, but receives nothing.
    cluster.isHeld = ({ to }) => to === cluster.idOf(behind)
    const revoked = order(leader, revoke)
    await cluster.until(() => revoked.length > 0)
    expect(revoked).toEqual(['auth-changed'])
    const late = put(behind, 'shop', 'late')
    await cluster.advance(200)
    expect(await cluster.mustGet(leader, 'a')).toBe('before')
    cluster.release()
    await cluster.until(() => late.length > 0)
    expect(late).toEqual(['UNAUTHENTICATED'])
    expect(await cluster.mustGet(leader, 'a')).toBe('before')
  })

  it('cannot read after the acknowledgement through any reachable node, even with stale reads', async () => {
    const late = cluster.followers[0]!
    // This node learns of the revocation after all others.
    cluster.isHeld = ({ to }) => to === cluster.idOf(late)
    cluster.clock.after(300, () => cluster.release())
    const revoked = order(cluster.leader, revoke)
    await cluster.until(() => revoked.length > 0)
    for (const name of cluster.nodes.keys()) expect(await readStale(name, 'shop')).toBe('UNAUTHENTICATED')
  })

  it('is revoked without waiting for a partitioned node', async () => {
    const [behind] = cluster.followers
    cluster.isHeld = ({ to }) => to === cluster.idOf(behind)
    const revoked = order(cluster.leader, revoke)
    await cluster.advance(2_500)
    expect(revoked).toEqual(['auth-changed'])
  })

  it('cannot administer the cluster or copy the state through a node that has not applied the revocation', async () => {
    const [behind] = cluster.followers
    await change({ kind: 'account', name: 'shop', account: { roles: ['admin'] } })
    await cluster.advance(100)
    const { leader } = cluster
    cluster.isHeld = ({ to }) => to === cluster.idOf(behind)
    const revoked = order(leader, revoke)
    await cluster.until(() => revoked.length > 0)
    const node = cluster.node(behind).nodeFor(credentials('shop'))
    const asked = [
      node.transferLeadership(behind),
      node.changeMembers({ action: 'demote', names: [behind] }, 5_000),
      node.raiseClusterVersion(undefined, []),
      node.copyState(5_000),
    ].map((response) =>
      response.then(
        () => 'done',
        ({ code }) => code,
      ),
    )
    await cluster.advance(200)
    cluster.release()
    expect(await cluster.settled(Promise.all(asked))).toEqual(Array.from({ length: 4 }, () => 'UNAUTHENTICATED'))
    await cluster.until(() => cluster.leader !== undefined)
    expect(cluster.leader).toBe(leader)
  })

  it('aborts a state copy that is being read', async () => {
    await change({ kind: 'account', name: 'shop', account: { roles: ['admin'] } })
    const copy = await cluster.settled(cluster.node(cluster.leader).nodeFor(credentials('shop')).copyState(5_000))
    const chunks = copy.chunks()[Symbol.asyncIterator]()
    await change(revoke)
    await expect(cluster.settled(chunks.next())).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await copy.close()
  })

  it('can read stale data for at most ten seconds through a partitioned node', async () => {
    const [behind] = cluster.followers
    const seen = put(cluster.leader, 'shop', 'x')
    await cluster.until(() => seen.length > 0)
    await cluster.advance(100)
    cluster.isHeld = ({ to, from }) => [to, from].includes(cluster.idOf(behind))
    const watchPast = async () => {
      const told = []
      const note = (what) => () => told.push(what) > 0
      const sink = { onInitial: note('initial'), onSync: note('sync'), onEvents: note('events') }
      const request = { range: ALL_KEYS, fromRevision: 1, wantsInitial: false, wantsPrevious: false, only: undefined }
      const handle = cluster
        .node(behind)
        .nodeFor(credentials('shop'))
        .watch(
          { ...request, timeoutMs: 5_000 },
          { ...sink, onProgress: () => true, onFailure: ({ code }) => told.push(code) },
        )
      await cluster.until(() => told.length > 0)
      handle.cancel()
      return told[0]
    }
    expect(await watchPast()).toBe('events')
    await cluster.advance(11_000)
    expect(await watchPast()).toBe('TOO_STALE')
  })

  it.each([
    ['can resume a watch at a leader that is too far behind for a read', 40, 'data'],
    ['cannot resume a watch at a leader that is more than ten seconds behind', 200, 'TOO_STALE'],
  ])('%s', async (_, writes, outcome) => {
    const { leader, followers } = cluster
    // All nodes apply at a third of the rate of the writes, so the leader stays.
    for (const name of cluster.nodes.keys()) {
      const store = cluster.states.get(name).current
      let paidIndex = 0
      vi.spyOn(store, 'room').mockImplementation(() => {
        if (paidIndex === store.meta.index) return undefined
        paidIndex = store.meta.index
        return new Promise((resolve) => cluster.clock.after(300, resolve))
      })
    }
    for (let at = 0; at < writes; at++) {
      put(followers[0], 'other', 'x')
      await cluster.advance(100)
    }
    const told = []
    const note = (what) => told.push(what.code ?? 'data') > 0
    const sink = { onInitial: note, onSync: note, onEvents: note, onProgress: note, onFailure: note }
    const node = cluster.node(leader).nodeFor(credentials('shop'))
    node.watch({ ...WATCH, fromRevision: 1, needsFreshState: true, timeoutMs: 1_000 }, sink)
    await cluster.until(() => told.length > 0)
    expect([told[0], cluster.leader]).toEqual([outcome, leader])
  })

  it('ends watches, observers and lock waiters', async () => {
    const node = cluster.node(cluster.followers[0]!)
    const ends = []
    const noted = (what) => (error) => ends.push(`${what} ${error.code ?? error.kind}`)
    const sink = { onInitial: () => true, onSync: () => true, onEvents: () => true, onProgress: () => true }
    const mine = node.nodeFor(credentials('shop'))
    mine.watch({ ...WATCH, timeoutMs: 5_000 }, { ...sink, onFailure: noted('watch') })
    mine.observe('election', 'e', () => {}, noted('observer'))
    const lock = {
      op: 'lock',
      kind: 'lock',
      name: 'l',
      ttlMs: 60_000,
      waitMs: 60_000,
      owner: '',
      value: Buffer.alloc(0),
    }
    expect(await ask(cluster.leader, 'admin', { ...lock, lease: '0000000000000001' })).toBe('lock')
    mine.acquire({ ...lock, lease: '0000000000000002' }, 5_000, noted('lock'))
    await cluster.advance(200)
    expect(ends).toEqual([])
    const revoked = order(cluster.leader, revoke)
    await cluster.until(() => revoked.length > 0)
    await cluster.advance(200)
    expect(ends.toSorted((a, b) => (a < b ? -1 : 1))).toEqual([
      'lock UNAUTHENTICATED',
      'observer UNAUTHENTICATED',
      'watch UNAUTHENTICATED',
    ])
    const queue = await new Promise((resolve) => {
      const options = { consistency: 'stale', maxStaleMs: undefined, minRevision: undefined, timeoutMs: 5_000 }
      cluster.node(cluster.leader).unrestricted.inspect(
        options,
        (facts) => facts.lock('lock', 'l').queue,
        ({ found }) => resolve(found),
      )
    })
    expect(queue).toEqual([])
  })
})

const allWith = (code) => new Set(['lock', 'observer', 'watch'].map((what) => `${what} ${code}`))

/** Opens a watch, an observer and a lock waiter. The returned list records how they end. */
async function begun() {
  const ends = []
  const noted = (what) => (error) => ends.push(`${what} ${error.code ?? error.kind}`)
  const sink = { onInitial: () => true, onSync: () => true, onEvents: () => true, onProgress: () => true }
  const mine = () => cluster.node(cluster.followers[0]).nodeFor(credentials('shop'))
  const value = Buffer.alloc(0)
  const lock = { op: 'lock', kind: 'lock', name: 'l', ttlMs: 60_000, waitMs: 60_000, owner: '', value }
  expect(await ask(cluster.leader, 'admin', { ...lock, lease: '0000000000000001' })).toBe('lock')
  mine().watch({ ...WATCH, timeoutMs: 5_000 }, { ...sink, onFailure: noted('watch') })
  mine().observe('election', 'e', () => {}, noted('observer'))
  mine().acquire({ ...lock, lease: '0000000000000002' }, 5_000, noted('lock'))
  await cluster.advance(200)
  expect(ends).toEqual([])
  return ends
}

describe('requests in progress', () => {
  it('fail when a role loses a permission, and so does a write that was already admitted', async () => {
    const ends = await begun()
    const [behind] = cluster.followers
    cluster.isHeld = ({ to }) => to === cluster.idOf(behind)
    const narrowed = order(cluster.leader, { kind: 'role', name: 'web', role: { grants: [], cluster: [] } })
    await cluster.until(() => narrowed.length > 0)
    const late = put(behind, 'shop', 'late')
    await cluster.advance(200)
    cluster.release()
    await cluster.until(() => late.length > 0 && ends.length === 3)
    expect(late).toEqual(['PERMISSION_DENIED'])
    expect(new Set(ends)).toEqual(allWith('PERMISSION_DENIED'))
  })

  it('fail when their token expires, without any permission change', async () => {
    await change({ ...revoke, token: { ...token('shop'), ttlMs: 3_000 } })
    const ends = await begun()
    await cluster.advance(5_000)
    expect(new Set(ends)).toEqual(allWith('UNAUTHENTICATED'))
  })
})

describe('turning auth off', () => {
  it('lets anyone use the store, but not create an administrator', async () => {
    await change({ kind: 'mode', mode: 'off' })
    await cluster.advance(100)
    const promote = { kind: 'account', name: 'shop', account: { roles: ['admin'] } }
    for (const name of cluster.nodes.keys()) {
      expect(await ask(name, 'shop', { op: 'auth', isFirst: false, changes: [promote] })).toBe('PERMISSION_DENIED')
      expect(await ask(name, 'nobody', { op: 'auth', isFirst: false, changes: [promote] })).toBe('UNAUTHENTICATED')
      expect(await ask(name, 'nobody', { op: 'lease-grant', lease: cluster.idOf(name), ttlMs: 1_000 })).toBe('lease')
    }
    expect(await change({ kind: 'mode', mode: 'enforce' })).toBe('auth-changed')
  })
})

describe('enforcing auth', () => {
  it('ends the open requests of anonymous clients, and keeps those of others', async () => {
    await change({ kind: 'mode', mode: 'off' })
    await cluster.advance(100)
    const ends = []
    const seen = []
    const node = cluster.node(cluster.followers[0]!)
    const sinkOf = (what) => ({
      onInitial: () => true,
      onSync: () => true,
      onEvents: () => seen.push(what) > 0,
      onProgress: () => true,
      onFailure: ({ code }) => ends.push(`${what} ${code}`),
    })
    node.nodeFor(undefined).watch({ ...WATCH, timeoutMs: 5_000 }, sinkOf('anybody'))
    node.nodeFor(credentials('shop')).watch({ ...WATCH, timeoutMs: 5_000 }, sinkOf('shop'))
    await cluster.advance(100)
    await change({ kind: 'mode', mode: 'enforce' })
    await cluster.advance(100)
    put(cluster.leader, 'shop', 'x')
    await cluster.advance(100)
    expect({ ends, seen }).toEqual({ ends: ['anybody UNAUTHENTICATED'], seen: ['shop'] })
  })
})

describe('a new token', () => {
  it('works immediately on a node that has not applied it yet', async () => {
    const [behind] = cluster.followers
    await change(revoke)
    await cluster.advance(100)
    cluster.isHeld = ({ to }) => to === cluster.idOf(behind)
    const made = order(cluster.leader, { ...revoke, token: token('shop') })
    await cluster.until(() => made.length > 0)
    const written = put(behind, 'shop', 'x')
    const node = cluster.node(behind).nodeFor(credentials('shop'))
    const known = Promise.all([node.self(), node.admit().then(() => node.status().name)])
    cluster.release()
    await cluster.until(() => written.length > 0)
    expect(written).toEqual(['put'])
    expect(await cluster.settled(known)).toMatchObject([{ account: 'shop', roles: ['web'] }, behind])
  })

  it('can read immediately on a node that has not applied it yet, even with stale reads', async () => {
    const [behind] = cluster.followers
    await change(revoke)
    await cluster.advance(100)
    cluster.isHeld = ({ to }) => to === cluster.idOf(behind)
    const made = order(cluster.leader, { ...revoke, token: token('shop') })
    await cluster.until(() => made.length > 0)
    const read = readStale(behind, 'shop')
    cluster.release()
    expect(await read).toBe('read')
  })

  it('cannot be verified by a node without a leader, which reports that', async () => {
    const [behind] = cluster.followers
    await change(revoke)
    await cluster.advance(100)
    const self = () => cluster.settled(cluster.node(behind).nodeFor(credentials('shop')).self())
    expect(await self()).toMatchObject({ mode: 'enforce', account: '' })
    cluster.isHeld = ({ to, from }) => [to, from].includes(cluster.idOf(behind))
    await expect(self()).rejects.toMatchObject({ isRetryable: true })
  })
})

describe('leases and locks', () => {
  it('belong to the account that created them', async () => {
    const lease = '0000000000000001'
    const put = { op: 'put', key: 'a', value: Buffer.from('x'), contentType: '', wantsPrevious: false, lease }
    expect(await ask('n1', 'shop', { op: 'lease-grant', lease, ttlMs: 60_000 })).toBe('lease')
    expect(await ask('n1', 'other', { ...put, condition: { kind: 'none' } })).toBe('foreign-lease')
    expect(await ask('n1', 'other', { op: 'lease-revoke', lease })).toBe('foreign-lease')
    expect(await ask('n1', 'other', { op: 'lease-keep-alive', lease })).toBe('foreign-lease')
    expect(await ask('n1', 'shop', { op: 'lease-keep-alive', lease })).toBe('lease')
    expect(await ask('n1', 'admin', { op: 'lease-revoke', lease })).toBe('lease-revoked')
  })
})

describe('with accounts', () => {
  it('a slow watch pauses and resumes at each stage', async () => {
    put(cluster.leader, 'shop', '1')
    await cluster.advance(50)
    const reader = Object.assign(new Reader(), { isBusy: true })
    const node = cluster.node(cluster.leader).nodeFor(credentials('shop'))
    const handle = node.watch({ range: ALL_KEYS, wantsInitial: true, timeoutMs: 5_000 }, reader)
    await cluster.advance(20)
    for (const value of ['2', '3']) put(cluster.leader, 'shop', value)
    await cluster.advance(50)
    handle.report()
    for (const expected of ['initial a', 'sync 2', '3: a=2', '4: a=3', 'progress 4']) {
      expect(reader.heard.splice(0)).toEqual([expected])
      handle.resume()
      await cluster.advance(5)
    }
  })

  it('a waiter that gives up leaves the queue of its lock', async () => {
    const lock = { op: 'lock', kind: 'lock', name: 'l', ttlMs: 60_000, owner: '', value: Buffer.alloc(0) }
    const [holder, waiter, next] = Array.from('123', (id) => ({ ...lock, lease: id.repeat(16), waitMs: 60_000 }))
    await ask(cluster.leader, 'admin', holder)
    const [node, outcomes] = [cluster.node(cluster.leader).nodeFor(credentials('shop')), []]
    const [waiting] = [waiter, next].map((command) => node.acquire(command, 5_000, (result) => outcomes.push(result)))
    await cluster.advance(20)
    waiting.abandon()
    await ask(cluster.leader, 'admin', { op: 'lease-revoke', lease: holder.lease })
    await cluster.advance(20)
    expect(outcomes).toMatchObject([{ lease: next.lease, isHeld: true }])
  })
})
