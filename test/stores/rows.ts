// Builds catalog rows and the reports of nodes for tests.
import { EMPTY_CATALOG } from '../../src/api/stores.ts'
import { withRows } from '../../src/server/catalog/catalog-changes.ts'

export const OWNER = 'a'.repeat(16)

/** The running store with this number, on n1, n2 and n3 unless `fields` say otherwise. */
export const storeRow = (number, fields = {}) => ({
  id: String(number).padStart(16, '0'),
  name: `s${number}`,
  version: 0,
  owner: OWNER,
  phase: 'running',
  offset: 100 * number,
  machines: ['n1', 'n2', 'n3'],
  shards: 0,
  isOpen: false,
  bootstrap: null,
  ...fields,
})

export const viewOf = (...rows) => ({ catalog: withRows(EMPTY_CATALOG, rows), owner: OWNER })

/** A follower of s1 that is serving clients, unless `fields` say otherwise. */
export const childReport = (fields = {}) => ({
  isMember: true,
  isVoter: true,
  isListening: true,
  hasLeader: true,
  notReady: null,
  term: 3,
  revision: 10,
  authMode: 'enforce',
  backup: null,
  members: ['s1.n1', 's1.n2', 's1.n3'],
  cluster: null,
  ...fields,
})

/** The leader of s1. `members` has, by machine, how each member differs from a voter that is up to date. */
export function leaderReport(members = {}, cluster = {}) {
  const all = Array.from(Object.entries({ n1: {}, n2: {}, n3: {}, ...members }), ([machine, fields]) => ({
    name: `s1.${machine}`,
    kind: 'voter',
    reachable: true,
    matchIndex: 1,
    ...fields,
  }))
  return childReport({ members: all.map(({ name }) => name), cluster: { members: all, ...cluster } })
}
