// What `doctor` says about expiring tokens and about the holders of leases.
import { expect, it, onTestFinished } from 'vitest'
import { usageOf } from '../../src/api/usage.ts'
import { holders } from '../../src/cli/doctor/checks/holders.ts'
import { tokens } from '../../src/cli/doctor/checks/tokens.ts'
import { MetricSamples } from '../../src/cli/doctor/samples.ts'
import { DAY_MS } from '../../src/lib/duration.ts'
import { expiringTokens } from '../../src/node/auth/expiring-tokens.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { tokenFor } from '../support/tokens.ts'

/** Each token has its age and its remaining time in days. */
it.each([
  ['a token with time left', [[300, 15]], undefined],
  ['an old token', [[300, 13]], 'expires in 13 days'],
  ['a short-lived token before its rotation', [[4, 2]], undefined],
  ['a short-lived token that is overdue', [[5.5, 0.5]], 'expires in 12 hours'],
  [
    'a replaced token',
    [
      [300, 1],
      [0, 90],
      [300, 2],
    ],
    undefined,
  ],
  [
    'a token beside a permanent one',
    [
      [300, Infinity],
      [300, 1],
    ],
    undefined,
  ],
  ['a token that has just expired', [[300, -1]], 'has expired'],
  ['a token that expired long ago', [[300, -15]], undefined],
])('%s', (_, days, text: string | undefined) => {
  const [clusterMs, wallMs] = [400 * DAY_MS, 9_000 * DAY_MS]
  const records = days.map(([age, left]) => ({
    account: 'shop',
    createdAtMs: wallMs - age * DAY_MS,
    expiresAtMs: left === Infinity ? 0 : clusterMs + left * DAY_MS,
  }))
  const auth = { mode: 'enforce', tokens: new Map(records.entries()) }
  const node = { diagnostics: { expiringTokens: expiringTokens(auth, clusterMs, wallMs) } }
  const expected = text === undefined ? [] : [{ level: 'note', what: `the last token of the account shop ${text}` }]
  expect(tokens({ answering: [node, node] })).toMatchObject(expected)
})

it('a node counts and names the accounts whose tokens expire', async () => {
  const cluster = await MemoryCluster.started(1)
  onTestFinished(() => cluster.close())
  const accounts = ['admin', 'shop'].map((name) => ({ kind: 'account', name, account: { roles: ['admin'] } }))
  const expiring = tokenFor('shop')
  expiring.token.ttlMs = 6_000
  const changes = [...accounts, tokenFor('admin'), expiring, { kind: 'mode', mode: 'enforce' }]
  await cluster.must('n1', { op: 'auth', isFirst: true, changes })
  await cluster.advance(5_500)
  expect(cluster.node('n1').unrestricted.diagnostics().expiringTokens).toMatchObject([{ account: 'shop' }])
  expect((await cluster.settled(cluster.node('n1').stats())).expiringTokens).toBe(1)
})

it.each([
  [5, '', true],
  [6, '', false],
  [100, 'quorate_rejection_age_seconds{limit="table-memory"} 30', true],
  [100, 'quorate_rejection_age_seconds{limit="leases"} 30', false],
  [100, 'quorate_rejection_age_seconds{limit="watches"} 30', false],
])('the holders of 4 leases of %i are named once: %s', (limit, metrics, isNamed) => {
  const owners = ['shop', '', 'cache', 'cache'].map((account) => ({ account }))
  const node = { diagnostics: { leases: usageOf(owners, limit) }, samples: new MetricSamples(metrics) }
  const expected = isNamed ? [{ level: 'note', why: 'the account cache holds 2, the account shop holds 1' }] : []
  expect(holders({ answering: [node, node] })).toMatchObject(expected)
})
