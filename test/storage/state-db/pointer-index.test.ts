// Compares every kind of reader with a model, while the real state machine applies a random log. Pages and budgets are
// tiny, and disk calls overlap, so the index splits, evicts, joins and loads pages all the time.
import { expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { decodePage, encodePage, pageFormat } from '../../../src/api/codec/page-codec.ts'
import { ALL_KEYS, isInRange, rangeOfPrefix } from '../../../src/api/ranges.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { toEntry } from '../../../src/node/reads/reads.ts'
import { compact, deletion, put, Replica } from '../../kv/replica.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { AppliedState, entryOf, KV_OPTIONS } from './applied-state.ts'
import { memoryFixture, textOf, transfer } from './support.ts'

const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))
const inOrder = (items, reverse) => (reverse ? items.toReversed() : items)
const names = (items) => items.map((item) => item.prefix ?? item.record.key)
const json = (data) => JSON.stringify(data, (_name, value) => (typeof value === 'bigint' ? `${value}` : value))

/** A flushed entry drops the long names that it deletes. */
const PREFIXES = ['a/', 'b/', 'c/'.padEnd(140, 'c'), '\xff/']
const KEYS_PER_PREFIX = 80
const keyOf = (prefix, nth) => `${prefix}${1_000 + nth}`
const NAMES = PREFIXES.flatMap((prefix) => times(KEYS_PER_PREFIX, (nth) => keyOf(prefix, nth)))

/** Every change of every key. */
class Model {
  readonly #changes = new Map(NAMES.map((key) => [key, [] as { key; revision; value }[]]))

  apply(command, { revision }) {
    const set = (key, value?) => this.#changes.get(key)!.push({ key, revision, value })
    if (command.op === 'put') set(command.key, command.value.toString())
    const range = command.op === 'delete' ? { from: command.key, to: `${command.key}\0` } : command.range
    if (range !== undefined) for (const { key } of this.entries(range, Infinity)) set(key)
  }

  /** The latest change of each key up to a revision, including deletions. */
  latest(range, at) {
    const keys = NAMES.filter((key) => isInRange(range, key))
    return keys.flatMap((key) => this.#changes.get(key)!.findLast(({ revision }) => revision <= at) ?? [])
  }

  entries(range, at) {
    return this.latest(range, at).filter(({ value }) => value !== undefined)
  }

  /** The revisions of the changes in (after, through], newest first. */
  revisions(range, after, through) {
    const changes = NAMES.filter((key) => isInRange(range, key)).flatMap((key) => this.#changes.get(key)!)
    const revisions = changes.map(({ revision }) => revision).filter((at) => at > after && at <= through)
    return revisions.sort((a, b) => b - a)
  }
}

function generatorsOf(prng) {
  const key = () => prng.pick(NAMES)
  const range = () => {
    const [from, to] = [key(), key()].sort((a, b) => (a < b ? -1 : 1))
    return prng.pick([rangeOfPrefix(prng.pick(PREFIXES)), ALL_KEYS, { from, to }, { from: `${from}\0`, to: undefined }])
  }
  let written = 0
  const write = (name) => {
    const value = `${written++}`.padEnd(prng.chance(1, 100) ? 3_000 : prng.below(60), '.')
    const contentType = prng.pick(['', '', '', 'text/plain', 'text/\xe9'])
    const annotation = prng.pick([undefined, { client: 'cli', note: '' }, { client: '', note: 'wh\u0177' }])
    return put(name, value, { contentType, annotation, ...(prng.chance(1, 15) ? { ttlMs: 1e9 } : {}) })
  }
  const run = () => NAMES.slice(prng.below(NAMES.length)).slice(0, prng.pick([10, 100]))
  const read = () => {
    const countOnly = prng.chance(1, 2)
    const shape = { limit: countOnly ? 0 : prng.pick([1, 1_000]), reverse: prng.chance(1, 2), keysOnly: true }
    return { op: 'txn', compares: [], success: [{ op: 'get', range: range(), ...shape, countOnly }], failure: [] }
  }
  const commands = () =>
    prng.pick([
      () => run().map(write),
      () => run().map(write),
      () => run().flatMap((name) => (prng.chance(1, 10) ? [] : [deletion(name)])),
      () => times(5, () => (prng.chance(1, 3) ? deletion(key()) : write(key()))),
      () => [{ op: 'delete-range', range: prng.pick([rangeOfPrefix(PREFIXES[2]), range()]) }],
      () => [{ op: 'purge', purgedKey: key() }],
      () => [read()],
      () => [read(), read()],
    ])()
  return { key, range, commands }
}

async function listed(view, query) {
  const items = []
  for (let { range } = query; range !== undefined;) {
    const page = await view.list({ ...query, range })
    expect(page.items.reduce((count, item) => count + (item.count ?? 1), 0)).toBeLessThanOrEqual(query.itemsMax)
    items.push(...page.items)
    range = page.rest
  }
  return items
}

const binaryPageOf = (items, keysOnly) => {
  const entries = items.map((item) => (item.kind === 'record' ? toEntry(item.record) : item))
  return encodePage({ revision: 1, keysOnly, cursor: undefined, entries, prefixes: [] }, () => undefined)
}

/** Each reader returns what it found and what the model has. Revisions of a view never change in the model. */
function readersOf(prng, model, seen) {
  const queryOf = (range, revision, more = {}) => {
    const bounds = { itemsMax: prng.pick([7, 1_000]), bytesMax: prng.pick([2_000, Infinity]) }
    return { range, revision, reverse: prng.chance(1, 2), ...bounds, ...more }
  }
  const keysAt = ({ range, revision, reverse }) =>
    inOrder(model.entries(range, revision), reverse).map(({ key }) => key)
  return [
    async (view, range, revision) => {
      const query = queryOf(range, revision)
      const records = (await listed(view, query)).map(({ record }) => record)
      const found = records.map((record) => ({ key: record.key, revision: record.at.revision, value: textOf(record) }))
      // A snapshot or a rewrite empties purged values.
      const expected = inOrder(model.entries(range, revision), query.reverse)
      for (const [nth, record] of records.entries())
        if (view.purges.of(record) !== undefined) found[nth].value = expected[nth]?.value
      return [found, expected]
    },
    async (view, range, revision) => {
      const keysOnly = prng.chance(1, 2)
      const isDue = prng.pick([undefined, () => true])
      const query = queryOf(range, revision, { reverse: false, keysOnly })
      const copied = await listed(view, { ...query, format: pageFormat, isDue })
      if (copied.some(({ kind }) => kind === 'encoded')) seen.add(keysOnly ? 'copied keys' : 'copied values')
      const pages = [copied, (await listed(view, { ...query, reverse: true })).reverse()].map((items) =>
        binaryPageOf(items, keysOnly),
      )
      expect(decodePage(pages[0]).entries.map(({ key }) => key)).toEqual(keysAt(query))
      return pages.map((page) => page.toString('latin1'))
    },
    async (view, range, revision) => {
      const query = queryOf(range, revision, { keysOnly: true, matches: (key) => key.endsWith('7') })
      return [names(await listed(view, query)), keysAt(query).filter(query.matches)]
    },
    async (view, range, revision) => {
      const query = queryOf(range, revision, { keysOnly: true, separator: { text: '3', offset: 0 } })
      const rolledUp = new Set(keysAt(query).map((key) => key.slice(0, key.indexOf('3') + 1 || undefined)))
      return [names(await listed(view, query)), [...rolledUp]]
    },
    async (view, range, revision) => {
      const keysMax = prng.pick([20, Infinity, Infinity])
      const count = await view.count(range, revision, undefined, keysMax)
      return [count, Math.min(keysMax, model.entries(range, revision).length)]
    },
    async (view, range, revision) => {
      const read = { range, revision, reverse: prng.chance(1, 2), keysMax: prng.pick([1, 1_000]) }
      return [(await view.keys(read, revision, [])).map(({ key }) => key), keysAt(read).slice(0, read.keysMax)]
    },
    async (view, range, after) => {
      const { keys } = await view.changedKeys({ range, after, limit: 1_000 })
      const changed = model.latest(range, view.revision).filter(({ revision }) => revision > after)
      // The result may also have keys that changed after the view was opened.
      return [changed.filter(({ key }) => !keys.some((found) => found.key === key)), []]
    },
    async (view, range, after) => {
      const below = { revision: view.revision + 1, sub: 0 }
      const { records } = await view.changes({ range, below, since: after + 1, recordsMax: 50, bytesMax: Infinity })
      return [records.map(({ at }) => at.revision), model.revisions(range, after, view.revision).slice(0, 50)]
    },
  ]
}

it.each([
  ['no budget', { cacheBytesMax: 0, indexSpareBytes: 0, indexPageBytes: 100 }],
  ['a budget for some pages', { cacheBytesMax: 30_000, indexSpareBytes: 12_000, indexPageBytes: 300 }],
  ['a budget for all pages', { cacheBytesMax: 1_000_000, indexPageBytes: 200 }],
])(`all readers match a model with %s (SEED=${SEED})`, async (name, sizes) => {
  const prng = new Prng(`${casesOf('pointer index')}/${name}`)
  const [delays, reading] = [prng.fork('delays'), prng.fork('reading')]
  const someTurns = async () => {
    for (let turns = delays.pick([0, 0, 1, 2, 20]); turns > 0; turns--) await new Promise(setImmediate)
  }
  const newFixture = () =>
    memoryFixture(async (_kind, work) => {
      await someTurns()
      const result = work()
      await someTurns()
      return result
    })
  // Entries of more than about 50 changes are flushed.
  const options = { ...KV_OPTIONS, ...sizes, tableBytesMax: 40_000, batchBytes: 2_000, batchDelayMs: 1 }
  const [model, replica, seen, random] = [new Model(), new Replica(), new Set(), generatorsOf(prng)]
  const readers = readersOf(reading, model, seen)
  let fixture = await newFixture()
  let states = await fixture.open(options)
  let state = new AppliedState(states)
  const running = []

  const apply = async (commands) => {
    // Only entries with a wall-clock time give their changes metadata.
    const hasTime = replica.meta.index > 0 && prng.chance(4, 5)
    const entry = entryOf(commands, 0, hasTime ? { wallMs: 1.8e12 + replica.meta.index } : {})
    const [expected] = replica.apply(entry).results
    for (const [nth, result] of expected.entries()) model.apply(commands[nth], result)
    expect(json(await state.applyEntry(entry))).toBe(json(expected))
    expect(state.store.meta.digest).toEqual(replica.meta.digest)
    state.store.removeHistory(replica.meta.compactRevision)
  }
  /** The view is opened and read at random points of the next entry. */
  const read = async (store, range, reader, age) => {
    await someTurns()
    const view = store.openView()
    await someTurns()
    const [found, expected] = await reader(view, range, Math.max(view.compactRevision, view.revision - age))
    await view.close()
    expect(json(found)).toBe(json(expected))
  }
  const reopen = async (isFromSnapshot) => {
    await Promise.all(running.splice(0))
    await state.store.drain()
    if (isFromSnapshot) {
      fixture = await newFixture()
      states = await fixture.open(options)
      await states.install(await transfer(state.store, states))
      await states.finishInstall()
    }
    await state.store.close()
    if (!isFromSnapshot) states = await fixture.open(options)
    state = new AppliedState(states)
  }

  await apply([{ op: 'raise-version', version: CLUSTER_VERSION_MAX }])
  for (let step = 0; step < 150; step++) {
    for (let left = 3; left > 0; left--) {
      const check = read(state.store, random.range(), prng.pick(readers), prng.pick([0, 0, 1, prng.below(300)]))
      check.catch(() => {}) // The failure is reported when `running` is awaited.
      running.push(check)
    }
    const compactRevision = Math.max(replica.meta.compactRevision, replica.meta.revision - prng.pick([0, 100]))
    const compaction = prng.chance(1, 5) ? [compact(compactRevision)] : []
    await apply([...compaction, ...times(prng.between(1, 3), random.commands).flat()])
    if (prng.chance(1, 2)) await Promise.all(running.splice(0))
    if (prng.chance(1, 10)) {
      const range = random.range()
      const size = await state.store.measure(range, Infinity)
      expect(size.keys).toBe(model.entries(range, Infinity).length)
    }
    if (prng.chance(1, 30)) state.store.releaseCache()
    if (prng.chance(1, 50)) await Promise.all(running.splice(0)).then(() => states.rewrite())
    if (prng.chance(1, 20)) await reopen(prng.chance(1, 2))
  }
  await Promise.all(running)
  await state.store.close()
  if (sizes.cacheBytesMax > 0) expect(seen).toEqual(new Set(['copied keys', 'copied values']))
})
