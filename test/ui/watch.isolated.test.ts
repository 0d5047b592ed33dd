// The watch of the web UI, against scripted responses.
import { getEventListeners } from 'node:events'
import { afterAll, expect, it, vi } from 'vitest'
import { heldBytes } from '../support/memory.ts'

vi.stubGlobal('location', { origin: 'http://127.0.0.1', pathname: '/' })
vi.stubGlobal('sessionStorage', { getItem: () => null })
vi.stubGlobal('document', new EventTarget())
const { watch } = await import('../../src/ui/api-client/watch.ts')
const { request } = await import('../../src/ui/api-client/request.ts')
afterAll(() => vi.unstubAllGlobals())

it('resumes in the same store, and starts again in a store that was re-created', async () => {
  const streams = [
    { store: 'old', revision: 40 },
    { store: 'new', revision: 41 },
    { store: 'new', revision: 2 },
  ]
  const fetch = vi.fn(async () => {
    const { store, revision } = streams.shift()
    const line = JSON.stringify({ event: 'put', key: 'k', value: 'v', id: revision, revision })
    return new Response(`${line}\n`, {
      headers: { 'quorate-store': store, 'quorate-node': 'n1', 'content-type': 'application/x-ndjson' },
    })
  })
  vi.stubGlobal('fetch', fetch)
  const stop = new AbortController()
  const revisions = []
  const onChanges = (changes) => {
    revisions.push(...changes.map(({ revision }) => revision))
    if (streams.length === 0) stop.abort()
  }
  await watch('', stop.signal, { onChanges, onState: () => {} })
  expect(fetch.mock.calls.map(([url]) => new URL(url).searchParams.get('revision'))).toEqual([null, '41', null])
  expect(revisions).toEqual([40, 2])
})

it('keeps only the preview of a large value', async () => {
  const line = `${JSON.stringify({ event: 'put', key: 'k', value: 'v'.repeat(500_000), revision: 1 })}\n`
  const headers = { 'quorate-node': 'n1', 'content-type': 'application/x-ndjson' }
  vi.stubGlobal('fetch', async () => new Response(line.repeat(20), { headers }))
  const stop = new AbortController()
  const kept = []
  await watch('', stop.signal, { onChanges: (changes) => kept.push(...changes) === 20 && stop.abort(), onState() {} })
  const withChanges = heldBytes()
  for (const change of kept) change.value = ''
  expect(withChanges - heldBytes()).toBeLessThan(5_000_000)
})

it('leaves no listener on the signal of a view that polls, which still aborts a response', async () => {
  const fetch = vi.fn(async () => new Response('{}'))
  vi.stubGlobal('fetch', fetch)
  const view = new AbortController()
  await request('/v1/status', { signal: view.signal })
  expect(getEventListeners(view.signal, 'abort')).toEqual([])
  view.abort()
  expect(fetch.mock.calls[0][1].signal.aborted).toBe(true)
})
