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

function linesOf(...groups) {
  const lines = []
  const audit = new AuditLog({ write: (line) => lines.push(line) }, { now: () => 0 }, 1)
  const results = groups.map(({ commands }) => commands.map(({ result = { kind: 'put', revision: 7 } }) => result))
  const batch = { groups: groups.map((group) => ({ tag: { number: 1 }, ...group })) }
  audit.onApplied({ id: { index: 2 }, batch, results })
  audit.onInstalled(9)
  expect(lines.pop()).toMatchObject({ op: 'gap', after: 2, until: 9 })
  return lines
}

const created = tokenFor('shop')

it.each([
  [created, `token ${created.id}`, 'create'],
  [{ ...created, token: null }, `token ${created.id}`, 'revoke'],
  [{ kind: 'account', name: 'shop', account: {} }, 'account shop', 'set'],
  [{ kind: 'account', name: 'shop', account: null }, 'account shop', 'remove'],
  [{ kind: 'role', name: 'reader', role: {} }, 'role reader', 'set'],
  [{ kind: 'role', name: 'reader', role: null }, 'role reader', 'remove'],
  [{ kind: 'mode', mode: 'enforce' }, 'mode enforce', 'set'],
])('names each change of accounts, and its action (%#)', (change, on, action) => {
  expect(linesOf({ commands: [{ op: 'auth', changes: [change] }] })).toMatchObject([{ on: [on], actions: [action] }])
})

it.each(['lease-grant', 'lease-keep-alive', 'lease-claim', 'lease-revoke'])('%s names its lease', (op) => {
  expect(linesOf({ commands: [{ op, lease: 'id' }] })).toMatchObject([{ op, on: ['id'] }])
})

it("records each client's command with its own account and outcome", () => {
  const put = (kind, reason?) => ({
    op: 'put',
    key: 'k',
    condition: { kind: 'none' },
    result: { kind, reason, revision: 7 },
  })
  const commands = [put('replayed'), put('refused', 'unchecked'), put('precondition-failed'), put('refused', 'fenced')]
  const lines = linesOf(
    { tag: { number: 0 }, commands: [{ op: 'expire' }] },
    { commands: [put('put')] },
    { commands, authStamp: { accounts: ['shop', 'mail'], of: [1, 1, 0, 1] } },
  )
  expect(lines).toEqual(
    [
      ['', 'done'],
      ['mail', 'repeated'],
      ['shop', 'precondition-failed'],
      ['mail', 'fenced'],
    ].map(([account, outcome]) => ({
      index: 2,
      op: 'put',
      on: [expect.stringContaining('k')],
      revision: 7,
      account,
      outcome,
    })),
  )
})
