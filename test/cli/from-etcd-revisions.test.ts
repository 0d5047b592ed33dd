// Tests the revisions that etcd clients and native clients observe after `quorate import --from-etcd`.
import { expect, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { bytes, openNode } from '../server/etcd/harness.ts'
import { run } from './data-harness.ts'

test('a full import advances the revision past etcd, and keeps native history and watches', async () => {
  const source = await openNode()
  const target = await openNode({ name: 'n2', 'initial-cluster': 'n2=127.0.0.1:7701' })
  const url = `http://127.0.0.1:${target.port}`
  const client = new Client({ endpoints: url, timeoutMs: 30_000 })
  const command = ['import', '--from-etcd', `127.0.0.1:${source.port}`, '--no-follow', '--endpoints', url]
  const etcd = source.open()
  for (let nth = 0; nth < 20; nth++) await etcd.call('KV/Put', { key: bytes('pod'), value: bytes(`${nth}`) })
  const first = await client.put('own', '1')
  await client.put('own', '2')
  const watch = client.watch({ prefix: 'pod', revision: first.revision })

  expect(await run([...command, '--dry-run'])).toMatchObject({ exitCode: 0, stderr: '' })
  const partial = await run([...command, '--prefix', 'other/'])
  expect(partial).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('only a prefix is imported') })
  const before = await client.put('own', '3')
  expect(before.revision).toBeLessThan(20)

  expect(await client.advanceRevision(1_000)).toBe(1_000)
  const future = new Date(Date.now() + 1)
  await expect.poll(() => Date.now()).toBeGreaterThan(future.getTime())
  const now = await fetch(`${url}/v1/kv/own?at=${future.toISOString()}`)
  expect(await now.text()).toBe('3')

  expect(await run(command)).toMatchObject({ exitCode: 0, stderr: '' })
  expect((await watch.next()).value).toMatchObject({ kind: 'put', revision: 1e9 + 1 })
  expect((await client.get('own', { revision: first.revision })).text()).toBe('1')
  const { changes } = await (await fetch(`${url}/v1/history?prefix=`)).json()
  expect(changes.filter(({ key }) => key === 'own')).toHaveLength(3)

  const moved = target.open()
  for (const revision of [first.revision, 21]) {
    for (const range of [{}, { range_end: bytes('z') }])
      await expect(moved.call('KV/Range', { key: bytes('own'), revision, ...range })).rejects.toThrow('compacted')
    const body = JSON.stringify({ create_request: { key: btoa('pod'), start_revision: revision } })
    let text = ''
    for await (const chunk of (await fetch(`${url}/v3/watch`, { method: 'POST', body })).body) {
      text += Buffer.from(chunk).toString()
      if (/canceled|events/.test(text)) break
    }
    expect(text).toContain('"compact_revision":"1000000000"')
  }
  expect((await moved.call('KV/Range', { key: bytes('own'), revision: 1e9 })).count).toBe(1)
  const again = await fetch(`${url}/v1/revision`, { method: 'POST', body: '{"revision":1000000000}' })
  expect(await again.json()).toEqual({ revision: 1e9 + 1 })
  await client.close()
})
