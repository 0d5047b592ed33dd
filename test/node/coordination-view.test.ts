// Which leases, keys and locks a client sees, for every owner and every set of permissions.
import { describe, expect, it } from 'vitest'
import { PermissionSet } from '../../src/api/permission-set.ts'
import { coordinationViewFor } from '../../src/node/auth/guarded-coordination.ts'
import { subsetsOf } from '../support/combinations.ts'

const NAMES = ['shop/a', 'mail/a']
const DENIED = new Error('denied')
const LEASES = ['', 'shop', 'mail'].map((account) => ({ id: `of ${account}`, account, keys: NAMES }))
const EVERYTHING = {
  lease: (id) => LEASES.find((lease) => lease.id === id),
  leases: (_after, _max, account) => LEASES.filter((lease) => account === undefined || lease.account === account),
  heldLocks: (_after, _max, isWanted = (_name) => true) =>
    NAMES.filter(isWanted).map((name) => ({ name, waiters: [] })),
  lock: (_kind, name) => name,
}

const namesOf = (locks) => locks.map(({ name }) => name)

function viewOf(allow, seesAll) {
  const permissions = new PermissionSet([{ grants: [{ prefix: 'shop/', allow }], cluster: [] }])
  const decide = (needs) => (seesAll || needs.every((need) => permissions.allows(need)) ? undefined : DENIED)
  return coordinationViewFor({ account: 'shop', seesAll, permissions, decide }, EVERYTHING)
}

describe.each(subsetsOf(['read', 'write', 'lock']).map((allow) => [allow]))('with %j on its prefix', (allow) => {
  it('an account sees its own leases, and the readable keys of unowned ones', () => {
    const view = viewOf(allow, false)
    expect([...LEASES.map(({ id }) => view.lease(id)?.keys), view.lease('unknown')]).toEqual([
      allow.includes('read') ? ['shop/a'] : [],
      NAMES,
      undefined,
      undefined,
    ])
    expect(view.leases()).toEqual([LEASES[1]])
  })

  it('an account sees the locks that it may use', () => {
    const view = viewOf(allow, false)
    const visible = allow.includes('lock') ? ['shop/a'] : []
    expect(namesOf(view.heldLocks())).toEqual(visible)
    for (const name of NAMES)
      if (visible.includes(name)) expect(view.lock('lock', name)).toBe(name)
      else expect(() => view.lock('lock', name)).toThrow(DENIED)
  })

  it('a client that may see everything does', () => {
    const view = viewOf(allow, true)
    expect([LEASES.map(({ id }) => view.lease(id)), view.leases(), namesOf(view.heldLocks())]).toEqual([
      LEASES,
      LEASES,
      NAMES,
    ])
  })
})

it('an account sees neither the names of other accounts, nor a chain to a lock that it may not use', () => {
  const waiters = [{ account: 'shop' }, { account: 'mail' }]
  const locks = NAMES.map((name) => ({ account: 'mail', waiters, possiblyWaitsFor: { name } }))
  const permissions = new PermissionSet([{ grants: [{ prefix: 'shop/', allow: ['lock'] }], cluster: [] }])
  const view = coordinationViewFor({ account: 'shop', seesAll: false, permissions }, { heldLocks: () => locks })
  const shown = { account: '', waiters: [{ account: 'shop' }, { account: '' }] }
  expect(view.heldLocks()).toEqual([{ ...shown, possiblyWaitsFor: { name: 'shop/a' } }, shown])
})
