// For every state of a store: whether it waits for its first administrator, and in which mode that is created.
import { expect, it } from 'vitest'
import { SECURITY_VERSION } from '../../src/api/cluster-version.ts'
import { initialMeta } from '../../src/kv/index.ts'
import { FirstAdministrator } from '../../src/node/auth/administrator.ts'
import { subsetsOf } from '../support/combinations.ts'

const HASH = 'a'.repeat(64)
const VERSIONS = [SECURITY_VERSION - 1, SECURITY_VERSION, SECURITY_VERSION + 1]
const UPGRADES = [
  undefined,
  ...['auto', 'manual'].flatMap((mode) => [undefined, ...VERSIONS].map((foundedVersion) => ({ mode, foundedVersion }))),
]

function storeWith(uses, clusterVersion) {
  const count = (use) => Number(uses.includes(use))
  const revision = initialMeta().revision + count('key')
  return {
    auth: { accounts: new Set(uses.filter((use) => use === 'account')), tokens: new Map([['id', { hash: HASH }]]) },
    coordination: { leaseCount: count('lease'), sessionCount: count('session'), catalog: { version: count('store') } },
    store: { meta: { revision, lastToken: count('lock'), clusterVersion } },
  }
}

it.each(VERSIONS)('at version %i, only an unused store that will get its account is closed to everyone', (version) => {
  for (const uses of subsetsOf(['account', 'key', 'lease', 'session', 'store', 'lock']))
    for (const upgrade of UPGRADES) {
      const first = new FirstAdministrator(HASH, { upgrade }, {}, storeWith(uses, version))
      const modes = []
      first.check(({ changes, isFirst }) => modes.push([changes.at(-1).mode, isFirst]))
      const hasAccounts = version >= SECURITY_VERSION
      const getsAccounts = hasAccounts || upgrade?.mode === 'auto' || upgrade?.foundedVersion >= SECURITY_VERSION
      expect([first.isAwaited, modes], JSON.stringify({ uses, upgrade })).toEqual([
        uses.length === 0 && getsAccounts,
        hasAccounts && !uses.includes('account') ? [[uses.length === 0 ? 'enforce' : 'permissive', true]] : [],
      ])
    }
})
