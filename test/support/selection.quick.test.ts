// Every test runs somewhere.
import { expect, test } from 'vitest'
import { rotating } from './cases.ts'
import { ESSENTIAL_CLUSTER_TESTS, filesOf, find, tagged, under } from './selection.ts'

const SHARES = [1, 2, 3, 4].map((share) => `share-${share}`)

test('each share runs the fixed cases, and together they run every other case once', () => {
  const cases = Array.from({ length: 11 }, (_, at) => at)
  const shares = SHARES.map((mode) => rotating(cases, 2, mode))
  for (const share of shares) expect(share.slice(0, 2)).toEqual([0, 1])
  expect(shares.flatMap((share) => share.slice(2)).sort((a, b) => a - b)).toEqual(cases.slice(2))
})

test('npm test and the shares run every file that is not weekly', () => {
  expect(new Set(['quick', ...SHARES].flatMap(filesOf))).toEqual(
    new Set(find(['test/**/*.test.ts'], [tagged('weekly')])),
  )
})

test.each(SHARES)('%s omits only cluster tests that are not essential', (mode) => {
  const files = new Set([...filesOf('quick'), ...filesOf(mode)])
  const required = [
    ...find(['test/**/*.test.ts'], [...under('system/cluster'), tagged('weekly')]),
    ...find(ESSENTIAL_CLUSTER_TESTS),
  ]
  expect(required.filter((file) => !files.has(file))).toEqual([])
})

test('the essential cluster tests exist', () => {
  expect(ESSENTIAL_CLUSTER_TESTS.filter((pattern) => find([pattern]).length === 0)).toEqual([])
})

test('this process knows its mode', () => {
  expect(process.env['TEST_MODE']).toBeDefined()
})
