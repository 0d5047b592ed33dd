// Tests the search for the last valid value of a setting, and the revision at which `cacheFile` records the result.
import { expect, onTestFinished, test, vi } from 'vitest'
import { ClientCore } from '../../src/client/core.ts'
import { ClientError } from '../../src/client/errors/client-error.ts'
import { SettingsFile } from '../../src/client/settings/settings-file.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { casesOf } from '../support/seed.ts'

const DEFAULT = -7
const COMPACTED = new ClientError('COMPACTED', 'compacted', { outcome: 'not-applied', retryable: false })

const requireNumber = (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'required' }] })

/** The keys that can hold a setting, each with its JSON for a value. */
const KEYS = [
  ['/retry/times', (times) => times],
  ['/retry', (times) => ({ times })],
  ['', (times) => ({ retry: { times } })],
] as const

/** `onRead` is called before each read of the history, and can make it fail. */
async function start(onRead = (_read) => {}) {
  const cluster = await testCluster({ seed: 1, nodes: 1 })
  const run = Reflect.get(ClientCore.prototype, 'run')
  const save = vi.spyOn(SettingsFile.prototype, 'save').mockReturnValue()
  const read = vi.spyOn(ClientCore.prototype, 'run').mockImplementation(function (request, options, endpoint) {
    const [, key, revision] =
      /(app\/.*)\?revision=(\d+)/.exec(decodeURIComponent(`${request.path}?${request.query?.join('&')}`)) ?? []
    if (key !== undefined) onRead({ key, revision: Number(revision), options })
    return run.call(this, request, options, endpoint)
  })
  onTestFinished(() => {
    save.mockRestore()
    read.mockRestore()
    return cluster.close()
  })
  const [writer, reader] = [cluster.client(), cluster.client()]
  return {
    cluster,
    writer,
    reader,
    put: async (key, json) => (await writer.put(key, JSON.stringify(json))).revision,
    open: (defaults, options) => reader.settings('app/', defaults, { onProblem() {}, cacheFile: 'unused', ...options }),
    saved: () => save.mock.lastCall[0],
  }
}

/** Returns the record for the file, or undefined if the history proves nothing. The last write is invalid. */
function lastValidOf(writes, keys, isLost) {
  const [earlier, invalid] = [writes.slice(0, -1), writes.at(-1)]
  const revision = invalid.revision - 1
  const lost = keys.filter((key) => isLost({ key, revision }))
  if (earlier.some(({ key }) => key === invalid.key && lost.includes(key))) return undefined
  const at = earlier.findLastIndex(({ key }) => !lost.includes(key))
  if (at < 0) return lost.length > 0 ? undefined : { revision }
  const { value } = earlier[at]
  return typeof value === 'number'
    ? { revision, text: `${value}` }
    : lastValidOf(earlier.slice(0, at + 1), keys, isLost)
}

test('the search matches a model, however much of its history each key has lost', async () => {
  const prng = new Prng(casesOf('lost history'))
  const readableFrom = new Map()
  const isLost = ({ key, revision }) => revision < readableFrom.get(key)
  const { put, open, saved } = await start((read) => {
    if (isLost(read)) throw COMPACTED
  })
  async function writeHistory(name) {
    const keys = KEYS.map(([suffix]) => `app/${name}${suffix}`)
    const writes = []
    for (let left = prng.between(1, 6); left > 0; left--) {
      const at = prng.below(KEYS.length)
      const value = left > 1 && prng.chance(1, 2) ? prng.below(1_200) : 'many'
      writes.push({ key: keys[at], value, revision: await put(keys[at], KEYS[at][1](value)) })
    }
    for (const key of keys) readableFrom.set(key, prng.chance(1, 3) ? 0 : prng.pick(writes).revision)
    return { name, keys, writes }
  }
  const histories = await Promise.all(Array.from({ length: 80 }, (_, at) => writeHistory(`s${at}`)))
  const { values } = await open(Object.fromEntries(histories.map(({ name }) => [name, { retry: { times: DEFAULT } }])))
  for (const { name, keys, writes } of histories) {
    const record = lastValidOf(writes, keys, isLost)
    const where = JSON.stringify({ writes, readableFrom: keys.map((key) => readableFrom.get(key)) })
    expect([values[name].retry.times, saved()[keys[0]]], where).toEqual([Number(record?.text ?? DEFAULT), record])
  }
})

test('a running process and a new one have the same values after any puts and deletions', async () => {
  const prng = new Prng(casesOf('running and new'))
  const { writer, put, open } = await start()
  const names = Array.from({ length: 60 }, (_, at) => `s${at}`)
  const defaults = Object.fromEntries(names.map((name) => [name, { retry: { times: DEFAULT } }]))
  const running = await open(defaults)
  for (let step = 0; step < 7; step++) {
    const change = (name) => {
      const [suffix, jsonOf] = prng.pick(KEYS)
      const json = prng.pick([jsonOf(prng.below(1_200)), jsonOf('many'), jsonOf(undefined), undefined])
      return json === undefined ? writer.delete(`app/${name}${suffix}`) : put(`app/${name}${suffix}`, json)
    }
    await Promise.all(names.map(change))
    await running.refresh()
    const started = await open(defaults)
    expect(running.values, `step ${step}`).toEqual(started.values)
    await started.close()
  }
})

test.each([
  [1, 45],
  [20, 45],
  [21, DEFAULT],
])('after %i invalid values, the value is %i', async (count, n) => {
  const { put, open } = await start()
  await put('app/n', 45)
  for (let at = 0; at < count; at++) await put('app/n', 'many')
  expect((await open({ n: DEFAULT })).values).toEqual({ n })
})

test('a running process needs no search if a value becomes invalid, or a required one is deleted', async () => {
  const onRead = vi.fn()
  const { writer, put, open } = await start(onRead)
  await Promise.all([put('app/n', 45), put('app/required', 46)])
  const settings = await open({ n: DEFAULT, required: { '~standard': { version: 1, validate: requireNumber } } })
  await Promise.all([put('app/n', 'many'), writer.delete('app/required')])
  await settings.refresh()
  expect([settings.values, onRead.mock.calls]).toEqual([{ n: 45, required: 46 }, []])
})

test('the search reaches the empty store', async () => {
  const { put, open, saved } = await start()
  await put('app/n', 'many')
  expect((await open({ n: DEFAULT })).values).toEqual({ n: DEFAULT })
  expect(saved()).toEqual({ 'app/n': { revision: 1 } })
})

test('a deleted value does not return, even if the setting has no default', async () => {
  const { writer, put, open } = await start()
  await put('app/n', 45)
  await writer.delete('app/n')
  await put('app/n', 'many')
  expect((await open({ n: DEFAULT })).values).toEqual({ n: DEFAULT })
  await expect(open({ n: { '~standard': { version: 1, validate: requireNumber } } })).rejects.toMatchObject({
    code: 'BAD_PARAMETER',
  })
})

test.each([
  new ClientError('TIMEOUT', 'a silent node', { outcome: 'not-applied', retryable: true }),
  new TypeError('a bug'),
])('$message is not mistaken for lost history', async (error) => {
  const onRead = vi.fn((_read) => {
    throw error
  })
  const { put, open } = await start(onRead)
  await put('app/n', 45)
  await put('app/n', 'many')
  await expect(open({ n: DEFAULT }, { timeoutMs: 730 })).rejects.toThrow(error.message)
  expect(onRead.mock.lastCall[0].options).toMatchObject({ timeoutMs: 730, signal: { aborted: true } })
})

test.each([true, false])(
  'after missing changes, a process prefers the history (kept: %s) to its own value',
  async (isKept) => {
    const { cluster, writer, reader, put, open, saved } = await start()
    const first = await put('app/n', 9)
    const settings = await open({ n: DEFAULT })
    for (const text of ['some', 'more']) await put('app/n', text)
    await settings.refresh()
    expect(saved()).toEqual({ 'app/n': { revision: first, text: '9' } })
    await cluster.isolate(reader)
    await put('other', 0)
    const [valid, invalid] = [await put('app/n', 10), await put('app/n', 'many')]
    await writer.compact(isKept ? valid : invalid)
    await cluster.heal()
    await cluster.advance('20s')
    // The store may have been replaced, so the process no longer knows the revision of its own value.
    const [n, revision] = isKept ? [10, valid] : [9, 0]
    expect([settings.isCurrent, settings.values, saved()]).toEqual([
      true,
      { n },
      { 'app/n': { revision, text: `${n}` } },
    ])
  },
)
