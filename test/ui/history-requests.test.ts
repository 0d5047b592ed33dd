// The diff and revert requests of the web UI, against scripted responses.
import { afterAll, expect, it, vi } from 'vitest'

vi.stubGlobal('location', { origin: 'http://127.0.0.1', pathname: '/' })
vi.stubGlobal('sessionStorage', { getItem: () => null })
vi.stubGlobal('document', new EventTarget())
// The UI's modules start timers when they are loaded.
vi.useFakeTimers({ toFake: ['setInterval'] })
const { readDifferences, revertFolder } = await import('../../src/ui/api-client/history.ts')
vi.useRealTimers()
afterAll(() => vi.unstubAllGlobals())

function respondWith(...pages) {
  const fetch = vi.fn(async () => Response.json({ to: { revision: 9 }, ...pages.shift() }))
  vi.stubGlobal('fetch', fetch)
  return fetch.mock.calls
}

const added = (key) => ({ key, before: null, after: { value: 'x' } })
const read = () => readDifferences({ name: '', isKey: false }, 1, new AbortController().signal)

it('a diff continues after empty and short pages', async () => {
  const calls = respondWith({ keys: [], cursor: 'one' }, { keys: [added('a')], cursor: 'two' }, { keys: [added('b')] })
  expect(await read()).toMatchObject({ revision: 9, keys: [{ key: 'a' }, { key: 'b' }], isPartial: false })
  expect(calls.map(([url]) => new URL(url).searchParams.get('cursor'))).toEqual([null, 'one', 'two'])
})

it('a diff sends only its own timeout, because nodes reject a repeated parameter', async () => {
  const calls = respondWith({ keys: [] })
  await read()
  expect(new URL(calls[0][0]).searchParams.getAll('timeout')).toEqual(['30s'])
})

it('a diff stops at 1,000 keys', async () => {
  const calls = respondWith({ keys: Array.from({ length: 1_000 }, (_, nth) => added(`k${nth}`)), cursor: 'one' })
  expect((await read()).isPartial).toBe(true)
  expect(calls).toHaveLength(1)
})

it.each([true, false])('a revert allows batches only on request: %s', async (batches) => {
  const calls = respondWith({ keys: [] })
  await revertFolder({ prefix: '', to: 1, seen: 9, except: [], note: '', batches })
  expect(JSON.parse(calls[0][1].body).batches).toBe(batches)
})
