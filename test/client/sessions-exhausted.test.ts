// Locks, elections and semaphores keep working when other clients have used up the store's sessions.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { encodeBatchRequest } from '../../src/api/codec/batch-codec.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { Client } from '../../src/client/index.ts'
import { openNode } from '../server/etcd/harness.ts'

let client: Client
beforeAll(async () => {
  const url = `http://127.0.0.1:${(await openNode()).port}`
  for (let from = 0; from < KV_LIMITS.sessionsMaxV8; from += 1_000) {
    const ids = Array.from({ length: 1_000 }, (_, at) => (from + at + 1).toString(16).padStart(16, '0'))
    const body = encodeBatchRequest(ids.map((session) => ({ op: 'session-open', session, ttlMs: 600_000 })))
    const headers = { 'content-type': 'application/vnd.quorate.batch' }
    await (await fetch(`${url}/v1/batch`, { method: 'POST', headers, body })).arrayBuffer()
  }
  client = new Client({ endpoints: url, timeoutMs: 20_000 })
})
afterAll(() => client.close())

test('an ordinary write is not sent without a session', async () => {
  await expect(client.put('plain', '', { timeoutMs: 500 })).rejects.toMatchObject({ outcome: 'not-applied' })
})

test('a lock holder writes with its fence', async () => {
  const lock = await client.lock('job')
  expect((await client.put('job/result', 'done', { fence: lock })).created).toBe(true)
  await lock.release()
  await expect(client.put('job/result', 'late', { fence: lock })).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' })
})

test('a leader proclaims a value', async () => {
  const leadership = await client.election('boss').campaign('a')
  await leadership.proclaim('b')
  expect(Buffer.from((await client.election('boss').leader())!.value).toString()).toBe('b')
  await leadership.resign()
})

test('a semaphore grants a permit', async () => {
  const permit = await client.semaphore('pool', 1).acquire()
  expect(permit.signal.aborted).toBe(false)
  await permit.release()
})
