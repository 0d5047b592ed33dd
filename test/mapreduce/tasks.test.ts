// Runs entire jobs without a store (map, spill, merge and reduce) and compares them with a sequential implementation.
import { readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Collector, reducerOf } from '../../src/mapreduce/collector.ts'
import { loadJobModule } from '../../src/mapreduce/job-module.ts'
import { runMap } from '../../src/mapreduce/map-task.ts'
import { joinRuns, mergeRuns } from '../../src/mapreduce/merge.ts'
import { runReduce } from '../../src/mapreduce/reduce-task.ts'
import { RunFileWriter, runsOf } from '../../src/mapreduce/run-file.ts'
import { splitInputs } from '../../src/mapreduce/splits.ts'
import { directoryWith } from './temp-directory.ts'

const words = {
  *map(_, text) {
    for (const word of text.split(/\s+/)) if (word !== '') yield [word, 1]
  },
  reduce: (_, counts) => [...counts].reduce((sum, count) => sum + count, 0),
}

/** Returns the output lines of each reducer. */
async function runJob(module, files, { reducers = 1, splitBytes = 10 } = {}) {
  const folder = directoryWith(files)
  const inputs = Object.keys(files).map((path) => ({ path, size: statSync(join(folder, path)).size }))
  const outputs = []
  for (const [number, pieces] of splitInputs(inputs, splitBytes).entries()) {
    const output = join(folder, `.map-${number}`)
    await runMap(module, { kind: 'map', folder, pieces, reducers, output })
    outputs.push(output)
  }
  const parts = []
  for (let reducer = 0; reducer < reducers; reducer++) {
    const output = join(folder, `.part-${reducer}`)
    await runReduce(module, { kind: 'reduce', reducer, inputs: outputs, output })
    parts.push(readFileSync(output, 'utf8'))
  }
  return parts
}

test('a word count matches the sequential result for any split, with and without combine', async () => {
  const text = fc.stringMatching(/^[ab\n é☃]{0,200}$/)
  await fc.assert(
    fc.property(text, fc.integer({ min: 1, max: 3 }), fc.boolean(), async (content, reducers, isCombined) => {
      const counts = new Map()
      for (const word of content.split(/\s+/)) if (word !== '') counts.set(word, (counts.get(word) ?? 0) + 1)
      const module = isCombined ? { ...words, combine: words.reduce } : words
      const parts = await runJob(module, { 'a file.txt': content, empty: '' }, { reducers })
      const expected = Array.from({ length: reducers }, (_, reducer) =>
        [...counts.keys()]
          .filter((word) => reducerOf(word, reducers) === reducer)
          .sort((a, b) => (a < b ? -1 : 1))
          .map((word) => `${word}\t${counts.get(word)}\n`)
          .join(''),
      )
      expect(parts).toEqual(expected)
    }),
    { numRuns: 100 },
  )
})

test('functions may be async, emit several lines or none, and choose the reducer', async () => {
  const module = {
    async *map(name, text) {
      for (const line of text.trim().split('\n')) yield [line.length, { name, line }]
    },
    async *reduce(length, found) {
      if (length === '1') return
      for (const { name, line } of found) yield length === '2' ? `${name}: ${line}` : { line }
    },
    partition: (key, reducers) => Number(key) % reducers,
  }
  const parts = await runJob(module, { x: 'a\nbb\nccc\n', y: 'dd\n' }, { reducers: 2 })
  expect(parts).toEqual(['2\tx: bb\n2\ty: dd\n', '3\t{"line":"ccc"}\n'])
  const promised = {
    map: async (_, text) => [[text.trim(), null]],
    reduce: async (key) => (key === 'a' ? 'A' : undefined),
  }
  expect(await runJob(promised, { x: 'a\n', y: 'b\n' }, { splitBytes: 2 })).toEqual(['a\tA\n'])
})

test('reduce receives the next key even if it does not consume all values', async () => {
  const files = { x: 'a b a c a\n', y: 'a b b c\n' }
  expect(await runJob({ ...words, reduce: (_, [first]) => first }, files)).toEqual(['a\t1\nb\t1\nc\t1\n'])
})

test.each(
  Object.entries({
    'two spreads': (values) => [...values].length + [...values].length,
    'a loop after a partial one': (values) => (([first]) => first)(values) + [...values].length,
    'nested loops': (values) => Array.from(values, () => [...values]),
    'two helpers': (values) => values.toArray().length + values.toArray().length,
    'a helper after a loop': (values) => [...values].length + values.toArray().length,
    'a loop after a helper that stops early': (values) => [values.next(), values.return(), ...values],
    'a second loop whose error is caught': (values) =>
      Promise.resolve([...values])
        .then(() => [...values])
        .catch(() => 0),
  }),
)('%s over the values of reduce fail the job', async (_, reduce) => {
  await expect(runJob({ ...words, reduce: (_key, values) => reduce(values) }, { x: 'a a a\n' })).rejects.toMatchObject({
    message: expect.stringContaining('key "a"; copy them first with const all = [...values]'),
    isFinal: true,
  })
})

const withRest = (_, values) => [values.next().value, ...values].length

test('reduce may use its values as an iterator, and combine may loop twice', async () => {
  const files = { x: 'a a a\n' }
  expect(await runJob({ ...words, reduce: withRest }, files)).toEqual(['a\t3\n'])
  expect(await runJob({ ...words, reduce: (_, values) => values.toArray().length }, files)).toEqual(['a\t3\n'])
  expect(await runJob({ ...words, reduce: (_, values) => values }, files)).toEqual(['a\t1\n'.repeat(3)])
  const combine = (key, values) => Math.min(words.reduce(key, values), words.reduce(key, values))
  expect(await runJob({ ...words, combine }, files)).toEqual(['a\t3\n'])
})

test.each([
  ['map makes no pairs', { ...words, map: () => [1] }, /^map must return \[key, value\] pairs/],
  ['map returns nothing', { ...words, map: () => undefined }, /^map must return \[key, value\] pairs/],
  ['a value cannot be kept', { ...words, map: () => [['a', () => 1]] }, /^the value for the key "a" is function/],
  ['combine is async', { ...words, map: () => [['a', 1], ['a', 1]], combine: async () => 1 }, /^combine must return one/], // prettier-ignore
  ['partition is wrong', { ...words, partition: () => 7 }, /^partition must return an integer from 0 to 0; .* 7$/],
  ['a line would be two', { ...words, reduce: () => 'a\nb' }, /the result for the key "1" contains a newline/],
])('%s: the error gives the location', async (_, module, message) => {
  await expect(runJob(module, { 'a file': '1\n2\n3\nno json\n5\n' }, { splitBytes: 100 })).rejects.toThrow(message)
})

const LOST: readonly (readonly [string, (line: string) => unknown])[] = [
  ['NaN', (line) => Number(line)],
  ['-Infinity', () => ({ least: [-Infinity] })],
  ['a Map', () => ({ words: new Map([['a', 1]]) })],
  ['a Promise', async () => 1],
  ['a Uint8Array', () => Uint8Array.of(1)],
  ['an invalid date', () => new Date('no date')],
  ['an array containing undefined', () => [1, undefined]],
]

test.each(LOST)('%s cannot be represented in JSON: the error gives its source', async (what, valueOf) => {
  const map = (_, text) => text.trim().split('\n').map((line) => ['a', line === 'x' ? valueOf(line) : 1]) // prettier-ignore
  const at = `the value for the key "a" is ${what}, which JSON cannot represent: at a file, line 3`
  await expect(runJob({ ...words, map }, { 'a file': '1\n2\nx\n4\n' }, { splitBytes: 100 })).rejects.toThrow(at)
  const reduce = () => valueOf('x')
  const result = runJob({ ...words, reduce }, { 'a file': 'b' })
  if (what === 'a Promise') expect(await result).toEqual(['b\t1\n'])
  else await expect(result).rejects.toThrow(`the result for the key "b" is ${what}, which JSON cannot represent`)
})

const first = (_, [value]) => value

test('JSON values round-trip, and numbers are validated before they are combined', async () => {
  const value = { none: null, empty: {}, text: 'null {}', gone: undefined, at: new Date(0), list: [[], {}, null] }
  const map = () => [['a', value]]
  expect(await runJob({ map, reduce: first }, { x: '1\n' })).toEqual([`a\t${JSON.stringify(value)}\n`])
  const sum = { ...words, combine: words.reduce, map: () => [['a', 1], ['a', NaN]] } // prettier-ignore
  await expect(runJob(sum, { x: '1\n' })).rejects.toThrow('is NaN, which JSON cannot represent')
  expect(await runJob({ ...words, reduce: () => 2n ** 64n }, { x: 'a\n' })).toEqual(['a\t18446744073709551616\n'])
  await expect(runJob({ map: () => [['a', 1n]], reduce: first }, { x: 'a\n' })).rejects.toThrow(
    /cannot be written as JSON.*BigInt/,
  )
})

test('an exception is reported with the input line or key, and the line in the module', async () => {
  const folder = directoryWith({
    'job 1.mjs': `export const map = (_, text) =>
      text.trim().split('\\n').map((line) => [JSON.parse(line), 1])
    export const reduce = (key) =>
      key.missing.length`,
  })
  const module = await loadJobModule(join(folder, 'job 1.mjs'))
  const run = (text) => runJob(module, { 'a file': text }, { splitBytes: 6 })
  await expect(run('1\n2\n3\n4\nno\n6\n')).rejects.toThrow(
    /^map threw at a file, line 5: SyntaxError: .* \(job 1\.mjs:2\)$/,
  )
  await expect(run('1\n')).rejects.toThrow(/^reduce threw for the key "1": TypeError: .* \(job 1\.mjs:4\)$/)
})

test('pairs that exceed the memory limit are spilled, and many runs are merged in several passes', () => {
  const folder = directoryWith()
  const paths = []
  const open = () => new RunFileWriter(join(folder, 'pairs'), 2)
  const collector = new Collector({ module: {}, reducers: 2, open, collectedMax: 2_000 })
  const expected = new Map()
  for (let number = 0; number < 1_000; number++) {
    const key = `key ${(number * 7) % 100}`
    collector.add(key, number)
    expected.set(key, [...(expected.get(key) ?? []), number])
  }
  collector.finish()
  const found = new Map()
  for (const reducer of [0, 1]) {
    const runs = runsOf(join(folder, 'pairs'), reducer)
    expect(runs.length).toBeGreaterThan(9)
    const joined = joinRuns(runs, (number) => join(folder, `joined-${reducer}-${number}`), 3)
    expect(joined.runs.length).toBeLessThanOrEqual(3)
    const groups = [...mergeRuns(joined.runs)].map(({ key }) => key)
    expect(groups).toEqual([...groups].sort())
    for (const { key, values } of mergeRuns(joined.runs)) found.set(key, [...values])
    joined.remove()
    paths.push(...readdirSync(folder))
  }
  expect(found).toEqual(expected)
  expect(new Set(paths)).toEqual(new Set(['pairs']))
})

test('a key whose values span several lines is reduced once', () => {
  const folder = directoryWith()
  const path = join(folder, 'pairs')
  const collector = new Collector({ module: {}, reducers: 1, open: () => new RunFileWriter(path, 1) })
  const value = 'v'.repeat(100)
  for (let number = 0; number < 50_000; number++) collector.add('key', value)
  collector.finish()
  const counts = []
  for (const { key, values } of mergeRuns(runsOf(path, 0))) counts.push([key, [...values].length])
  expect(counts).toEqual([['key', 50_000]])
})

test('missing or truncated intermediate files identify the map tasks to rerun', async () => {
  const folder = directoryWith({ half: '["a",1]\n' })
  new RunFileWriter(join(folder, 'whole'), 1).finish()
  const inputs = ['whole', 'half', 'missing', 'whole'].map((name) => join(folder, name))
  const task = { kind: 'reduce', reducer: 0, inputs, output: join(folder, 'out') }
  await expect(runReduce(words, task)).rejects.toMatchObject({ maps: [1, 2], isFinal: false })
})

test('a corrupt or truncated run is a lost output, even if reduce swallows the error', async () => {
  const folder = directoryWith()
  const path = join(folder, 'pairs')
  const file = new RunFileWriter(path, 1)
  file.add(
    0,
    Array.from({ length: 9 }, (_, at) => `["key ${at}",1]\n`),
  )
  file.finish()
  const whole = readFileSync(path)
  const hiding = {
    ...words,
    reduce: (_, counts) => {
      try {
        return [...counts].length
      } catch {
        return 0
      }
    },
  }
  let tries = 0
  const run = () =>
    runReduce(hiding, { kind: 'reduce', reducer: 0, inputs: [path], output: join(folder, `out-${tries++}`) })
  expect(await run()).toEqual({ count: 9 })
  for (let at = 0; at < whole.indexOf('[[['); at++) {
    const damaged = Buffer.from(whole)
    damaged[at] ^= 1
    writeFileSync(path, damaged)
    await expect(run(), `byte ${at}`).rejects.toMatchObject({ maps: [0] })
  }
  writeFileSync(path, whole)
  const runs = runsOf(path, 0, 0)
  truncateSync(path, 20)
  expect(() => [...mergeRuns(runs)]).toThrow('lost')
})

test('a failed reduce task removes its temporary files', () => {
  const folder = directoryWith()
  const file = new RunFileWriter(join(folder, 'pairs'), 1)
  for (let run = 0; run < 5; run++) file.add(0, [`["key",${run}]\n`])
  file.finish()
  const runs = runsOf(join(folder, 'pairs'), 0, 0)
  const damaged = [...runs.slice(0, 4), { ...runs[4], checksum: 0 }]
  expect(() => joinRuns(damaged, (number) => join(folder, `joined-${number}`), 2)).toThrow('lost')
  expect(readdirSync(folder)).toEqual(['pairs'])
})

test('the module is validated before the job starts', async () => {
  const folder = directoryWith({
    'no-reduce.mjs': 'export const map = () => []',
    'text.mjs': 'export const map = () => []\nexport const reduce = () => 1\nexport const combine = 1',
    'broken.mjs': '\nexport const = 1',
    'common.cjs': 'module.exports = { map: () => [], reduce: () => 1 }',
  })
  await expect(loadJobModule(join(folder, 'no-reduce.mjs'))).rejects.toThrow(/no-reduce.mjs exports no reduce: write/)
  await expect(loadJobModule(join(folder, 'text.mjs'))).rejects.toThrow(/must export a function as combine/)
  await expect(loadJobModule(join(folder, 'broken.mjs'))).rejects.toThrow(/broken.mjs.* cannot be loaded: /)
  await expect(loadJobModule(join(folder, 'missing.mjs'))).rejects.toThrow(/missing.mjs cannot be loaded: /)
  expect((await loadJobModule(join(folder, 'common.cjs'))).reduce()).toBe(1)
})
