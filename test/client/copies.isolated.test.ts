// Tests two copies of the client in one process, as with `quorate` and `quorate-client`, or `require` and `import`.
import { expect, test, vi } from 'vitest'
import { KeyvQuorate } from '../../src/client/adapters/keyv.ts'
import * as first from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { INSTANCES } from './copy-cases.ts'

vi.resetModules()
const second = await import('../../src/client/index.ts')
const secondKeyv = await import('../../src/client/adapters/keyv.ts')

test('instanceof matches the instances of another copy, and nothing else', async () => {
  expect(second.Client).not.toBe(first.Client)
  await using cluster = await testCluster({ seed: 'copies' })
  const client = new second.Client({ endpoints: cluster.endpoints })
  await client.put('a', '1')
  const exported: Record<string, Function | object> = first
  const classes = Object.keys(INSTANCES)
  for (const [name, create] of Object.entries(INSTANCES)) {
    const instance = await create(client, second)
    const matching = classes.filter((other) => instance instanceof (exported[other] as Function))
    expect(matching.toSorted()).toEqual(name === 'GetResult' ? ['Entry', 'GetResult'] : [name])
  }
  expect(new secondKeyv.KeyvQuorate(client)).toBeInstanceOf(KeyvQuorate)
  class Subclass extends first.Client {}
  expect(client instanceof Subclass).toBe(false)
  expect(new Subclass({ endpoints: cluster.endpoints }) instanceof second.Client).toBe(true)
})

test('a test cluster injects faults into a client of another copy', async () => {
  await using cluster = await testCluster({ seed: 'copies' })
  const client = new second.Client({ endpoints: cluster.endpoints })
  cluster.loseNextAnswer()
  expect(await client.counter('n').add(1)).toBe(1n)
  await cluster.kill('leader')
  expect(await client.counter('n').add(1)).toBe(2n)
  await cluster.isolate(client)
  const reading = client.get('n').catch((error) => error)
  await cluster.advance('6s')
  expect(await reading).toMatchObject({ code: 'UNAVAILABLE' })
})
