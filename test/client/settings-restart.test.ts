// Tests that a new process finds the last valid value of a setting after the full history has moved on.
import { expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { casesOf } from '../support/seed.ts'

const QUIET = { onProblem() {} }
const DEFAULTS = { mail: { retry: { times: 0 } } }

/** The keys that can hold the setting, each with its text for a value. */
const KEYS = [
  ['mail/retry/times', (times) => times],
  ['mail/retry', (times) => `{"times":${times}}`],
  ['mail', (times) => `{"retry":{"times":${times}}}`],
] as const

async function outliveHistory(cluster, client) {
  const { revision } = await client.put('other', '1')
  const isCompacted = () =>
    client.count({ prefix: 'other', revision }).then(
      () => false,
      ({ code }) => code === 'COMPACTED',
    )
  for (let round = 0; round < 10 && !(await isCompacted()); round++) {
    await client.add('other')
    await cluster.advance('35m')
  }
  expect(await isCompacted()).toBe(true)
}

test('a new process agrees with a running one, whichever keys held the valid and the invalid values', async () => {
  await using cluster = await testCluster({ seed: 1, nodes: 1 })
  const client = cluster.client()
  const prng = new Prng(casesOf('last valid values'))
  const expected = []
  for (let nth = 0; nth < 40; nth++) {
    await using running = await client.settings(`app${nth}/`, DEFAULTS, QUIET)
    const writes = []
    for (let left = prng.between(2, 5); left > 0; left--) {
      const [key, textOf] = prng.pick(KEYS)
      const text = left > 1 && prng.chance(2, 3) ? textOf(`${left}`) : prng.pick([textOf('"many"'), '{'])
      writes.push(`${key} ${text}`)
      await client.put(`app${nth}/${key}`, text)
    }
    await running.refresh()
    expected.push({ writes, values: running.values })
  }
  await outliveHistory(cluster, client)
  for (const [nth, { writes, values }] of expected.entries()) {
    await using started = await client.settings(`app${nth}/`, DEFAULTS, QUIET)
    expect(started.values, writes.join('; ')).toEqual(values)
  }
})

test.each(['mail/retry/times', 'mail/retry'])(
  'without any history, a running process keeps its value if %s is invalid',
  async (key) => {
    await using cluster = await testCluster({ seed: 1, nodes: 1 })
    const [client, far] = [cluster.client(), cluster.client()]
    await client.put('app/mail', '{"retry":{"times":1}}')
    await client.put('app/mail/retry/times', '2')
    const running = await far.settings('app/', DEFAULTS, QUIET)
    await cluster.isolate(far)
    await client.put(`app/${key}`, 'many')
    await client.compact((await client.put('other', '1')).revision)
    await cluster.heal()
    await cluster.advance('20s')
    expect([running.isCurrent, running.values.mail.retry.times]).toEqual([true, 2])
  },
)
