// A node's audit log, up to the sink.
import { expect, it } from 'vitest'
import { AuditLog } from '../../src/node/auth/audit.ts'
import { tokenFor } from '../support/tokens.ts'

it('a flood of denied requests is counted and does not displace other lines', () => {
  const lines = []
  let nowMs = 0
  const audit = new AuditLog({ write: (line) => lines.push(line) }, { now: () => nowMs }, 1)
  const refuse = () => audit.onDenied({ account: '' }, ['read the metrics'], 'UNAUTHENTICATED')
  for (let at = 0; at < 5_000; at++) refuse()
  expect(lines).toHaveLength(100)
  expect(lines[99]).toMatchObject({ op: 'request', outcome: 'UNAUTHENTICATED' })
  nowMs = 1_000
  refuse()
  expect(lines.slice(100)).toMatchObject([{ op: 'gap', lines: 4_900 }, { op: 'request' }])
})

it('tells the creation of a token from its revocation', () => {
  const lines = []
  const audit = new AuditLog({ write: (line) => lines.push(line) }, { now: () => 0 }, 1)
  const created = tokenFor('shop')
  const changes = [created, { ...created, token: null }, { kind: 'account', name: 'shop', account: null }]
  const groups = [{ tag: { number: 1 }, commands: [{ op: 'auth', changes }] }]
  audit.onApplied({ id: { index: 2 }, batch: { groups }, results: [[{ kind: 'auth-changed', revision: 1 }]] })
  const token = `token ${created.id}`
  expect(lines).toMatchObject([{ on: [token, token, 'account shop'], actions: ['create', 'revoke', 'remove'] }])
})
