// A server creates OVERLOADED only from the table of limits, so that every such error names its limit.
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { limitOf } from '../../src/api/overload.ts'
import { errorOfRejection, REJECTIONS } from '../../src/api/rejections.ts'

const SOURCES = new URL('../../src/', import.meta.url)
const files = readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
  .map((path) => path.replaceAll('\\', '/'))
  .filter((path) => path.endsWith('.ts') && !/^(client|cli|ui)\//.test(path))
  .sort()
  .map((path) => ({ path, text: readFileSync(new URL(path, SOURCES), 'utf8') }))

/** The path of a file appears once for each match. */
const matchesOf = (pattern) => files.flatMap(({ path, text }) => (text.match(pattern) ?? []).map(() => path))

test('other modules only compare the code', () => {
  expect(matchesOf(/(?<!== |case )'OVERLOADED'/g), 'use overloaded() from src/api/overload.ts').toEqual([
    'api/overload.ts',
    'api/overload.ts',
    'api/rejections.ts',
    // A set of codes, and the label of a metric.
    'node/writes/retry-order.ts',
    'server/etcd/status.ts',
  ])
})

test('no error is built from the code of a rejection alone', () => {
  expect(
    matchesOf(/REJECTIONS\[[\w.]+\]\.code|\{ code, detail \} = REJECTIONS\[\w/g),
    'use errorOfRejection()',
  ).toEqual([])
})

test('the etcd API has no other sources of RESOURCE_EXHAUSTED', () => {
  expect(matchesOf(/GrpcError\(\s*CODE\.resourceExhausted|ETCD\.busy\(/g), 'throw overloaded()').toEqual([
    'server/etcd/connection.ts',
    // gRPC requires this status for a message that is too large.
    'server/etcd/frames.ts',
    'server/etcd/status.ts',
  ])
})

test('every replicated quota names its limit', () => {
  const errors = Object.keys(REJECTIONS).map(errorOfRejection)
  expect(errors.filter(limitOf)).toEqual(errors.filter(({ code }) => code === 'OVERLOADED'))
})
