// Applies random evictions, splits, joins and loads to the pages of a small key space. Whatever a page drops from
// memory, its summary must still account for it, or a reader would skip those keys.
import { expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { POINTER_FLAG } from '../../../src/storage/state-db/format/record-codec.ts'
import { IndexPage, UNKNOWN } from '../../../src/storage/state-db/pointers/index-page.ts'
import { ListBuilder, ListCursor } from '../../../src/storage/state-db/pointers/pointer-list.ts'
import { END } from '../../../src/storage/state-db/pointers/spans.ts'
import { casesOf, SEED } from '../../support/seed.ts'

const keyOf = (nth) => `k${100 + nth}`
const within = (rows, { from, to }) => rows.filter(({ key }) => from <= key && key < to)
const liveCountOf = (rows) => rows.filter(({ isTombstone }) => !isTombstone).length

/** A page reads only the flags and the revision of a pointer. */
function rowOf(key, revision, isTombstone) {
  const bytes = Buffer.of(isTombstone ? POINTER_FLAG.tombstone : 0, revision)
  return { key, revision, isTombstone, isNew: false, bytes, pointerAt: 0, pointerEnd: bytes.length }
}

function pageOf(rows) {
  const builder = new ListBuilder()
  for (const row of rows) builder.add(row.key, row)
  return new IndexPage('', builder.finish())
}

function keysIn({ entries }) {
  const keys = []
  for (const cursor = new ListCursor(entries); cursor.next();) keys.push(cursor.key())
  return keys
}

function expectTruthful(page, rows) {
  const keys = keysIn(page)
  const missing = rows.filter(({ key }) => !keys.includes(key))
  expect(keys).toEqual(rows.filter((row) => !missing.includes(row)).map(({ key }) => key))
  expect(page.missingLive).toBeOneOf([UNKNOWN, liveCountOf(missing)])
  expect(page.missingNewest).toBeGreaterThanOrEqual(Math.max(0, ...missing.map(({ revision }) => revision)))
}

it(`pages account for every key that they do not have in memory (SEED=${SEED})`, () => {
  const prng = new Prng(casesOf('index pages'))
  for (let round = 0; round < 60; round++) {
    const deletedTenths = prng.pick([0, 3, 9])
    const rows = Array.from({ length: prng.between(1, 40) }, (_, nth) =>
      rowOf(keyOf(2 * nth), prng.between(1, 100), prng.chance(deletedTenths, 10)),
    )
    const pages = [pageOf(rows)]
    const spanAt = (at) => ({ from: pages[at].first, to: pages[at + 1]?.first ?? END })
    const load = (at) => {
      const { from, to } = spanAt(at)
      const inner = [keyOf(prng.below(80)), keyOf(prng.below(80))].filter((key) => from < key && key < to).sort()
      const span = { from: prng.pick([from, inner[0] ?? from]), to: prng.pick([to, inner[1] ?? to]) }
      if (span.from === span.to) return
      pages.splice(at, 1, ...pages[at].filled(to, span, within(rows, span), prng.pick([50, 1_000])))
      for (const page of pages.filter(({ first }) => span.from <= first && first < span.to))
        expect(page.covers(0)).toBe(true)
    }
    for (let step = 0; step < 15; step++) {
      const at = prng.below(pages.length)
      prng.pick([
        () => pages[at].evict(100, prng.chance(1, 3)),
        () => pages.splice(at, 1, ...pages[at].split(50)),
        () => at > 0 && pages.splice(at - 1, 2, pages[at - 1].joinedWith(pages[at])),
        () => load(at),
      ])()
      expect(pages[0].first).toBe('')
      for (const [nth, page] of pages.entries()) expectTruthful(page, within(rows, spanAt(nth)))
    }
  }
})

it.each([-1, 1])('rejects a load that differs by %i from the number of missing keys', (difference) => {
  const rows = [0, 1, 2, 3].map((nth) => rowOf(keyOf(nth), 7, false))
  const page = pageOf(rows.slice(0, 3))
  page.evict(7, false)
  expect(page.filled(END, { from: '', to: END }, rows.slice(0, 3 + difference), 1_000)).toBeUndefined()
})
