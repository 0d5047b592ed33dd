// Tests gauges that a node must update without further requests.
import { expect, test } from 'vitest'
import { MetricSamples } from '../../../src/cli/doctor/samples.ts'
import { openNode } from '../etcd/harness.ts'

const url = `http://127.0.0.1:${(await openNode()).port}`
const read = async (name) => new MetricSamples(await (await fetch(`${url}/metrics`)).text()).one(name)
const eventually = { interval: 250 }

test('the size of the state includes the last write, which is not in a table yet', async () => {
  await fetch(`${url}/v1/kv/large`, { method: 'PUT', body: 'x'.repeat(100_000) })
  await expect.poll(() => read('quorate_state_bytes'), eventually).toBeGreaterThan(100_000)
})

test('an expired lock is counted, but an expired key is not', async () => {
  expect((await fetch(`${url}/v1/kv/brief?ttl=100ms`, { method: 'PUT', body: 'x' })).ok).toBe(true)
  const headers = { 'content-type': 'application/json' }
  expect((await fetch(`${url}/v1/locks/job`, { method: 'POST', headers, body: '{"ttl":"100ms"}' })).ok).toBe(true)
  await expect.poll(() => read('quorate_leases'), eventually).toBe(0)
  expect(await read('quorate_recent_expired_locks')).toBe(1)
})

test('an idempotency key is counted once', async () => {
  for (const key of ['a', 'b', 'a'])
    await fetch(`${url}/v1/kv/once`, { method: 'PUT', headers: { 'idempotency-key': key }, body: 'x' })
  expect(await read('quorate_idempotency_keys')).toBe(2)
})

test('a replaced value reduces the room for retained versions', async () => {
  const before = await read('quorate_retained_room_bytes')
  for (const body of ['x'.repeat(1_000), 'y']) await fetch(`${url}/v1/kv/document`, { method: 'PUT', body })
  expect(before - (await read('quorate_retained_room_bytes'))).toBeGreaterThan(1_500)
})
