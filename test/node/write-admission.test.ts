// What the write path checks for every caller: valid commands, and a cluster that has finished its bootstrap.
import { beforeEach, expect, test } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { WIRE_LIMITS } from '../../src/api/limits.ts'
import { WriteFixture } from './write-fixture.ts'

const put = (fields) => ({
  op: 'put',
  key: 'a',
  value: Buffer.alloc(0),
  contentType: '',
  condition: NO_CONDITION,
  wantsPrevious: false,
  ...fields,
})
const txn = (success) => ({ op: 'txn', compares: [], success, failure: [] })

let fixture
beforeEach(() => {
  fixture = new WriteFixture()
})

function submit(command) {
  const outcomes = []
  fixture.writes.submit(command, 5_000, (outcome) => outcomes.push(outcome))
  return outcomes
}

test.each([
  ['an empty key', put({ key: '' })],
  ['an empty key in a transaction', txn([put({ key: '' })])],
  ['a fractional revision', put({ condition: { kind: 'revision', revision: 1.5 } })],
  ['a malformed lease', put({ lease: 'x' })],
  ['a long content type', put({ contentType: 'x'.repeat(256) })],
  ['a negative revision', { op: 'compact', revision: -1 }],
  ['an operation of the leader', { op: 'raise-version', version: 99 }],
])('%s is rejected, and the other writes continue', (_what, command) => {
  expect(submit(command)).toMatchObject([{ code: 'BAD_REQUEST', outcome: 'not-applied' }])
  submit(put({}))
  fixture.clock.settle()
  expect(fixture.sent.map(({ commands }) => commands.length)).toEqual([1])
})

test('the leader accepts a forwarded transaction of the largest size', () => {
  submit(txn(Array.from({ length: WIRE_LIMITS.anyTxnOperationsMax }, (_, key) => put({ key: `${key}` }))))
  fixture.clock.settle()
  expect(fixture.sent[0].commands[0].success).toHaveLength(WIRE_LIMITS.anyTxnOperationsMax)
})

test('a write waits during bootstrap, and keeps its author', () => {
  Object.assign(fixture, { isLeader: true, isBootstrapping: true, clusterVersion: 1 })
  const outcomes = submit(put({ annotation: { client: 'deploy', note: '' } }))
  fixture.clock.settle()
  expect([outcomes, fixture.sent]).toEqual([[], []])
  Object.assign(fixture, { isBootstrapping: false, clusterVersion: 6 })
  fixture.writes.sweep()
  fixture.clock.settle()
  expect(fixture.sent[0].commands).toMatchObject([{ annotation: { client: 'deploy' } }])
})
