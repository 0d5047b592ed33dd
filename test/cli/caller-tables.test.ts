// The text of `quorate clients` and `quorate locks`.
import { expect, it } from 'vitest'
import { describe as clientsText } from '../../src/cli/doctor/clients.ts'
import { describe as locksText } from '../../src/cli/locks/list-locks.ts'
import { readPage } from '../support/docs/page.ts'

const linesOf = (text) => text.split('\n').map((line) => line.replaceAll(/ {2,}/g, '|'))
const COUNTS = { nodes: ['n1', 'n2'], connections: 1, watches: 2, reads: 3, writes: 4, failures: 5 }
const CALLER = { account: 'shop', address: '10.0.0.5', lastRequestAgeMs: 6_000, ...COUNTS }
const FAILURE = { node: 'n2', code: 'TIMEOUT', ageMs: 8_000 }

it('shows each caller and its last failure', () => {
  const details = { lastWrite: { key: 'a/b', ageMs: 7_000 }, lastFailure: { ...FAILURE, detail: 'Too slow.' } }
  const clients = [
    { ...CALLER, tokenId: 'abc', name: 'web', ...details },
    { ...COUNTS, lastRequestAgeMs: 0 },
  ]
  expect(linesOf(clientsText({ clients, missing: [{ name: 'n3', reason: 'table-full' }], detailed: true }))).toEqual([
    'ACCOUNT|TOKEN|ADDRESS|NAME|NODES|CONNS|WATCHES|READS|WRITES|FAILURES|LAST REQUEST|LAST WRITE',
    'shop|abc|10.0.0.5|web|n1,n2|1|2|3|4|5|6s ago|7s ago a/b',
    '-|-|embedded|-|n1,n2|1|2|3|4|5|0s ago|-',
    '',
    'Last failures:',
    '|shop at 10.0.0.5 ("web", token abc), 8s ago on n2: TIMEOUT: Too slow.',
    '',
    'Reads, writes and failures are those of the last 10 minutes.',
    'missing: some callers of n3, which has more callers than it can remember',
    '',
  ])
})

it('leaves out the columns that need the admin permission', () => {
  const text = clientsText({ clients: [{ ...CALLER, lastFailure: FAILURE }], missing: [], detailed: false })
  expect(linesOf(text)[0]).toMatch(/^ACCOUNT\|ADDRESS\|NODES\|/)
  expect(text).toMatch(/on n2: TIMEOUT\n[^]*need the admin permission/)
})

const holder = (name) => ({ owner: `${name}/0123456789abcdef`, lease: `lease-${name}` })

it('shows each lock with its waiters and a possible chain, and names only the leases of contended ones', () => {
  const waiters = [{ ...holder('b'), account: 'shop', waitedMs: 20_000 }]
  const possiblyWaitsFor = { name: 'y', waitedMs: 15_000 }
  const locks = [
    { kind: 'lock', name: 'x', holder: holder('a'), heldMs: 30_000, waiting: 2, waiters, possiblyWaitsFor },
    {
      kind: 'lock',
      name: 'y',
      holder: holder('b'),
      account: 'shop',
      heldMs: 1_090_000,
      waiting: 1,
      waiters: [{ owner: '', waitedMs: 0 }],
    },
    { kind: 'election', name: 'y', holder: holder('c'), heldMs: 0, waiting: 0 },
  ]
  expect(linesOf(locksText(locks, {})).slice(0, -6)).toEqual([
    'NAME|KIND|HOLDER|ACCOUNT|HELD AT LEAST|WAITERS|LEASE',
    'x|lock|a|-|30s|2|lease-a',
    'y|lock|b|shop|18m|1|lease-b',
    'y|election|c|-|0s|0|lease-c',
    '',
    'x is held by a',
    '|b (account shop) has waited at least 20s',
    '|waiters that are not listed: 1',
    "|possible chain: the holder's process has waited at least 15s for y, which b holds",
    '|that wait may belong to an unrelated caller in the same process',
    '|to release it: quorate lease revoke lease-a',
    '',
    'y is held by b',
    '|unnamed has waited at least 0s',
    '|to release it: quorate lease revoke lease-b',
    '',
    'To release a lock: quorate lease revoke LEASE',
  ])
})

it.each([[[]], [[{ kind: 'lock', name: 'x', holder: holder('a'), heldMs: 0, waiting: 0 }]]])(
  'says what it omits (%#)',
  (locks) => {
    expect(locksText(locks, {})).toMatch(
      /omits the permits .* etcd's clients.*\n.*quorate get --prefix NAME\/ --json\n$/,
    )
  },
)

it('has the columns that the troubleshooting page shows', () => {
  const page = linesOf(readPage('docs/operations/troubleshooting.md'))
  const lock = { kind: 'lock', name: 'x', holder: holder('a'), heldMs: 0, waiting: 0 }
  const texts = [clientsText({ clients: [CALLER], missing: [], detailed: true }), locksText([lock], {})]
  expect(page).toEqual(expect.arrayContaining(texts.map((text) => linesOf(text)[0])))
})
