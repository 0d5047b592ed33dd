// An export has the TTL of every expiring key, also at a past revision, where the node reports none.
import { expect, test } from 'vitest'
import { Client, op } from '../../src/client/index.ts'
import { openNode } from '../server/etcd/harness.ts'
import { run } from './data-harness.ts'

const HOUR_MS = 3_600_000

test('an export has the remaining TTL of each lease that still exists', async () => {
  const endpoint = `http://127.0.0.1:${(await openNode()).port}`
  await using client = new Client({ endpoints: [endpoint] })
  const many = Array.from({ length: 1_200 }, (_, nth) => `many/${nth}`)
  const keys = ['deleted', 'renamed', 'replaced', 'restarted', ...many]
  await Promise.all(keys.map((key) => client.put(key, 'v', { ttlMs: HOUR_MS })))
  const granted = await client.lease({ ttlMs: HOUR_MS })
  for (const key of ['detached', 'granted']) await client.put(key, 'v', { lease: granted })
  const { revision } = await client.put('permanent', 'v')

  async function withoutTtl(...args) {
    const { stdout, exitCode } = await run(['export', ...args, '--endpoints', endpoint])
    const lines = stdout
      .toString()
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
    expect([exitCode, lines.pop().count]).toEqual([0, keys.length + 3])
    return lines.filter(({ ttlMs }) => !(ttlMs > HOUR_MS / 2 && ttlMs <= HOUR_MS)).map(({ key }) => key)
  }
  expect(await withoutTtl()).toEqual(['permanent'])

  const { lease } = await client.get('renamed')
  await client
    .txn()
    .then(op.put('new name', 'v', { lease }), op.delete('renamed'))
    .commit()
  await client.delete('deleted')
  await client.delete('detached')
  await client.put('replaced', 'other', { ttlMs: HOUR_MS })
  await client.put('restarted', 'v', { ttlMs: HOUR_MS })
  expect(await withoutTtl('--revision', String(revision))).toEqual(['deleted', 'permanent', 'replaced'])
})
