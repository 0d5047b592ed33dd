// Combinations of options in one request: every option of a write or read reaches the node, whatever other options are
// set.
import { describe, expect, it } from 'vitest'
import { openApp } from './harness.ts'

const LEASE = '00000000000000ff'

interface Option {
  readonly query?: string
  readonly headers?: Readonly<Record<string, string>>
  /** The fields that the option sets on the command or the read. */
  readonly means: object
}

/** Yields every combination of at most one option from each group. */
function combinations(groups: readonly (readonly Option[])[]): Option[][] {
  let found: Option[][] = [[]]
  for (const group of groups)
    found = found.flatMap((before) => [before, ...group.map((option) => before.concat(option))])
  return found
}

function requestOf(method: 'GET' | 'PUT' | 'POST' | 'DELETE', options: readonly Option[], first = '') {
  const query = [first, ...options.map((option) => option.query ?? '')].filter((part) => part !== '').join('&')
  const headers = Object.assign({}, ...options.map((option) => option.headers ?? {})) as Record<string, string>
  return { method, url: `/v1/kv/a${query === '' ? '' : '?'}${query}`, headers } as const
}

const CONDITIONS: readonly Option[] = [
  { query: 'cas=7', means: { condition: { kind: 'revision', revision: 7 } } },
  { headers: { 'if-match': '"7",' }, means: { condition: { kind: 'revision', revision: 7 } } },
  { headers: { 'if-none-match': '*' }, means: { condition: { kind: 'revision', revision: 0 } } },
]
const ENDS: readonly Option[] = [
  { query: 'ttl=5s', means: { ttlMs: 5_000 } },
  { query: `lease=${LEASE}`, means: { lease: LEASE } },
]
const PREVIOUS: readonly Option[] = [{ query: 'prev', means: { wantsPrevious: true } }]
const FENCE: readonly Option[] = [{ query: 'fence=jobs:3', means: { fence: { lock: 'jobs', token: 3 } } }]
const ONCE: readonly Option[] = [
  { headers: { 'idempotency-key': '"a b"' }, means: { dedup: expect.objectContaining({ key: '"a b"' }) as object } },
]

describe('every write option reaches the command', () => {
  it.each([
    ['PUT', '', { op: 'put', key: 'a' }, [CONDITIONS, ENDS, PREVIOUS, FENCE, ONCE]],
    ['DELETE', '', { op: 'delete', key: 'a' }, [CONDITIONS, PREVIOUS, FENCE, ONCE]],
    ['POST', 'add=-2', { op: 'add', key: 'a', by: -2n }, [CONDITIONS, FENCE, ONCE]],
  ] as const)('for a %s', async (method, first, command, groups) => {
    const { app, node } = await openApp()
    const absent = ['ttlMs', 'lease', 'fence', 'dedup']
    for (const options of combinations(groups)) {
      await app.server.inject(requestOf(method, options, first))
      const found = node.writes.at(-1)!.command
      const expected = Object.assign({}, command, ...options.map(({ means }) => means)) as object
      expect(found).toMatchObject(expected)
      // No other fields are set.
      for (const member of absent) expect(member in found).toBe(member in expected)
    }
    expect(node.writes).toHaveLength(combinations(groups).length)
  })
})

it('every read option reaches the node', async () => {
  const { app, node } = await openApp()
  const groups: Option[][] = [
    [
      { query: 'consistency=stale', means: { consistency: 'stale' } },
      { query: 'maxStale=2s', means: { consistency: 'stale', maxStaleMs: 2_000 } },
    ],
    [{ query: 'minRevision=1', means: { minRevision: 1 } }],
    [{ query: 'timeout=9s', means: { timeoutMs: 9_000 } }],
    [{ headers: { 'if-none-match': ',"7"' }, means: {} }],
  ]
  const plain = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs: 5_000 }
  for (const options of combinations(groups)) {
    await app.server.inject(requestOf('GET', options))
    expect(node.reads.at(-1)!.options).toEqual(Object.assign({}, plain, ...options.map(({ means }) => means)))
  }
})
