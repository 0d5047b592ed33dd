// The Lock and Election services: queue order, handover, and interoperation with the client-side recipes of etcd's
// libraries.
import { constants } from 'node:http2'
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { noLeader } from '../../../src/node/errors.ts'
import { Writes } from '../../../src/node/writes/writes.ts'
import { bytes, openNode, under } from './harness.ts'

let node
let etcd
beforeAll(async () => {
  node = await openNode()
  etcd = node.open()
})

const grant = async (ttl = 60) => (await etcd.call('Lease/LeaseGrant', { TTL: ttl })).ID
const keys = async (prefix) => (await etcd.call('KV/Range', under(prefix))).kvs.map(({ key }) => String(key))
const versions = async (prefix) => (await etcd.call('KV/Range', under(prefix))).kvs.map(({ version }) => version)

/** Starts a call that may block. */
function begin(name, request) {
  const call = etcd.stream(name)
  call.send(request)
  call.end()
  let isAnswered = false
  const response = call.next()
  void response.then(() => (isAnswered = true))
  return { ...call, response: response, isAnswered: () => isAnswered }
}
const lock = (name, lease) => begin('v3lockpb.Lock/Lock', { name: bytes(name), lease })
const unlock = (key) => etcd.call('v3lockpb.Lock/Unlock', { key })
const queued = (prefix, count) => expect.poll(async () => (await keys(prefix)).length).toBe(count)

it('grants a lock in the order in which the keys were created', async () => {
  const leases = [await grant(), await grant()]
  const { key } = await lock('job', leases[0]).response
  expect(String(key)).toBe(`job/${BigInt(`0x${leases[0]}`).toString(16)}`)
  const second = lock('job', leases[1])
  await queued('job/', 2)
  const third = lock('job')
  await queued('job/', 3)
  expect([second.isAnswered(), third.isAnswered()]).toEqual([false, false])
  await unlock(key)
  await second.response
  expect(third.isAnswered()).toBe(false)
  await etcd.call('Lease/LeaseRevoke', { ID: leases[1] })
  await unlock((await third.response).key)
  expect(await keys('job/')).toEqual([])
})

it('removes a waiter that disconnects, and rejects one whose lease has expired', async () => {
  const { key } = await lock('gone').response
  const leaving = lock('gone')
  await queued('gone/', 2)
  leaving.stream.close()
  await queued('gone/', 1)
  const lease = await grant()
  const ending = lock('gone', lease)
  await queued('gone/', 2)
  await etcd.call('Lease/LeaseRevoke', { ID: lease })
  expect(await ending.result).toEqual({ code: 5, message: 'etcdserver: requested lease not found' })
  expect(await lock('gone', lease).result).toMatchObject({ code: 5 })
  await unlock(key)
})

it('removes a waiter although the first attempt finds no leader', async () => {
  await lock('outage').response
  const leaving = lock('outage')
  await queued('outage/', 2)
  const submit = vi.spyOn(Writes.prototype, 'submit').mockImplementationOnce((_command, _ms, done) => done(noLeader()))
  onTestFinished(() => submit.mockRestore())
  leaving.stream.close()
  await queued('outage/', 1)
  expect(submit.mock.calls.map(([{ op }]) => op)).toEqual(['delete', 'delete'])
})

it('keeps the key of a retry when the first call with that lease ends', async () => {
  const { key } = await lock('retry').response
  const lease = await grant()
  const first = lock('retry', lease)
  await queued('retry/', 2)
  const second = lock('retry', lease)
  await expect.poll(() => versions('retry/')).toContain(2)
  const submit = vi.spyOn(Writes.prototype, 'submit')
  onTestFinished(() => submit.mockRestore())
  first.stream.close()
  await expect.poll(() => submit).toHaveBeenCalled()
  await unlock(key)
  expect(await second.result).toMatchObject({ code: 0 })
  expect(await keys('retry/')).toHaveLength(1)
})

it.each([
  ['keeps', 'holds the lock', false],
  ['removes', 'is still waiting', true],
])('%s an existing key that %s when a delayed call with its lease is cancelled', async (name, _state, isWaiting) => {
  const lease = await grant()
  const holder = await lock(name, isWaiting ? await grant() : lease).response
  if (isWaiting) await etcd.call('KV/Put', { key: bytes(`${name}/${BigInt(`0x${lease}`).toString(16)}`), lease })
  const submit = vi.spyOn(Writes.prototype, 'submit').mockImplementationOnce(() => {})
  onTestFinished(() => submit.mockRestore())
  const delayed = lock(name, lease)
  await expect.poll(() => submit).toHaveBeenCalledOnce()
  await new Promise((resolve) => delayed.stream.once('close', resolve).close(constants.NGHTTP2_CANCEL))
  // A later call on the connection shows that the node has received the cancellation.
  await keys(name)
  submit.mock.contexts[0].submit(...submit.mock.calls[0])
  await expect.poll(() => submit).toHaveBeenCalledTimes(3)
  // This write is applied after the removal.
  await grant()
  expect(await keys(`${name}/`)).toEqual([String(holder.key)])
})

it('waits behind clients that write their own lock key', async () => {
  await etcd.call('KV/Put', { key: bytes('shared/1234') })
  const waiting = lock('shared')
  await queued('shared/', 2)
  expect(waiting.isAnswered()).toBe(false)
  await etcd.call('KV/DeleteRange', { key: bytes('shared/1234') })
  await waiting.response
})

async function ask(path, body) {
  const url = `http://127.0.0.1:${node.port}/v3/${path}`
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(body) })
  return [response.status, await response.json()]
}

it('responds to a lock request over the gateway with a single document', async () => {
  const [status, { key }] = await ask('lock/lock', { name: 'Z2F0ZQ==' })
  expect([status, String(Buffer.from(key, 'base64'))]).toEqual([200, expect.stringMatching(/^gate\/[0-9a-f]+$/)])
  await etcd.call('KV/Put', { key: bytes('after-gate') })
  expect(await keys('gate/')).toHaveLength(1)
  expect((await ask('lock/unlock', { key }))[0]).toBe(200)
  expect(await keys('gate/')).toEqual([])
})

it('elects the oldest candidate, and notifies observers of each leader and each value', async () => {
  const name = bytes('boss')
  const call = (method, request) => etcd.call(`v3electionpb.Election/${method}`, request)
  const campaign = (value) => begin('v3electionpb.Election/Campaign', { name, value: bytes(value) })
  await expect(call('Leader', { name })).rejects.toMatchObject({ code: 2, message: 'election: no leader' })
  const observer = etcd.stream('v3electionpb.Election/Observe')
  observer.send({ name })
  const nextValue = async () => String((await observer.next()).kv.value)

  const { leader: first } = await campaign('ada').response
  expect(await nextValue()).toBe('ada')
  const second = campaign('bob')
  await queued('boss/', 2)
  await call('Proclaim', { leader: first, value: bytes('ada again') })
  expect(await nextValue()).toBe('ada again')
  expect(String((await call('Leader', { name })).kv.value)).toBe('ada again')
  expect(second.isAnswered()).toBe(false)

  await call('Resign', { leader: first })
  expect(await nextValue()).toBe('bob')
  const { leader } = await second.response
  await call('Resign', { leader: first })
  await expect(call('Proclaim', { leader: first })).rejects.toMatchObject({ message: 'election: not leader' })
  await expect(call('Resign', {})).rejects.toMatchObject({ code: 2 })
  expect((await call('Leader', { name })).kv.key).toEqual(leader.key)
})

it('serves a long queue in order of arrival', async () => {
  const calls = []
  for (let count = 1; count <= 100; count++) {
    calls.push(lock('long'))
    await expect.poll(async () => (await keys('long/')).length, { interval: 1, timeout: 20_000 }).toBe(count)
  }
  for (const [at, call] of calls.entries()) {
    const { key } = await call.response
    expect(calls.filter((other) => other.isAnswered())).toHaveLength(at + 1)
    await unlock(key)
  }
})

it('sends observers the large values that the queue does not keep in memory', async () => {
  const name = bytes('large')
  const values = ['a', 'b', 'c'].map((letter) => letter.repeat(5_000))
  const campaign = (value) => begin('v3electionpb.Election/Campaign', { name, value: bytes(value) })
  const { leader } = await campaign(values[0]).response
  campaign(values[2])
  await queued('large/', 2)
  const observer = etcd.stream('v3electionpb.Election/Observe')
  observer.send({ name })
  const nextValue = async () => String((await observer.next()).kv.value)
  expect(await nextValue()).toBe(values[0])
  await etcd.call('v3electionpb.Election/Proclaim', { leader, value: bytes(values[1]) })
  expect(await nextValue()).toBe(values[1])
  await etcd.call('v3electionpb.Election/Resign', { leader })
  expect(await nextValue()).toBe(values[2])
})

const allow = (...permissions) => ({ roles: { app: { grants: [{ prefix: 'own/', allow: permissions }] } } })

it('checks the permissions of each client that shares a queue', async () => {
  const secured = await openNode()
  let admin
  const auth = async (path, body) => {
    const headers = admin === undefined ? {} : { Authorization: `Bearer ${admin}` }
    const url = `http://127.0.0.1:${secured.port}/v1/auth${path}`
    return (await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })).json()
  }
  admin = (await auth('/init', {})).token
  await auth('', { ...allow('read', 'write'), accounts: { app: { roles: ['app'] } } })
  const { token } = await auth('/tokens', { account: 'app' })
  await auth('', { mode: 'enforce' })
  const client = secured.open()
  const observe = (name, as) => {
    const stream = client.stream('v3electionpb.Election/Observe', { token: as })
    stream.send({ name: bytes(name) })
    return stream
  }
  const put = (key, value) => client.call('KV/Put', { key: bytes(key), value: bytes(value) }, { token: admin })
  await Promise.all([put('own/1', 'first'), put('other/1', 'secret')])
  const [own, adminsOwn, adminsOther] = [observe('own', token), observe('own', admin), observe('other', admin)]
  await Promise.all([own.next(), adminsOwn.next(), adminsOther.next()])
  const denied = observe('other', token)
  expect([await denied.result, denied.heard]).toMatchObject([{ code: 7 }, []])
  await auth('', allow('write'))
  await put('own/1', 'second')
  expect(String((await adminsOwn.next()).kv.value)).toBe('second')
  expect([await own.result, own.heard]).toMatchObject([{ code: 7 }, []])
})
