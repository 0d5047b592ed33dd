// The watch of the web UI, against scripted responses.
import { getEventListeners } from 'node:events'
import { afterAll, expect, it, onTestFinished, vi } from 'vitest'
import { heldBytes } from '../support/memory.ts'

vi.stubGlobal('location', { origin: 'http://127.0.0.1', pathname: '/' })
vi.stubGlobal('sessionStorage', { getItem: () => null })
vi.stubGlobal('document', new EventTarget())
const { PrefixWatch } = await import('../../src/ui/api-client/watch.ts')
const { request, write } = await import('../../src/ui/api-client/request.ts')
afterAll(() => vi.unstubAllGlobals())

const put = (revision, more = {}) => ({ event: 'put', key: 'k', value: 'v', id: revision, revision, ...more })
const progress = (id, head) => ({ event: 'progress', id, head })

/** Like that of a node, it ends only after a problem. */
const streamOf = (events, cancel) =>
  new ReadableStream({
    cancel,
    start(controller) {
      for (const event of events) controller.enqueue(Buffer.from(`${JSON.stringify(event)}\n`))
      if (events.at(-1).event === 'problem') controller.close()
    },
  })

/** Makes one call for each response, which is a store and its events. */
async function follow(...responses) {
  const found = { starts: [], items: [], results: [], cancelCount: 0 }
  const watch = new PrefixWatch('', (items) => found.items.push(...items))
  for (const [store, ...events] of responses) {
    vi.stubGlobal('fetch', async (url) => {
      found.starts.push(new URL(url).searchParams.get('revision'))
      const headers = { 'quorate-store': store, 'quorate-node': 'n1' }
      if (store === 'compacted')
        return Response.json({ code: 'COMPACTED', compactRevision: 50 }, { status: 410, headers })
      return new Response(
        streamOf(events, () => void found.cancelCount++),
        { headers },
      )
    })
    found.results.push(await watch.catchUp(new AbortController().signal))
  }
  return found
}

it('closes each stream once it has caught up, and resumes after it', async () => {
  const found = await follow(['a', progress(4)], ['a', progress(4, 7), put(5), put(6), progress(7)], ['a', progress(7)])
  expect(found).toMatchObject({ starts: [null, '5', '8'], results: [true, true, true], cancelCount: 3 })
  expect(found.items.map(({ revision }) => revision)).toEqual([5, 6])
})

it('delivers a revision that was interrupted only once', async () => {
  const first = put(5, { id: undefined, key: 'first' })
  const start = progress(4, 5)
  const found = await follow(['a', start, first, { event: 'problem' }], ['a', start, first, put(5)])
  expect([found.items.map(({ key }) => key), found.results]).toEqual([
    ['first', 'k'],
    [false, true],
  ])
})

it.each([
  ['compacted', 'compacted', '50'],
  ['b', 'replaced', null],
])('shows a gap, and starts again, if the store is %s', async (store, reason, start) => {
  const found = await follow(
    ['a', progress(40)],
    [store, progress(40, 41), put(41)],
    [store === 'b' ? 'b' : 'a', progress(60)],
  )
  expect(found.items).toEqual([{ kind: 'gap', reason: expect.stringContaining(reason) }])
  expect(found).toMatchObject({ starts: [null, '41', start], results: [true, false, true] })
})

it('gives a deletion the time of its arrival only if it has just happened', async () => {
  const [modifiedAt, deletion] = ['2026-03-01T00:00:00Z', { event: 'delete' }]
  const found = await follow(
    ['a', progress(1, 3), put(2, { modifiedAt }), put(3, deletion)],
    ['a', progress(3, 4), put(4, deletion)],
  )
  expect(found.items.map(({ atMs }) => atMs)).toEqual([Date.parse(modifiedAt), undefined, expect.any(Number)])
})

it('keeps only the preview of a large value', async () => {
  const events = Array.from({ length: 20 }, (_, at) => put(at + 1, { value: 'v'.repeat(500_000) }))
  const { items } = await follow(['a', progress(0, 20), ...events])
  const withChanges = heldBytes()
  for (const change of items) change.value = ''
  expect([items.length, withChanges - heldBytes() < 5_000_000]).toEqual([20, true])
})

it('says that a write may have been applied, even if its retries are rejected', async () => {
  vi.useFakeTimers({ toFake: ['Date'] })
  onTestFinished(() => void vi.useRealTimers())
  const cut = new Response(new ReadableStream({ pull: (controller) => controller.error(new Error('cut')) }))
  const problem = { code: 'NO_LEADER', retryable: true, outcome: 'not-applied' }
  vi.stubGlobal('fetch', vi.fn(async () => Response.json(problem, { status: 503 })).mockResolvedValueOnce(cut))
  const failure = write('/v1/txn', { method: 'POST' }, () => vi.setSystemTime(Date.now() + 20_000))
  await expect(failure).rejects.toThrow('may have been applied')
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
