// `withLock` and `runOnce` report a function that may have run without its lock.
import { once } from 'node:events'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

let cluster
let client
let other
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  client = cluster.client()
  other = cluster.client()
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  return () => cluster.close()
})

const TTL_MS = 3_000
const revoke = async () => other.revokeLease((await other.lockInfo('l')).holder.lease)
const isolate = async (ms) => (await cluster.isolate(client), cluster.advance(ms))
/** The signal is aborted, but the cluster expires nothing while it is down. */
async function outage() {
  await cluster.kill('n1')
  await cluster.advance(2 * TTL_MS)
  await cluster.restart('n1')
}

/** Calls `use` under a lock, and lets the function return after `meanwhile`. Resolves with its result or error. */
async function locked(use, meanwhile) {
  const [started, finish] = [Promise.withResolvers(), Promise.withResolvers()]
  const body = async (lock) => (await use(lock), started.resolve(lock), finish.promise)
  const outcome = client.withLock('l', body, { ttlMs: TTL_MS, timeoutMs: 300 }).catch((error) => error)
  await meanwhile(await started.promise)
  finish.resolve('result')
  await cluster.advance('1s')
  return outcome
}

const LOSSES = {
  'is released by force': revoke,
  'is released by force, and the release fails': async () => (
    await revoke(),
    await cluster.advance(TTL_MS / 2),
    isolate(0)
  ),
  expires: async () => (await isolate(2 * TTL_MS), cluster.heal()),
  'expires, and the release fails': () => isolate(2 * TTL_MS),
  'expires after the client was closed': async () => (await client.close(), cluster.advance(TTL_MS)),
  'is lost before the function releases it': async (lock) => (await revoke(), lock.release()),
}
const LOST = { code: 'LEASE_NOT_FOUND', outcome: 'unknown', retryable: false }

describe('withLock', () => {
  it.each(Object.entries(LOSSES))('rejects if the lock %s', async (_, lose) => {
    expect(await locked((lock) => [lock.name, lock.token], lose)).toMatchObject(LOST)
  })

  it.each([
    (lock) => lock.signal,
    (lock) => client.put('k', '', { fence: lock }),
    (lock) => other.delete('k', { fence: lock }),
    ({ name, token }) => client.transaction((tx) => tx.put('k', ''), { fence: { name, token } }),
  ])('resolves despite a loss if the function has used %s', async (use) => {
    expect(await locked(use, revoke)).toBe('result')
  })

  it.each([
    ['an outage', outage],
    ['a failed release', () => isolate(0)],
    ['closing the client', () => client.close()],
    ['an early release', (lock) => lock.release()],
  ])('resolves after %s that has left the lock intact', async (_, meanwhile) => {
    expect(await locked(() => {}, meanwhile)).toBe('result')
  })

  it("rejects with the function's own error", async () => {
    await expect(client.withLock('l', () => revoke().then(() => Promise.reject(new Error('its own'))))).rejects.toThrow(
      'its own',
    )
  })
})

async function runsOf(job) {
  const [started, ended] = [Promise.withResolvers(), Promise.withResolvers()]
  let runs = 0
  const body = async (lock) => ++runs === 1 && (await job(lock, started.resolve), ended.promise)
  const done = client.runOnce('job', 1, body, { ttlMs: TTL_MS, onProblem: () => {} })
  await started.promise
  await outage()
  ended.resolve()
  await cluster.advance('5s')
  expect(await done).toBe(true)
  return runs
}

describe('a job during an outage', () => {
  it('runs again if it has stopped at the signal', async () => {
    expect(await runsOf(({ signal }, start) => (start(), once(signal, 'abort')))).toBe(2)
  })

  it('is recorded if it has only used the fence', async () => {
    expect(await runsOf((fence, start) => client.put('k', '', { fence }).then(start))).toBe(1)
  })
})
