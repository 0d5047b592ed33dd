// The report of what `enforce` would deny: its grouping, its counts, and when a row disappears.
import { expect, it } from 'vitest'
import { PermissionSet } from '../../src/api/permission-set.ts'
import { ALL_KEYS, rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { Prng } from '../../src/lib/prng.ts'
import { MissingPermissions } from '../../src/node/auth/missing-permissions.ts'
import { casesOf } from '../support/seed.ts'

const bytesOf = (text) => Buffer.from(text).toString('latin1')

/** Each permission with the prefix or right that the report names. */
const NEEDS = [
  [undefined, null],
  [{ kind: 'read', range: rangeOfKey('shop/cart/17') }, 'shop/cart/'],
  [{ kind: 'read', range: rangeOfKey('shop/cart/204') }, 'shop/cart/'],
  [{ kind: 'write', range: rangeOfKey('shop/cart/17') }, 'shop/cart/'],
  [{ kind: 'read', range: rangeOfKey('plain') }, 'plain'],
  [{ kind: 'read', range: rangeOfKey(bytesOf('größe/a')) }, 'größe/'],
  [{ kind: 'read', range: rangeOfPrefix('shop/ca') }, 'shop/ca'],
  [{ kind: 'read', range: { from: 'shop/ca', to: 'shop/d' } }, 'shop/'],
  [{ kind: 'read', range: { from: 'log/20', to: 'log/2027' } }, 'log/20'],
  [{ kind: 'read', range: { from: 'log/20', to: 'shop' } }, ''],
  [{ kind: 'write', range: { from: 'shop/', to: undefined } }, ''],
  [{ kind: 'write', range: ALL_KEYS }, ''],
  [{ kind: 'lock', name: 'shop/invoice' }, 'shop/'],
  [{ kind: 'lock', name: 'nightly' }, 'nightly'],
  [{ kind: 'cluster', right: 'status' }, 'status'],
  [{ kind: 'cluster', right: 'backup' }, 'backup'],
  [{ kind: 'accounts' }, ''],
] as const

const authOf = (accounts, grants = []) => ({
  accounts: new Set(accounts),
  permissionsOf: () => new PermissionSet([{ grants, cluster: [] }]),
})

function reportOf(requests, nowMs) {
  const rows = new Map()
  for (const { account, needs, atMs } of requests)
    for (const [permission, on] of needs) {
      const row = { account, needs: permission?.kind ?? 'token', on }
      const count = (rows.get(JSON.stringify(row))?.count ?? 0) + 1
      rows.set(JSON.stringify(row), { ...row, count, agoMs: Math.round(nowMs - atMs) })
    }
  return new Set(rows.values())
}

it('counts each request once, most frequent first, until the permission is granted or the account removed', () => {
  const prng = new Prng(casesOf('missing permissions'))
  const missing = new MissingPermissions()
  let requests = []
  let nowMs = 0
  for (let step = 0; step < 300; step++) {
    const [account, counted] = [prng.pick(['', 'shop', 'mail']), new Set()]
    const needs = [prng.pick(NEEDS), prng.pick(NEEDS), prng.pick(NEEDS)]
    for (const [permission] of needs) missing.note(account, permission, nowMs, counted)
    requests.push({ account, needs: [...new Set(needs)], atMs: nowMs })
    nowMs += prng.below(900) + 0.25
    if (!prng.chance(1, 10)) continue
    const grants = prng.chance(1, 3) ? [{ prefix: 'shop/', allow: [prng.pick(['read', 'write', 'lock'])] }] : []
    const auth = authOf(prng.chance(1, 4) ? ['shop'] : ['shop', 'mail'], grants)
    const isMissing = ([permission]) => permission === undefined || !auth.permissionsOf().allows(permission)
    requests = requests.filter((request) => request.account === '' || auth.accounts.has(request.account))

    for (const request of requests) request.needs = request.needs.filter(isMissing)
    const report = missing.list(auth, nowMs)
    expect(new Set(report)).toEqual(reportOf(requests, nowMs))
    expect(report).toEqual(report.toSorted((a, b) => b.count - a.count))
  }
})

it('beyond 10,000 rows, counts new keys and locks together', () => {
  const missing = new MissingPermissions()
  const note = (permission) => missing.note('shop', permission, 5, new Set())
  for (let at = 0; at < 10_003; at++) note({ kind: 'read', range: rangeOfKey(`a/${at}`) })
  note({ kind: 'read', range: rangeOfKey('a/0') })
  for (const name of ['b/1', 'c/1']) note({ kind: 'lock', name })
  note({ kind: 'cluster', right: 'status' })
  note(undefined)
  expect(missing.list(authOf(['shop']), 4).map(({ needs, on, count, agoMs }) => [needs, on, count, agoMs])).toEqual([
    ['read', 'a/', 10_001, 0],
    ['read', '', 3, 0],
    ['lock', '', 2, 0],
    ['cluster', 'status', 1, 0],
    ['token', null, 1, 0],
  ])
})
