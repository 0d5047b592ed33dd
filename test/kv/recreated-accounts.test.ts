// An account that is removed and recreated is a new account.
import { expect, test } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import { credentialsOf, tokenFor } from '../support/tokens.ts'
import { Replica } from './replica.ts'

const account = (given: { readonly roles: readonly string[] } | null) =>
  ({ kind: 'account', name: 'shop', account: given }) as const

test('recreating an account does not restore its tokens', () => {
  const replica = new Replica()
  replica.do({ op: 'raise-version', version: CLUSTER_VERSION_MAX })
  for (const change of [account({ roles: [] }), tokenFor('shop'), account(null), account({ roles: ['admin'] })])
    expect(replica.do({ op: 'auth', isFirst: false, changes: [change] })).toMatchObject({ kind: 'auth-changed' })
  expect(replica.coordination.auth.tokens.has(credentialsOf('shop').tokenId)).toBe(false)
})
