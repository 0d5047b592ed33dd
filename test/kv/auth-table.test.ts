// Compares the auth table with a model, under random commands, reloads and times around the expiry of tokens.
import { isDeepStrictEqual } from 'node:util'
import { expect, test } from 'vitest'
import { SINCE } from '../../src/api/replay-rules.ts'
import { AUTH_MODES } from '../../src/api/json/accounts.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { AuthTable } from '../../src/kv/tables/auth-table.ts'
import { parseRow, RowWriter } from '../../src/kv/tables/rows.ts'
import { Prng } from '../../src/lib/prng.ts'
import { IS_SEED_GIVEN, seedsOr } from '../support/seed.ts'

/** Roles, accounts and tokens share their names, so that a lookup in the wrong map has an effect. */
const NAMES = ['admin', 'a', 'b'] as const
const RIGHTS = ['admin', 'metrics']
const EMPTY = { mode: 'off', revision: 0, role: { admin: { grants: [], cluster: ['admin'] } }, account: {}, token: {} }

const hasRight = (state, account, right) =>
  (state.account[account]?.roles ?? [])
    .flatMap((name) => state.role[name].cluster)
    .some((held) => held === right || held === 'admin')

const endOf = (token) => token.expiresAtMs || Infinity

const adminUntil = (state) =>
  Math.max(
    ...Object.values(state.token)
      .filter(({ account }) => hasRight(state, account, 'admin'))
      .map(endOf),
  )

function rejectionOf(state, kind, name, value) {
  if (kind === 'role') {
    const isUsed = Object.values(state.account).some(({ roles }) => roles.includes(name))
    return name === 'admin' || (value === null && isUsed) ? 'role-in-use' : undefined
  }
  if (value === null) return name in state[kind] ? undefined : 'account-missing'
  if (kind === 'token') return value.account in state.account ? undefined : 'account-missing'
  return value.roles.every((role) => role in state.role) ? undefined : 'role-missing'
}

/** Returns the next state, or the reason for a rejection. */
function applyToModel(before, { isFirst, changes }, { index, clusterTimeMs, clusterVersion }) {
  if (isFirst && Object.keys(before.account).length > 0) return 'auth-exists'
  const state = structuredClone(before)
  for (const { kind, id, name = id, [kind]: value } of changes) {
    if (kind === 'mode' || name in before[kind]) state.revision = index
    if (kind === 'mode') {
      state.mode = value
      continue
    }
    const rejection = rejectionOf(state, kind, name, value)
    if (rejection !== undefined) return rejection
    const { ttlMs, ...fields } = value ?? {}
    if (value === null) delete state[kind][name]
    else state[kind][name] = kind === 'token' ? { ...fields, expiresAtMs: ttlMs && clusterTimeMs + ttlMs } : value
  }
  for (const [id, token] of Object.entries(state.token))
    if (endOf(token) <= clusterTimeMs || !(token.account in state.account)) delete state.token[id]
  const staysPermanent = clusterVersion >= SINCE.permanentAdministrator && adminUntil(before) === Infinity
  return state.mode === 'off' || adminUntil(state) >= (staysPermanent ? Infinity : 0) ? state : 'last-admin'
}

function randomChange(prng) {
  const name = prng.pick(NAMES)
  const some = (items) => items.filter(() => prng.chance(2, 5))
  const orNull = (value) => (prng.chance(1, 5) ? null : value)
  const kind = prng.pick(['mode', 'role', 'account', 'account', 'token', 'token', 'token'])
  if (kind === 'mode') return { kind, mode: prng.pick(AUTH_MODES) }
  if (kind === 'role') return { kind, name, role: orNull({ grants: [], cluster: some(RIGHTS) }) }
  if (kind === 'account') return { kind, name, account: orNull({ roles: some(NAMES) }) }
  const ttlMs = prng.chance(1, 4) ? 0 : 1 + prng.below(10 ** prng.below(7))
  const token = { account: prng.pick(NAMES), hash: `${prng.uint32()}`, note: 'n', createdAtMs: prng.below(999), ttlMs }
  return { kind, id: prng.pick([...NAMES, 'c']), token: orNull(token) }
}

class StoredRows {
  #rows = new Map()
  written = []

  putRow(row, value, isNew) {
    // Otherwise the digest would keep the share of the previous value.
    expect(isNew).toBe(!this.#rows.has(row.key))
    const { what: kind, name } = parseRow(row.key)
    this.written.push({ kind, name, value })
    if (value === undefined) this.#rows.delete(row.key)
    else this.#rows.set(row.key, { row, kind, name, value })
  }

  load() {
    const table = new AuthTable()
    table.load(Array.from(this.#rows.values(), (stored) => ({ ...stored, row: { ...stored.row } })))
    return table
  }
}

const expiriesOf = (state) => Object.values(state.token).map(endOf).filter(Number.isFinite)
const timesAround = (times) => times.flatMap((ms) => [ms - 1, ms, ms + 1])

function compare(table, state, where) {
  const expiries = expiriesOf(state)
  const times = [0, ...timesAround(expiries)]
  const actual = {
    mode: table.mode,
    revision: table.revision,
    role: Object.fromEntries(table.roles),
    account: Object.fromEntries(table.accounts),
    token: Object.fromEntries(table.tokens),
    rights: NAMES.map((name) => RIGHTS.filter((right) => table.permissionsOf(name).allows({ kind: 'cluster', right }))),
    next: times.map((ms) => table.nextExpiryAfter(ms) ?? Infinity),
  }
  const expected = {
    ...state,
    rights: NAMES.map((name) => RIGHTS.filter((right) => hasRight(state, name, right))),
    next: times.map((ms) => Math.min(...expiries.filter((atMs) => atMs > ms))),
  }
  // `expect` is too slow to run at every step.
  if (!isDeepStrictEqual(actual, expected)) expect(actual, where).toStrictEqual(expected)
}

test.each([-1, 0, 1].map((offset) => SINCE.permanentAdministrator + offset))(
  'the table and its rows match the model at cluster version %i',
  (clusterVersion) => {
    const results = new Set()
    for (const seed of seedsOr(20)) {
      const prng = new Prng(`auth ${clusterVersion} ${seed}`)
      const rows = new StoredRows()
      let [table, state, clusterTimeMs] = [new AuthTable(), EMPTY, prng.below(20)]
      for (let index = 1; index <= 70; index++) {
        const where = `seed ${seed}, entry ${index}`
        if (prng.chance(1, 5))
          clusterTimeMs = Math.max(clusterTimeMs, prng.pick([0, ...timesAround(expiriesOf(state))]))
        const changes = Array.from({ length: prng.pick([1, 1, 2, 3]) }, () => randomChange(prng))
        const command = { isFirst: prng.chance(1, 10), changes }
        const context = { index, clusterTimeMs, clusterVersion }
        const next = applyToModel(state, command, context)
        const rejection = typeof next === 'string' ? next : undefined
        const count = table.changes + (rejection === undefined ? 1 : 0)
        const result = table.change(command, context, new RowWriter(rows))
        const needless = rows.written
          .splice(0)
          .filter(
            ({ kind, name, value }) =>
              value !== undefined &&
              kind !== 'mode' &&
              !changes.some((one) => one.kind === kind && (one.name ?? one.id) === name),
          )
        expect([result, table.changes, needless], where).toEqual([rejection, count, []])
        results.add(result)
        if (rejection === undefined) state = next
        compare(table, state, where)
        if (prng.chance(1, 5)) compare((table = rows.load()), state, where)
      }
    }
    if (!IS_SEED_GIVEN)
      expect(results).toEqual(
        new Set([undefined, 'auth-exists', 'role-in-use', 'role-missing', 'account-missing', 'last-admin']),
      )
  },
)

test.each(['role', 'account', 'token'])('the limit applies to %ss separately, and excludes expired tokens', (kind) => {
  const table = new AuthTable()
  const apply = (changes, clusterTimeMs = 0) => table.change({ changes }, { index: 1, clusterTimeMs }, { write() {} })
  const value = { role: { grants: [], cluster: [] }, account: { roles: [] }, token: { account: 'a', ttlMs: 75 } }[kind]
  const add = (name) => ({ kind, name, id: name, [kind]: value })
  apply([{ kind: 'account', name: 'a', account: { roles: [] } }])
  const free = KV_LIMITS.accountsMax - table[`${kind}s`].size
  expect(apply(Array.from({ length: free }, (_, at) => add(`${at}`)))).toBeUndefined()
  expect(apply([add('extra')], 74)).toBe('too-many-accounts')
  expect(apply([add('extra')], 75)).toBe(kind === 'token' ? undefined : 'too-many-accounts')
})
