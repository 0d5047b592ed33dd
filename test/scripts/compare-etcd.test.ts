// The comparison with etcd tolerates differences between watches only at the compacted revision.
import { expect, it } from 'vitest'
import { isKnownDifference } from '../../scripts/simulation/compare-etcd/known-differences.ts'

const COMPACTED = 5
const WATCH = { op: 'watch', range: { from: 'a' }, revision: COMPACTED, prev: true }
const PREVIOUS = { key: 'a', modRevision: 2 }

const put = (modRevision, prev = null) => ({ kind: 'put', entry: { key: 'a', modRevision }, prev })
const deletion = (modRevision, prev) => ({ ...put(modRevision, prev), kind: 'delete' })
const isKnown = (theirs, ours) => isKnownDifference(WATCH, { events: theirs }, { events: ours }, COMPACTED)

it.each([
  ['the previous value of a put', (at) => [put(at)], (at) => [put(at, PREVIOUS)]],
  ['the previous value of a deletion', (at) => [deletion(at)], (at) => [deletion(at, PREVIOUS)]],
  ['a deletion', () => [], (at) => [deletion(at, PREVIOUS)]],
])('only etcd may omit %s, and only at the compacted revision', (_name, omitting, complete) => {
  expect(isKnown(omitting(COMPACTED), complete(COMPACTED))).toBe(true)
  expect(isKnown(complete(COMPACTED), omitting(COMPACTED))).toBe(false)
  expect(isKnown(omitting(COMPACTED + 1), complete(COMPACTED + 1))).toBe(false)
})

it('reports a put that only Quorate has', () => {
  expect(isKnown([], [put(COMPACTED)])).toBe(false)
})
