// Tests a client whose own nodes are down while a restored store rejects its token.
import { expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { inOneLineage, renameStores } from '../support/store-identity.ts'

const NODES = ['n1', 'n2', 'n3']
const QUIET = { onProblem() {} }
const REJECTED = { code: 'UNAUTHENTICATED', status: 401, retryable: false }
const OUTAGE = { retryable: true }

async function enforce(endpoints) {
  await using anonymous = new Client({ endpoints })
  const { token } = await anonymous.auth.init()
  await using admin = new Client({ endpoints, token })
  await admin.auth.change({ mode: 'enforce' })
}

async function start() {
  const cluster = await testCluster({ seed: expect.getState().currentTestName, realTime: false })
  onTestFinished(() => cluster.close())
  const other = await cluster.createStore('other')
  expect(await outcomeOf(enforce(other.endpoints))).toBeUndefined()
  const renamed = renameStores(inOneLineage)
  onTestFinished(() => renamed[Symbol.dispose]())
  const client = new Client({ endpoints: [...cluster.endpoints, other.endpoints[0]], token: 'example-only' })
  await outcomeOf(client.put('key', '1'))

  /** Advances the time until the call has settled, and returns its value or its error. */
  async function outcomeOf(call) {
    const settled = vi.fn()
    call.then(settled, settled)
    for (let ms = 0; ms < 120_000 && settled.mock.calls.length === 0; ms += 250) await cluster.advance(250)
    expect(settled).toHaveBeenCalled()
    return settled.mock.calls[0][0]
  }

  /** Starts a read every second, and returns their outcomes. */
  async function readFor(seconds) {
    const reads = []
    for (let second = 0; second < seconds; second++) {
      reads.push(client.get('key').catch((error) => error))
      await cluster.advance('1s')
    }
    return outcomeOf(Promise.all(reads))
  }

  async function forAll(method) {
    for (const name of NODES) await cluster[method](name)
  }

  return { cluster, client, outcomeOf, readFor, forAll }
}

test.for(['kill', 'freeze'])('calls report an outage for 30 s, and then the rejection: %s', async (fault) => {
  const { client, outcomeOf, readFor, forAll } = await start()
  await forAll(fault)
  for (const error of await readFor(24)) expect(error).toMatchObject(OUTAGE)
  await readFor(10)
  const calls = [
    () => client.get('key'),
    () => client.put('key', '2'),
    () => client.count({ prefix: '' }),
    () => client.transaction((tx) => tx.get('key')),
    () => client.lease({ ttlMs: 5_000 }),
    () => client.scan({ prefix: '' })[Symbol.asyncIterator]().next(),
  ]
  for (const call of calls) expect(await outcomeOf(call()), String(call)).toMatchObject(REJECTED)
})

test('a call reports the rejection without waiting for its timeout, unless it names an endpoint', async () => {
  const { cluster, client, outcomeOf, forAll } = await start()
  await forAll('kill')
  const failed = vi.fn()
  client.put('key', '2', { timeoutMs: 60_000 }).catch(failed)
  await cluster.advance('40s')
  expect(failed.mock.calls).toMatchObject([[{ ...REJECTED, outcome: 'not-applied' }]])
  expect(await outcomeOf(client.status(cluster.endpoints[0]))).toMatchObject({ code: 'UNAVAILABLE' })
})

test("any response of the client's own store restarts the time, even without a leader", async () => {
  const { cluster, readFor, forAll } = await start()
  await forAll('kill')
  const errors = await readFor(15)
  await cluster.restart('n1')
  errors.push(...(await readFor(35)))
  await cluster.kill('n1')
  errors.push(...(await readFor(15)))
  for (const error of errors) expect(error).toMatchObject(OUTAGE)
})

test('watches, waiters and renewals survive a long restart of the whole cluster', async () => {
  const { cluster, client, outcomeOf, readFor, forAll } = await start()
  const holder = cluster.client()
  const LONG = { ttlMs: 120_000, ...QUIET }
  const held = [await holder.lock('lock', LONG), await holder.semaphore('early', 1).acquire(LONG)]
  const lease = await client.lease({ ttlMs: 120_000 })
  const settings = await client.settings('app/', { n: 0 }, QUIET)
  const waiting = [
    client.watch({ key: 'app/n', ...QUIET }).next(),
    client.lock('lock', QUIET),
    client.semaphore('early', 1).acquire(QUIET),
  ]
  await cluster.advance('1s')
  await forAll('kill')
  expect((await readFor(35)).at(-1)).toMatchObject(REJECTED)
  // These objects start with ordinary calls.
  const late = [
    client.semaphore('late', 1).acquire(QUIET),
    client.keepRegistered('service', '', QUIET).ready,
    client.runOnce('job', 1, () => {}, QUIET),
  ]
  const all = Promise.allSettled([...waiting, ...late])
  await cluster.advance('20s')
  await forAll('restart')
  expect(await outcomeOf(client.put('app/n', '1'))).toHaveProperty('revision')
  await outcomeOf(Promise.all(held.map((one) => one.release())))
  expect((await outcomeOf(all)).filter(({ status }) => status === 'rejected')).toEqual([])
  await cluster.advance('1m')
  expect([settings.values.n, lease.signal.aborted]).toEqual([1, false])
})

test('a job whose write meets the rejection runs again when the cluster returns', async () => {
  const { cluster, client, outcomeOf, readFor, forAll } = await start()
  let proceed
  const mayWrite = new Promise((resolve) => (proceed = resolve))
  const job = () => mayWrite.then(() => client.put('report', 'done'))
  const running = client.runOnce('job', 1, job, { ttlMs: 120_000, ...QUIET }).catch((error) => error)
  await cluster.advance('1s')
  await forAll('kill')
  await readFor(35)
  proceed()
  await readFor(15)
  await forAll('restart')
  // The lock of the first run could not be released.
  await cluster.advance('1m')
  expect(await outcomeOf(running)).toBe(true)
})
