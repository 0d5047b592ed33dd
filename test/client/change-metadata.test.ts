// Tests client names and notes with clusters that do not support them yet.
import { describe, expect, onTestFinished, test } from 'vitest'
import { deferred } from '../../src/lib/deferred.ts'
import { ModelCluster } from './model-cluster.ts'

const remarks = ({ requests }) =>
  requests.filter(({ path, body }) => /client=|note=/.test(path) || Buffer.from(body ?? '').includes('ada'))

describe('a cluster with an unfinished upgrade', () => {
  test.each([true, false])(
    'receives no name, and notes are rejected before the write is sent (sessions: %s)',
    async (sessions) => {
      await using old = await ModelCluster.start()
      const status = await old.node.cluster()
      old.node.cluster = async () => ({ ...status, clusterVersion: 1 })
      await using client = old.client({ name: 'ada', sessions })
      await Promise.all([client.put('a', '1'), client.put('b', '1'), client.add('n')])
      expect(old.requests.filter(({ path }) => path.startsWith('/v1/cluster'))).toHaveLength(1)
      await client.put('a', '2')
      await expect(client.put('a', '3', { note: 'why' })).rejects.toMatchObject({
        code: 'UPGRADE_PENDING',
        outcome: 'not-applied',
      })
      expect(remarks(old)).toEqual([])
      expect((await client.get('a')).text()).toBe('2')
    },
  )

  test('timeouts and signals apply during the version probe', async () => {
    await using old = await ModelCluster.start()
    const silent = deferred()
    old.node.cluster = () =>
      silent.promise.then(() => {
        throw new Error('released')
      })
    onTestFinished(() => silent.resolve())
    await using client = old.client({ name: 'ada', timeoutMs: 10_000 })
    const controller = new AbortController()
    const first = client.put('a', '1').catch((error) => error)
    const second = client.put('a', '2', { timeoutMs: 50 })
    const third = client.put('a', '3', { signal: controller.signal })
    await expect(second).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'not-applied' })
    controller.abort()
    await expect(third).rejects.toMatchObject({ code: 'ABORTED', outcome: 'not-applied' })
    await client.close()
    expect(await first).toMatchObject({ code: 'CLOSED' })
    expect(old.executed).toEqual([])
  })
})

/** Reports `bootstrapping` for this many probes, and version 6 afterwards. */
async function bootstrapping(probes: number) {
  const cluster = await ModelCluster.start()
  const status = await cluster.node.cluster()
  let left = probes
  cluster.node.cluster = async () =>
    left-- > 0 ? { ...status, clusterVersion: 1, bootstrapping: true } : { ...status, clusterVersion: 6 }
  return cluster
}

describe('a new cluster that is still bootstrapping', () => {
  test('receives the name and the note of its first write', async () => {
    await using cluster = await bootstrapping(4)
    await using client = cluster.client({ name: 'ada', timeoutMs: 60_000 })
    await Promise.all([client.put('a', '1'), client.put('b', '1', { note: 'why' })])
    const sent = Buffer.concat(remarks(cluster).map(({ body }) => body)).toString('latin1')
    expect(sent.match(/ada/g)).toHaveLength(2)
    expect(sent).toContain('why')
  })

  test('receives no write without its name if the call times out first', async () => {
    await using cluster = await bootstrapping(Infinity)
    await using client = cluster.client({ name: 'ada' })
    await expect(client.put('a', '1', { timeoutMs: 300 })).rejects.toMatchObject({
      outcome: 'not-applied',
      retryable: true,
    })
    expect(cluster.batches).toBe(0)
  })
})
