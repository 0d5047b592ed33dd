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
    expect(old.node.executed).toEqual([])
  })
})
