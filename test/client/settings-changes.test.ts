// A change visits only the settings that its keys can hold, and gives the values that a new listing would.
import { expect, onTestFinished, test, vi } from 'vitest'
import { Entry } from '../../src/client/entries/entry.ts'
import { recordedClient, times } from './recorded-client.ts'

const membersOf = (count, prefix, make) => Object.fromEntries(times(count, (nth) => [`${prefix}${nth}`, make()]))

test('a change decodes no more values among ten times as many settings', async () => {
  const text = vi.spyOn(Entry.prototype, 'text')
  onTestFinished(() => text.mockRestore())
  const visitsAmong = async (count) => {
    const { other } = await recordedClient()
    await Promise.all(times(count, (nth) => other.put(`app/s${nth}`, '1')))
    const settings = await other.settings(
      'app',
      membersOf(count, 's', () => 0),
    )
    text.mockClear()
    await settings.set({ s3: 2 })
    expect(settings.values).toEqual({ ...membersOf(count, 's', () => 1), s3: 2 })
    return text.mock.calls.length
  }
  expect([await visitsAmong(30), await visitsAmong(300)]).toEqual([1, 1])
})

test('every sequence of changes gives the values of a new listing, and reuses the other groups', async () => {
  const { other } = await recordedClient()
  const definitions = { top: 0, outer: { a: 0, inner: { b: 0, c: 0 } }, apart: { d: 0 } }
  const settings = await other.settings('app', definitions, { ignoreUnknownKeys: true })
  const { apart } = settings.values
  const valuesByKey = Object.entries({
    top: (n) => n,
    'outer/a': (n) => n,
    'outer/inner/b': (n) => n,
    'outer/inner': (n) => ({ c: n }),
    outer: (n) => ({ a: n, inner: { b: n } }),
    unknown: (n) => n,
  })
  const changeOf = (n) => {
    const [key, valueOf] = valuesByKey[n % valuesByKey.length]
    return n % 5 < 2
      ? { delete: { key: `app/${key}` } }
      : { put: { key: `app/${key}`, value: JSON.stringify(valueOf(n)) } }
  }
  for (let step = 1; step <= 60; step++) {
    const first = (step * step) % 97
    // oxlint-disable-next-line unicorn/no-thenable -- the field of a transaction document
    await other.txnDocument({ then: times(1 + (step % 3), (nth) => changeOf(first + nth)) })
    await settings.refresh()
    await using listed = await other.settings('app', definitions, { ignoreUnknownKeys: true })
    expect(JSON.stringify(settings.values)).toBe(JSON.stringify(listed.values))
    expect(settings.values.apart).toBe(apart)
    expect([settings.values, settings.values.outer.inner].map(Object.isFrozen)).toEqual([true, true])
  }
})
