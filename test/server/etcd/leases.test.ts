// The Lease service over gRPC.
import { beforeAll, expect, it } from 'vitest'
import { PENDING_RENEWALS_MAX } from '../../../src/server/etcd/keep-alive.ts'
import { LeaseRequest } from '../../../src/server/etcd/messages.ts'
import { bytes, frame, openNode } from './harness.ts'

let etcd
let port
const lease = (name, request = {}) => etcd.call(`Lease/Lease${name}`, request)
const NOT_FOUND = { code: 5, message: 'etcdserver: requested lease not found' }

beforeAll(async () => {
  const node = await openNode()
  etcd = node.open()
  port = node.port
})

it("grants a lease with an id that fits a JSON number, or with the client's id", async () => {
  const { ID: id, TTL } = await lease('Grant', { TTL: 30 })
  expect(TTL).toBe(30)
  expect(BigInt(`0x${id}`)).toBeLessThan(2n ** 53n)
  expect(BigInt(`0x${id}`) % 2n).toBe(1n)
  expect((await lease('Grant', { TTL: 1 })).TTL).toBe(2)
  const own = { TTL: 30, ID: '7000000000000001' }
  expect((await lease('Grant', own)).ID).toBe(own.ID)
  await expect(lease('Grant', own)).rejects.toMatchObject({ code: 9, message: 'etcdserver: lease already exists' })
  await expect(lease('Grant', { TTL: 9e9 + 1 })).rejects.toMatchObject({ code: 11 })
  await expect(lease('Grant', { TTL: 30, ID: 'ffffffffffffffff' })).rejects.toMatchObject({ code: 3 })
})

it('reports the TTL and keys of a lease, and deletes the keys when it is revoked', async () => {
  const { ID } = await lease('Grant', { TTL: 60 })
  await etcd.call('KV/Put', { key: bytes('leased'), lease: ID })
  const shown = await lease('TimeToLive', { ID, keys: true })
  expect(shown).toMatchObject({ ID, grantedTTL: 60, keys: [bytes('leased')] })
  expect(shown.TTL).toBeGreaterThan(0)
  expect((await lease('TimeToLive', { ID })).keys).toEqual([])
  await lease('Revoke', { ID })
  expect((await etcd.call('KV/Range', { key: bytes('leased') })).count).toBe(0)
  expect(await lease('TimeToLive', { ID })).toMatchObject({ TTL: -1, ID })
  await expect(lease('Revoke', { ID })).rejects.toMatchObject(NOT_FOUND)
  await expect(lease('Revoke', { ID: 'ffffffffffffffff' })).rejects.toMatchObject(NOT_FOUND)
})

it('lists the next lease to expire first', async () => {
  const long = await lease('Grant', { TTL: 9_000 })
  const short = await lease('Grant', { TTL: 8_000 })
  const ids = (await lease('Leases')).leases.map(({ ID }) => ID)
  expect(ids.indexOf(short.ID)).toBeLessThan(ids.indexOf(long.ID))
  expect(ids).toContain(long.ID)
})

it('renews the leases of a stream in order, and returns a TTL of zero for a missing lease', async () => {
  const { ID } = await lease('Grant', { TTL: 40 })
  const stream = etcd.stream('Lease/LeaseKeepAlive')
  for (const one of [ID, '0000000000000123', 'ffffffffffffffff', ID]) stream.send({ ID: one })
  const responses = [await stream.next(), await stream.next(), await stream.next(), await stream.next()]
  expect(responses.map((response) => response.TTL)).toEqual([40, 0, 0, 40])
  stream.end()
  expect(await stream.result).toEqual({ code: 0, message: '' })
})

it('responds to every renewal of a long backlog in order, with few log entries', async () => {
  const ids = await Promise.all(Array.from({ length: 500 }, async () => (await lease('Grant', { TTL: 600 })).ID))
  const index = async () => Number((await etcd.call('Maintenance/Status')).raftIndex)
  const before = await index()
  // The Go client resends all due leases until it gets their responses.
  const sent = Array.from({ length: (3 * PENDING_RENEWALS_MAX) / ids.length }, () => ids).flat()
  const stream = etcd.stream('Lease/LeaseKeepAlive')
  stream.stream.end(Buffer.concat(sent.map((ID) => frame(LeaseRequest, { ID }))))
  expect(await stream.result).toEqual({ code: 0, message: '' })
  expect(stream.heard.map(({ ID }) => ID)).toEqual(sent)
  expect(stream.heard.every(({ TTL }) => TTL === 600)).toBe(true)
  expect((await index()) - before).toBeLessThan(100)
})

it('treats the TTL of a key as a lease, but does not list it', async () => {
  await fetch(`http://127.0.0.1:${port}/v1/kv/timed?ttl=1h`, { method: 'PUT', body: 'old' })
  const [key, missing] = [bytes('timed'), bytes('missing')]
  const ID = (await etcd.call('KV/Range', { key })).kvs[0].lease
  await etcd.call('KV/Put', { key, value: bytes('new'), ignore_lease: true })
  await etcd.call('KV/Put', { key, lease: ID, ignore_value: true })
  await expect(etcd.call('KV/Put', { key: missing, lease: ID, ignore_value: true })).rejects.toThrow('key not found')
  expect(await lease('TimeToLive', { ID, keys: true })).toMatchObject({ grantedTTL: 3_600, keys: [key] })
  expect((await lease('Leases')).leases).not.toContainEqual({ ID })
  await expect(lease('Grant', { TTL: 30, ID })).rejects.toThrow('lease already exists')
  await lease('Revoke', { ID })
  expect((await etcd.call('KV/Range', { key })).count).toBe(0)
  await expect(etcd.call('KV/Put', { key: missing, lease: ID, ignore_value: true })).rejects.toMatchObject(NOT_FOUND)
})
