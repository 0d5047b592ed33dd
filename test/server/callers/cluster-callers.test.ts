// How the tables of all members become one, and what a restricted account sees of it.
import { expect, it } from 'vitest'
import { withoutDetails } from '../../../src/api/json/diagnostics.ts'
import { collectCallers } from '../../../src/server/cluster-callers.ts'

const row = (node, facts = {}) => ({
  account: 'shop',
  tokenId: '0123456789abcdef',
  address: '10.0.0.5',
  name: 'web',
  nodes: [node],
  connections: 1,
  watches: 2,
  lastRequestAgeMs: 50,
  reads: 3,
  writes: 5,
  failures: 7,
  ...facts,
})

/** Each member responds with one page for each of its rows, or else with the given value or error. */
const nodeWith = (tables) => ({
  members: () => Object.keys(tables).map((name) => ({ id: name, name })),
  async askMachine(id, { callersAfter: at }) {
    const table = tables[id]
    if (table instanceof Error) throw table
    if (!Array.isArray(table)) return table
    return { callers: [table[at]], next: at + 1 < table.length ? at + 1 : null, isFull: false }
  },
})

const failure = (node, ageMs) => ({ node, code: 'TIMEOUT', detail: 'a key', ageMs })
const TABLES = {
  n2: [row('n2', { lastRequestAgeMs: 9, lastFailure: failure('n2', 10), lastWrite: { key: 'old', ageMs: 40 } })],
  n1: [
    row('n1', { account: 'mail', reads: 0 }),
    row('n1', { lastFailure: failure('n1', 20), lastWrite: { key: 'new', ageMs: 30 } }),
  ],
  n3: [row('n3')],
}
const SUMS = { nodes: ['n1', 'n2', 'n3'], connections: 3, watches: 6, reads: 9, writes: 15, failures: 21 }

it('adds up all pages, keeps the latest events, and lists the busiest caller first', async () => {
  const latest = { lastRequestAgeMs: 9, lastFailure: failure('n2', 10), lastWrite: { key: 'new', ageMs: 30 } }
  expect(await collectCallers(nodeWith(TABLES), true)).toEqual({
    clients: [row('n1', { ...SUMS, ...latest }), TABLES.n1[0]],
    total: 2,
    missing: [],
    detailed: true,
  })
})

it('shows a restricted account no token, name, key or text', async () => {
  expect((await collectCallers(nodeWith(TABLES), false)).clients[0]).toEqual({
    ...SUMS,
    account: 'shop',
    address: '10.0.0.5',
    lastRequestAgeMs: 9,
    lastFailure: { node: 'n2', code: 'TIMEOUT', ageMs: 10 },
    lastWrite: { ageMs: 30 },
  })
  const failures = [{ account: 'shop', tokenId: 'a', loginId: 'b', name: 'web', detail: 'a key', count: 1 }]
  expect(withoutDetails({ name: 'n1', failures, warnings: [{ text: 'a path', count: 2 }] })).toEqual({
    name: 'n1',
    failures: [{ account: 'shop', count: 1 }],
    warnings: [{ count: 2 }],
  })
})

it('says why callers are missing, and stops reading a table that never ends', async () => {
  const page = { callers: [], next: null, isFull: true }
  const tables = { n1: new Error('no response'), n2: null, n3: page, n4: { ...page, next: 1, isFull: false } }
  expect((await collectCallers(nodeWith(tables), true)).missing.map(({ name, reason }) => `${name} ${reason}`)).toEqual(
    ['n1 unreachable', 'n2 unreachable', 'n3 table-full', 'n4 table-full'],
  )
})

it('adds up the JWTs of one login under the latest, and shows the range of a deletion only in detail', async () => {
  const lastWrite = { key: 'p/', deleted: 3, range: { prefix: 'p/' }, ageMs: 5 }
  const jwt = (node, lastRequestAgeMs) => [row(node, { loginId: 'web', tokenId: node, lastRequestAgeMs, lastWrite })]
  const node = nodeWith({ n1: jwt('n1', 30), n2: jwt('n2', 10), n3: jwt('n3', 20) })
  expect((await collectCallers(node, true)).clients).toMatchObject([{ ...SUMS, tokenId: 'n2', lastWrite }])
  const [restricted] = (await collectCallers(node, false)).clients
  expect([restricted.loginId, restricted.lastWrite]).toEqual([undefined, { deleted: 3, ageMs: 5 }])
})
