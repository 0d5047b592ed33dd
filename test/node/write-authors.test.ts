// A write keeps the account that authorized it, at whichever step its token expires.
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { GuardedClient } from '../../src/node/auth/guarded-client.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { credentialsOf, tokenFor } from '../support/tokens.ts'

const READ = { consistency: 'linearizable', timeoutMs: 5_000 }
const value = new Uint8Array(0)
const put = (key) => ({ op: 'put', key, value, contentType: '', condition: NO_CONDITION, wantsPrevious: false })
const grant = (lease) => ({ op: 'lease-grant', lease, ttlMs: 600_000 })

/** The last command of each case meets the expiry. */
const CASES = {
  put: (id) => [put(id)],
  'put with an idempotency key': (id) => [{ ...put(id), dedup: { kind: 'key', key: id, fingerprint: id } }],
  'put on a lease': (id) => [grant(id), { ...put(id), lease: id }],
  transaction: (id) => [{ op: 'txn', compares: [], success: [put(id)], failure: [] }],
  grant: (id) => [grant(id)],
  renewal: (id) => [grant(id), { op: 'lease-keep-alive', lease: id }],
  lock: (id) => [{ ...grant(id), op: 'lock', kind: 'lock', name: id, waitMs: 0, owner: '', value }],
}

afterEach(() => vi.restoreAllMocks())

describe.each(['enforce', 'permissive'])('in the mode %s', (mode) => {
  let cluster
  let ids = 0
  const call = (name, start) =>
    cluster.settled(new Promise((done) => void start(cluster.node(name).nodeFor(credentialsOf('shop')), done)))
  const send = (name, command) =>
    call(name, (node, done) => node[command.op === 'lock' ? 'acquire' : 'write'](command, 5_000, done))

  beforeAll(async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.advance(1_000)
    const account = { kind: 'account', name: 'shop', account: { roles: ['admin'] } }
    const changes = [account, tokenFor('shop'), { kind: 'mode', mode }]
    await cluster.must(cluster.leader, { op: 'auth', isFirst: true, changes })
    await cluster.advance(1_000)
    // The first write after a change of permissions is authorized twice.
    for (const name of cluster.nodes.keys()) await send(name, put('first'))
  })
  afterAll(() => cluster.close())

  it.each(Object.entries(CASES))('a %s keeps its account on every node', async (_, commandsFor) => {
    for (const name of cluster.nodes.keys())
      for (const validLookups of [1, 2, 3, 4]) {
        const id = String(++ids).padStart(16, '0')
        const commands = commandsFor(id)
        const command = commands.pop()
        for (const earlier of commands) await send(name, earlier)
        let lookups = 0
        const expiry = vi.spyOn(GuardedClient.prototype, 'account', 'get')
        expiry.mockImplementation(() => (lookups++ < validLookups ? 'shop' : ''))
        const outcome = await send(name, command)
        expiry.mockRestore()
        expect(outcome).not.toBeInstanceOf(Error)
        expect(outcome.kind).not.toBe('refused')
        const { entry } = await call(name, (node, done) => node.read(id, READ, done))
        const { found } = await call(name, (node, done) => node.inspect(READ, (view) => view.lease(id), done))
        expect((entry?.origin ?? found).account).toBe('shop')
        if (command.dedup) expect((await send(name, command)).kind).toBe('replayed')
      }
  })

  it('a lock request that is abandoned during its authorization takes no lock', async () => {
    const id = String(++ids).padStart(16, '0')
    // A node that does not know a token first catches up with the leader.
    vi.spyOn(GuardedClient.prototype, 'passes').mockReturnValueOnce(false)
    const name = cluster.followers[0]
    cluster
      .node(name)
      .nodeFor(credentialsOf('shop'))
      .acquire(CASES.lock(id)[0], 5_000, () => {})
      .abandon()
    await cluster.advance(1_000)
    expect((await call(name, (node, done) => node.inspect(READ, (view) => view.lease(id), done))).found).toBeUndefined()
  })

  it('a stream loses its account for the writes that start after the expiry', async () => {
    const stream = cluster.node('n1').nodeFor(credentialsOf('shop'))
    await call('n1', (_, done) => stream.write(put('early'), 5_000, done))
    const expiry = vi.spyOn(GuardedClient.prototype, 'account', 'get').mockReturnValue('')
    const { code } = await call('n1', (_, done) => stream.write(put('late'), 5_000, done))
    expiry.mockRestore()
    const { entry } = await call('n1', (node, done) => node.read('late', READ, done))
    expect(entry?.origin.account ?? code).toBe(mode === 'enforce' ? 'UNAUTHENTICATED' : '')
  })
})

it('in the mode off, a change of existing accounts still needs a token', async () => {
  const cluster = await MemoryCluster.started(1)
  onTestFinished(() => cluster.close())
  await cluster.advance(1_000)
  const account = { kind: 'account', name: 'shop', account: { roles: ['admin'] } }
  await cluster.must('n1', { op: 'auth', isFirst: true, changes: [account, tokenFor('shop')] })
  // The queue would authorize the first write after that change again.
  await cluster.settled(new Promise((done) => cluster.node('n1').nodeFor(undefined).write(put('first'), 5_000, done)))
  const command = { op: 'auth', isFirst: false, changes: [{ ...account, name: 'other' }] }
  const outcome = new Promise((done) => cluster.node('n1').nodeFor(undefined).write(command, 5_000, done))
  expect(await cluster.settled(outcome)).toMatchObject({ code: 'UNAUTHENTICATED' })
})
