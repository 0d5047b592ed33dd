// Transactions over HTTP: every documented form produces the right command, results are returned, and errors name the
// invalid field.
//
// The lint rule is disabled because transactions have a field named `then`.
/* oxlint-disable unicorn/no-thenable */
import { describe, expect, it } from 'vitest'
import type { CommandResult, KeyEntry } from '../../../src/api/command-results.ts'
import { NO_CONDITION, type TxnCommand } from '../../../src/api/commands.ts'
import { expectInjectedProblem, openApp, type TestApp } from './harness.ts'

const DONE: CommandResult = { kind: 'txn', revision: 18, succeeded: true, results: [] }

const post = (fixture: TestApp, document: unknown, query = '', headers: Record<string, string> = {}) =>
  fixture.app.server.inject({
    method: 'POST',
    url: `/v1/txn${query}`,
    headers,
    payload: typeof document === 'string' ? document : JSON.stringify(document),
  })

async function commandOf(document: unknown, query = ''): Promise<TxnCommand> {
  const fixture = await openApp()
  fixture.node.script = () => DONE
  const response = await post(fixture, document, query)
  expect(response.payload).toBe('{"succeeded":true,"revision":18,"results":[]}')
  return fixture.node.writes[0]!.command as TxnCommand
}

const one = (key: string) => ({ from: key, to: `${key}\0` })
const plainPut = { op: 'put', contentType: '', condition: NO_CONDITION, wantsPrevious: false }

describe('a transaction', () => {
  it('accepts the documented forms', async () => {
    const command = await commandOf({
      if: [
        { key: 'a', version: 0 },
        { key: 'b', value: 'x' },
        { key: 'c', modRevision: { '>': 17 } },
        { prefix: 'd/', createRevision: { '<': 5 } },
      ],
      then: [
        { put: { key: 'a', value: '1', ttl: '30s' } },
        { add: { key: 'n', by: 1 } },
        { delete: { prefix: 'old/' } },
        { get: { key: 'b' } },
        { txn: { if: [], then: [] } },
      ],
      else: [{ get: { key: 'a' } }],
    })
    const get = { op: 'get', limit: 100, reverse: false, keysOnly: false, countOnly: false }
    expect(command).toEqual({
      op: 'txn',
      compares: [
        { range: one('a'), operator: '=', target: 'version', operand: 0 },
        { range: one('b'), operator: '=', target: 'value', operand: Buffer.from('x') },
        { range: one('c'), operator: '>', target: 'modRevision', operand: 17 },
        { range: { from: 'd/', to: 'd0' }, operator: '<', target: 'createRevision', operand: 5 },
      ],
      success: [
        { ...plainPut, key: 'a', value: Buffer.from('1'), ttlMs: 30_000 },
        { op: 'add', key: 'n', by: 1n, condition: NO_CONDITION },
        { op: 'delete-range', range: { from: 'old/', to: 'old0' } },
        { ...get, range: one('b') },
        { op: 'txn', compares: [], success: [], failure: [] },
      ],
      failure: [{ ...get, range: one('a') }],
    })
  })

  it('accepts base64url, leases, content types, ranges, flags and large numbers', async () => {
    const lease = '00000000000000ff'
    const command = await commandOf({
      if: [
        { key64: '_w', value64: { '!=': '_g' } },
        { from: 'a', to64: '_w', lease: { '=': lease } },
        { key: 'a', lease: '' },
      ],
      then: [
        { put: { key64: '_w', value64: '_g', lease, contentType: 'text/plain', prev: true } },
        { put: { key: 'z', value: '', ttl: 5, contentType: 'application/octet-stream' } },
        { add: { key: 'n', by: '-9223372036854775808' } },
        { delete: { key: 'd', prev: true } },
        { get: { prefix: '', limit: 7, reverse: true, keysOnly: true } },
        { get: { from: 'b', countOnly: true } },
      ],
    })
    expect(command.compares).toEqual([
      { range: one('\xff'), operator: '!=', target: 'value', operand: Buffer.from([0xfe]) },
      { range: { from: 'a', to: '\xff' }, operator: '=', target: 'lease', operand: lease },
      { range: one('a'), operator: '=', target: 'lease', operand: '' },
    ])
    expect(command.success).toEqual([
      { ...plainPut, key: '\xff', value: Buffer.from([0xfe]), lease, contentType: 'text/plain', wantsPrevious: true },
      { ...plainPut, key: 'z', value: Buffer.alloc(0), ttlMs: 5_000 },
      { op: 'add', key: 'n', by: -(2n ** 63n), condition: NO_CONDITION },
      { op: 'delete', key: 'd', condition: NO_CONDITION, wantsPrevious: true },
      { op: 'get', range: { from: '', to: undefined }, limit: 7, reverse: true, keysOnly: true, countOnly: false },
      { op: 'get', range: { from: 'b', to: undefined }, limit: 0, reverse: false, keysOnly: false, countOnly: true },
    ])
  })

  it('accepts a fence, a timeout and an idempotency key', async () => {
    expect(await commandOf({}, '?fence=jobs/42:7&timeout=1s')).toEqual({
      op: 'txn',
      compares: [],
      success: [],
      failure: [],
      fence: { lock: 'jobs/42', token: 7 },
    })
  })

  it('returns the result of each operation in the executed branch', async () => {
    const fixture = await openApp()
    const entry: KeyEntry = {
      key: 'b',
      value: Buffer.from('x'),
      contentType: '',
      createRevision: 2,
      modRevision: 3,
      version: 2,
      lease: '',
    }
    const shown = { key: 'b', value: 'x', createRevision: 2, modRevision: 3, version: 2 }
    const { value: _, ...keyOnly } = shown
    const range = { kind: 'range', revision: 18, isMore: true } as const
    fixture.node.script = () => ({
      kind: 'txn',
      revision: 18,
      succeeded: false,
      results: [
        { kind: 'put', revision: 18, isCreated: true, previous: undefined },
        { kind: 'put', revision: 18, isCreated: false, previous: entry },
        { kind: 'deleted', revision: 18, count: 2, previous: undefined },
        { kind: 'deleted', revision: 18, count: 1, previous: entry },
        { kind: 'added', revision: 18, value: 2n ** 62n },
        { ...range, entries: [entry], count: 1 },
        { ...range, entries: [entry], count: 1 },
        { ...range, entries: [], count: 9, isMore: false },
        { kind: 'txn', revision: 18, succeeded: true, results: [{ kind: 'added', revision: 18, value: -1n }] },
      ],
    })
    const response = await post(fixture, {
      else: [
        { put: { key: 'a', value: '', prev: true } },
        { put: { key: 'b', value: '', prev: true } },
        { delete: { prefix: 'x' } },
        { delete: { key: 'y', prev: true } },
        { add: { key: 'n', by: 1 } },
        { get: { prefix: 'q' } },
        { get: { prefix: 'q', keysOnly: true } },
        { get: { prefix: 'q', countOnly: true } },
        { txn: { then: [{ add: { key: 'm', by: -1 } }] } },
      ],
    })
    expect(response.json()).toEqual({
      succeeded: false,
      revision: 18,
      results: [
        { put: { created: true, prev: null } },
        { put: { created: false, prev: shown } },
        { delete: { deleted: 2 } },
        { delete: { deleted: 1, prev: shown } },
        { add: { value: '4611686018427387904' } },
        { get: { entries: [shown], count: 1, more: true } },
        { get: { entries: [keyOnly], count: 1, more: true } },
        { get: { count: 9, more: false } },
        { txn: { succeeded: true, results: [{ add: { value: '-1' } }] } },
      ],
    })
    expect(response.headers['quorate-revision']).toBe('18')
  })

  const nested = (depth: number): object => (depth === 0 ? {} : { then: [{ txn: nested(depth - 1) }] })

  it.each([
    [{ then: [{ put: { key: 'a' } }] }, 'then[0].put.value is missing'],
    [{ then: [{ put: { value: 'a' } }] }, 'then[0].put.key is missing'],
    [{ then: [{ put: { key: '', value: 'a' } }] }, 'then[0].put.key must not be empty'],
    [{ then: [{ put: { key: 'a', value: 1 } }] }, 'then[0].put.value must be a string'],
    [{ then: [{ put: { key: 'a', value: 'a', x: 1 } }] }, 'then[0].put has an unknown field "x"; allowed fields: key'],
    [{ then: [{ put: { key: 'a', value: 'a', value64: '' } }] }, 'then[0].put can have value or value64, not both'],
    [{ then: [{ put: { key: 'a', value64: 'a=' } }] }, 'then[0].put.value64 must be canonical base64url'],
    [{ then: [{ put: { key: 'a', value: '', ttl: '0s' } }] }, 'then[0].put.ttl must be from 1ms'],
    [{ then: [{ put: { key: 'a', value: '', ttl: 'soon' } }] }, 'then[0].put.ttl must be a duration'],
    [
      { then: [{ put: { key: 'a', value: '', ttl: 1, lease: '00000000000000ff' } }] },
      'then[0].put can have lease or ttl, not both',
    ],
    [{ then: [{ put: { key: 'a', value: '', lease: 'ff' } }] }, 'then[0].put.lease must be a lease id'],
    [{ else: [{}, {}] }, 'else[0] must be exactly one of these operations: put, add, touch, append, delete, get, txn'],
    [{ else: [{ get: { key: 'a' }, put: {} }] }, 'else[0] must be exactly one of these operations'],
    [{ then: [{ patch: {} }] }, 'then[0] has an unknown field "patch"'],
    [{ then: [{ get: {} }] }, 'then[0].get must have a key or a range'],
    [{ then: [{ get: { key: 'a', prefix: 'b' } }] }, 'then[0].get can have a key or a range, not both'],
    [{ then: [{ get: { prefix: 'a', to: '' } }] }, 'then[0].get is not a valid range: from and to must not'],
    [{ then: [{ get: { key: 'a', limit: 0 } }] }, 'then[0].get.limit must be an integer from 1'],
    [{ then: [{ get: { key: 'a', reverse: 'yes' } }] }, 'then[0].get.reverse must be true or false'],
    [
      { then: [{ delete: { prefix: 'a', prev: true } }] },
      'then[0].delete.prev is supported only when deleting a single key',
    ],
    [{ then: [{ add: { key: 'a', by: 1.5 } }] }, 'then[0].add.by must be a 64-bit integer'],
    [{ then: [{ add: { key: 'a', by: '9223372036854775808' } }] }, 'then[0].add.by must be a 64-bit integer'],
    [{ then: { put: {} } }, 'then must be a list'],
    [{ then: [1] }, 'then[0] must be an object'],
    [{ if: [{ key: 'a' }] }, 'if[0] must compare exactly one of'],
    [{ if: [{ key: 'a', version: 1, lease: '' }] }, 'if[0] must compare exactly one of'],
    [{ if: [{ key: 'a', version: { '>': 1, '<': 3 } }] }, 'if[0].version must have exactly one of these operators'],
    [{ if: [{ key: 'a', version: { '>=': 1 } }] }, 'if[0].version has an unknown field ">="'],
    [{ if: [{ key: 'a', version: '1' }] }, 'if[0].version must be an integer'],
    [{ if: [{ key: 'a', modRevision: { '<': -1 } }] }, 'if[0].modRevision.< must be an integer'],
    [{ if: [{ version: 1 }] }, 'if[0] must have a key or a range'],
    [{ iff: [] }, 'The body has an unknown field "iff"'],
    [nested(8), 'is nested more than 8 transactions deep'],
    [{ then: [{ put: { key: 'a', value: '1' } }, { put: { key: 'a', value: '2' } }] }, 'write the key "a" twice'],
    [{ then: [{ add: { key: 'a', by: 1 } }, { delete: { all: true } }] }, 'write the key "a" twice'],
    [{ then: Array.from({ length: 129 }, (_, at) => ({ get: { key: `${at}` } })) }, 'at most 128 operations'],
  ])('explains what is wrong with %j', async (document, detail) => {
    const fixture = await openApp()
    const response = await post(fixture, document)
    expect(expectInjectedProblem(response, 400, 'BAD_REQUEST').detail).toContain(detail)
    expect(fixture.node.writes).toEqual([])
  })

  it('rejects malformed and ambiguous bodies', async () => {
    const fixture = await openApp()
    const bad = [
      '[]',
      '{',
      '{"then":[],"then":[]}',
      '{"__proto__":[]}',
      `{"then":${'['.repeat(50)}`,
      '{"if":[{"key":"\\ud800","version":0}]}',
    ]
    for (const body of bad) expectInjectedProblem(await post(fixture, body), 400, 'BAD_REQUEST')
    expectInjectedProblem(await post(fixture, {}, '', { 'content-type': 'text/plain' }), 415, 'UNSUPPORTED_MEDIA_TYPE')
    expectInjectedProblem(await post(fixture, {}, '', { 'if-match': '*' }), 400, 'BAD_REQUEST')
    expectInjectedProblem(await post(fixture, {}, '?prev'), 400, 'BAD_PARAMETER')
    expectInjectedProblem(await post(fixture, ' '.repeat(3 * 1_048_576 + 1)), 413, 'VALUE_TOO_LARGE')
    expect(fixture.node.writes).toEqual([])
  })

  it('can contain a maximum-size value', async () => {
    const value64 = Buffer.alloc(1_572_864, 0xff).toString('base64url')
    const command = await commandOf({ then: [{ put: { key: 'a', value64 } }] })
    expect(command.success[0]).toMatchObject({ value: { length: 1_572_864 } })
  })

  it.each([
    ['lease-not-found', 404, 'LEASE_NOT_FOUND'],
    ['not-a-number', 409, 'NOT_A_NUMBER'],
    ['fenced', 412, 'PRECONDITION_FAILED'],
    ['result-too-large', 400, 'BAD_REQUEST'],
  ] as const)('reports a rejection as %s', async (reason, status, code) => {
    const fixture = await openApp()
    fixture.node.script = () => ({ kind: 'refused', revision: 5, reason })
    const response = await post(fixture, {})
    expect(expectInjectedProblem(response, status, code).outcome).toBe('not-applied')
    expect(response.headers['quorate-revision']).toBe('5')
  })
})
