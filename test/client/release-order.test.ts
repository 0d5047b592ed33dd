// Every way to give up a lock or a lease waits for a slow write under it, and keeps the lease alive meanwhile.
import { describe, expect, test } from 'vitest'
import { slowWorld } from './slow-world.ts'

const VALUE = 'slow'
const WRITE_MS = 6_000

const locked = (release) => async (client, options) => {
  const fence = await client.lock('l', options)
  return { under: { fence }, release: () => release(fence), signal: fence.signal }
}
const leased = (release) => async (client, options) => {
  const lease = await client.lease(options)
  return { under: { lease }, release: () => release(lease, client) }
}
const leading = (release) => (client, options) =>
  new Promise((resolve) => {
    const stop = new AbortController()
    const work = (fence) =>
      new Promise((_, fail) => resolve({ under: { fence }, release: () => release({ candidacy, fence, stop, fail }) }))
    const candidacy = client
      .election('e')
      .lead('', work, { ...options, graceMs: 0, signal: stop.signal, onProblem: () => {} })
  })

const RELEASES = {
  'lock.release': locked((lock) => lock.release()),
  'lease.revoke': leased((lease) => lease.revoke()),
  'client.revokeLease': leased((lease, client) => client.revokeLease(lease.id)),
  'leadership.resign': leading(({ fence }) => fence.resign()),
  'candidacy.close': leading(({ candidacy }) => candidacy.close()),
  'aborting a candidacy': leading(({ stop }) => stop.abort()),
  'a failure of the leader': leading(({ fail }) => fail(new Error('failed'))),
}

async function open(hold, ttlMs, timeoutMs) {
  const world = await slowWorld()
  world.writeMs = (bytes) => (bytes === VALUE.length ? WRITE_MS : 0)
  const client = world.client({ timeoutMs })
  const held = await world.settle(hold(client, { ttlMs }))
  const write = client.put('k', VALUE, { ...held.under, timeoutMs: 30_000 })
  const expectReleased = async () => {
    await world.pass(500)
    await expect(world.settle(client.put('k', '', held.under))).rejects.toMatchObject({
      code: 'fence' in held.under ? 'PRECONDITION_FAILED' : 'LEASE_NOT_FOUND',
    })
  }
  return { world, client, held, write, expectReleased }
}

describe.each(Object.entries(RELEASES))('%s', (_, hold) => {
  test('waits for a write that takes longer than the TTL', async () => {
    const { world, held, write, expectReleased } = await open(hold, WRITE_MS / 2, 30_000)
    await world.settle(Promise.all([write, held.release()]))
    await expectReleased()
  })

  test('takes effect after the write, even if it has timed out', async () => {
    const { world, held, write, expectReleased } = await open(hold, 60_000, 1_000)
    const released = held
      .release()
      ?.catch((error) => expect([error.code, error.outcome]).toEqual(['TIMEOUT', 'unknown']))
    await world.settle(Promise.all([write, released]))
    await expectReleased()
  })
})

test('an aborted release aborts the signal immediately, and the lock expires after the write', async () => {
  const hold = locked((lock) => lock.release({ signal: AbortSignal.abort() }))
  const { world, held, write, expectReleased } = await open(hold, WRITE_MS / 2, 30_000)
  await expect(held.release()).rejects.toMatchObject({ code: 'ABORTED', outcome: 'not-applied' })
  expect(held.signal.aborted).toBe(true)
  await world.settle(write)
  await world.pass(WRITE_MS)
  await expectReleased()
})

test('closing the client completes a resignation that has timed out', async () => {
  const { world, client, held, write } = await open(RELEASES['candidacy.close'], 60_000, 1_000)
  world.roundTripMs = 200
  await world.settle(held.release())
  await world.settle(Promise.all([expect(write).rejects.toMatchObject({ code: 'CLOSED' }), client.close()]))
  expect(await world.settle(world.client().election('e').leader())).toBeUndefined()
})
