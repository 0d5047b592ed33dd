// Concurrent transactions on one key take turns, and a free lock needs no errors or abort controllers.
import { expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { ModelCluster } from './model-cluster.ts'
import { scriptedWorld } from './scripted-world.ts'

const READS = {
  'in sequence': async (tx) => [await tx.get('n'), await tx.get('other')],
  together: (tx) => Promise.all([tx.get('n'), tx.get('other')]),
}

test.each([1, 3].flatMap((nodes) => Object.keys(READS).map((reads) => [nodes, reads])))(
  'a hundred concurrent increments need few attempts, with %i nodes and reads %s',
  async (nodes, reads) => {
    const cluster = await testCluster({ nodes, realTime: false, seed: 1 })
    onTestFinished(() => cluster.close())
    const client = cluster.client()
    await client.put('n', '0')
    let attempts = 0
    const increment = async (tx) => {
      attempts++
      const [entry, other] = await READS[reads](tx)
      expect(other?.text() ?? '0').toBe(entry.text())
      tx.put('other', String(Number(entry.text()) + 1))
      tx.put('n', String(Number(entry.text()) + 1))
    }
    const all = Promise.all(Array.from({ length: 100 }, () => client.transaction(increment)))
    await Promise.all([all, cluster.advance('5s')])
    expect((await client.get('n')).text()).toBe('100')
    expect(attempts).toBeLessThanOrEqual(320)
  },
)

test.each([
  [10_000, undefined, ['0', undefined]],
  [10_000, new AbortController().signal, [undefined, undefined]],
  [1, undefined, [undefined, undefined]],
])(
  'with inflightMax %i and the signal %j, the reads of a transaction report the conflicts %j',
  async (inflightMax, signal, headers) => {
    const world = scriptedWorld({ inflightMax })
    await world.time(world.client.transaction(async (tx) => [await tx.get('a'), await tx.get('b')], { signal }))
    expect(world.sent.map(({ request }) => request.headers['quorate-conflicts'])).toEqual(headers)
  },
)

test('a free lock aborts nothing, unless its signal is used', async () => {
  await using cluster = await ModelCluster.start()
  await using client = new Client({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  await client.put('first', 'opens the session')
  const { signal } = await client.withLock('l', (lock) => lock)
  expect(signal.reason).toMatchObject({ code: 'LEASE_NOT_FOUND', message: 'the lock was released' })
  const abort = vi.spyOn(AbortController.prototype, 'abort')
  onTestFinished(() => abort.mockRestore())
  await client.withLock('l', () => {}, { ttlMs: 600_000 })
  expect(abort).not.toHaveBeenCalled()
})
