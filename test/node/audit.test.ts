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
  const batch = { groups: groups.map(({ tag = { number: 1 }, commands, authStamp }) => ({ tag, commands, authStamp })) }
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

const put = (kind, reason?) => ({
  op: 'put',
  key: 'k',
  condition: { kind: 'none' },
  result: { kind, reason, revision: 7 },
})

it("records each client's command with its own account and outcome", () => {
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

it('names the stores that a catalog changes, and the key of a purge', () => {
  const stores = [4, 5].map((version) => ({ version, name: `s${version}`, phase: 'running', machines: ['n1', 'n2'] }))
  const commands = [
    { op: 'catalog', catalog: { version: 5, stores } },
    { op: 'purge', purgedKey: 'secret/a' },
  ]
  expect(linesOf({ commands }).map(({ on }) => on)).toEqual([
    ['s5 running on n1,n2'],
    [expect.stringContaining('secret/a')],
  ])
})

it.each([100, 101])('after %i denied requests, any later entry logs how many were left out', (count) => {
  const lines = []
  let nowMs = 0
  const audit = new AuditLog({ write: (line) => lines.push(line) }, { now: () => nowMs }, 1)
  for (let at = 0; at < count; at++) audit.onDenied({ account: '' }, [], 'UNAUTHENTICATED')
  nowMs = 1_000
  audit.onApplied({ id: { index: 2 }, batch: undefined, results: [] })
  expect(lines.slice(100)).toMatchObject(count > 100 ? [{ op: 'gap', lines: 1 }] : [])
})

it('shows each role before and after a change that took effect', () => {
  const lines = []
  const audit = new AuditLog({ write: (line) => lines.push(line) }, { now: () => 0 }, 1)
  const [first, second] = [{ cluster: ['status'] }, { cluster: ['metrics'] }]
  audit.onRoles(new Map([['ops', first]]))
  const commands = [null, second, null, first].map((role) => ({
    op: 'auth',
    changes: [{ kind: 'role', name: 'ops', role }, created],
  }))
  const results = commands.map((_, at) => (at === 0 ? { kind: 'refused', reason: 'denied' } : { kind: 'auth' }))
  audit.onApplied({ id: { index: 2 }, batch: { groups: [{ tag: { number: 1 }, commands }] }, results: [results] })
  expect(lines.map(({ roles }) => roles)).toEqual([
    undefined,
    [{ name: 'ops', old: first, new: second }],
    [{ name: 'ops', old: second, new: null }],
    [{ name: 'ops', old: null, new: first }],
  ])
})
