// Diffs and reverts of many keys: each request does a bounded amount of work, and none of it after its client has gone.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { openAccounts } from './accounts-harness.ts'
import { eventually, listenApp } from './harness.ts'

/** More keys than one request checks. */
const MANY = 5_000
const nameOf = (nth) => `users/${String(nth).padStart(4, '0')}`

/** Writes `value` to the first `count` keys, and returns the revision. */
async function fill(post, count, value, perTxn = 125) {
  let revision
  for (let first = 0; first < count; first += perTxn) {
    const length = Math.min(perTxn, count - first)
    const puts = Array.from({ length }, (_, nth) => ({ put: { key: nameOf(first + nth), value } }))
    revision = (await post('/v1/txn', `{"then":${JSON.stringify(puts)}}`)).revision
  }
  return revision
}

/** Follows the cursors of a revert, and returns all responses. */
async function pagesOf(post, request) {
  const pages = []
  do pages.push(await post('/v1/revert', { prefix: 'users/', batches: true, ...request, cursor: pages.at(-1)?.cursor }))
  while (pages.at(-1).cursor !== undefined)
  return pages
}

const keysOf = (pages) => pages.flatMap(({ keys }) => keys.map(({ key }) => key))

async function changedStore() {
  const store = await openAccounts()
  onTestFinished(() => store.close())
  const postAs = (token) => async (url, body) => JSON.parse((await store.ask('POST', url, { body, token })).text)
  const post = postAs()
  const to = `r${await fill(post, MANY, 'good')}`
  const seen = await fill(post, MANY, 'bad')
  const valueOf = async (nth) => (await store.ask('GET', `/v1/kv/${nameOf(nth)}`)).text
  return { store, post, postAs, to, seen, valueOf }
}

describe('a revert with more keys than one request checks', () => {
  it('is checked in several requests, and then writes each key once', async () => {
    const { post, to, seen, valueOf } = await changedStore()
    const except = [nameOf(1), nameOf(MANY - 2)]
    const pages = await pagesOf(post, { to, except, ifRevision: seen })
    expect(pages.map(({ keys }) => keys.length)).toEqual([0, 0, 1_024, 1_024, 1_024, 1_024, 902])
    expect(new Set(keysOf(pages)).size).toBe(MANY - 2)
    expect(pages.flatMap(({ excluded }) => excluded.map(({ key }) => key))).toEqual(except)
    expect([await valueOf(0), await valueOf(1), await valueOf(MANY - 1)]).toEqual(['good', 'bad', 'good'])
  })

  it('writes nothing if its last key has a conflict, lacks a permission or lacks its version', async () => {
    const { store, post, postAs, to, seen, valueOf } = await changedStore()
    const last = nameOf(MANY - 1)
    await store.ask('PUT', `/v1/kv/${last}`, { body: 'newer' })
    const { cursor } = await post('/v1/revert', { prefix: 'users/', batches: true, to, ifRevision: seen })
    expect(await post('/v1/revert', { prefix: 'users/', batches: true, to, cursor })).toMatchObject({
      code: 'PRECONDITION_FAILED',
    })

    await store.init()
    const writable = ['0', '1', '2', '3', '40', '41'].map((digits) => ({ prefix: `users/${digits}`, allow: ['write'] }))
    const grants = [{ prefix: 'users/', allow: ['read'] }, ...writable]
    const accounts = { roles: { most: { grants } }, accounts: { ada: { roles: ['most'] } } }
    for (const change of [accounts, { mode: 'enforce' }])
      expect(await post('/v1/auth', change)).not.toHaveProperty('code')
    const denied = await pagesOf(postAs(await store.tokenOf('ada')), { to })
    expect(denied).toMatchObject([{ keys: [] }, { code: 'PERMISSION_DENIED' }])

    expect(await post('/v1/purge', { key: last })).not.toHaveProperty('code')
    expect(await pagesOf(post, { to })).toMatchObject([{ keys: [] }, { code: 'COMPACTED', outcome: 'not-applied' }])
    expect(await valueOf(0)).toBe('bad')
  })
})

/** A store whose wall clock advances by `clock.stepMs` whenever it is read. */
async function timedStore() {
  const clock = { nowMs: 0, stepMs: 0 }
  const fixture = await listenApp({ wallMs: () => (clock.nowMs += clock.stepMs) })
  const ask = async (method, url, payload) => (await fixture.app.server.inject({ method, url, payload })).json()
  return { ...fixture, clock, get: (url) => ask('GET', url), post: (url, body) => ask('POST', url, body) }
}

it('pages end in time even if no key differs', async () => {
  const { clock, get, post } = await timedStore()
  const to = `r${await fill(post, 600, 'same')}`
  await fill(post, 600, 'same')
  await fill(post, 1, 'bad')
  clock.stepMs = 10
  const first = await get(`/v1/diff?prefix=users/&since=${to}&limit=1000`)
  expect(first).toMatchObject({ keys: [{ key: nameOf(0) }], more: true })
  expect(await get(`/v1/diff?prefix=users/&cursor=${first.cursor}`)).toMatchObject({ keys: [], more: true })
  const pages = await pagesOf(post, { to })
  expect(pages.length).toBeGreaterThan(4)
  expect(keysOf(pages)).toEqual([nameOf(0)])
})

it.each([
  [128, true],
  [129, false],
])('a slow revert of %i scattered keys is written in one request: %s', async (count, isAtomic) => {
  const { clock, post } = await timedStore()
  const to = `r${await fill(post, 1_200, 'same')}`
  await fill(post, 1_200, 'same')
  const changed = Array.from({ length: count }, (_, nth) => nameOf(300 + 4 * nth))
  for (const key of changed) await post('/v1/txn', `{"then":[{"put":{"key":"${key}","value":"bad"}}]}`)
  clock.stepMs = 10
  const pages = await pagesOf(post, { to })
  expect(keysOf(pages)).toEqual(changed)
  expect(pages.flatMap(({ transactions }) => transactions || []).join() === '1').toBe(isAtomic)
  // The keys after the last change are scanned in pages again.
  expect(pages.at(-1).keys).toEqual([])
})

it('a page of a revert has a bounded size, and large values are restored exactly', async () => {
  const { get, post } = await timedStore()
  const to = `r${await fill(post, 20, 'g'.repeat(1_048_576), 1)}`
  await fill(post, 20, 'bad')
  expect((await pagesOf(post, { to })).map(({ keys }) => keys.length)).toEqual([12, 8])
  expect(await get(`/v1/diff?prefix=users/&since=${to}`)).toMatchObject({ keys: [] })
})

it('a diff reads many keys at a time', async () => {
  const { node, get, post } = await timedStore()
  const since = await fill(post, 500, 'good')
  await fill(post, 600, 'bad')
  const reads = vi.spyOn(node, 'readAtRevision')
  const { keys } = await get(`/v1/diff?prefix=users/&since=r${since}`)
  expect(keys.map(({ before, after }) => [before?.value, after.value])).toEqual(
    Array.from({ length: 600 }, (_, nth) => [nth < 500 ? 'good' : undefined, 'bad']),
  )
  expect(reads).not.toHaveBeenCalled()
})

it('a revert writes nothing once its client has closed the connection and its timeout has passed', async () => {
  const { app, node, clock, connect, post } = await timedStore()
  const body = JSON.stringify({ prefix: 'users/', to: `r${await fill(post, 10, 'good')}` })
  const revision = await fill(post, 10, 'bad')
  const changedKeys = node.changedKeys.bind(node)
  let resume
  vi.spyOn(node, 'changedKeys').mockImplementationOnce((...request) => (resume = () => changedKeys(...request)))
  let hasEnded = false
  app.server.server.on('connection', (socket) => socket.on('end', () => (hasEnded = true)))
  const connection = await connect()
  connection.socket.end(`POST /v1/revert HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
  await eventually(() => hasEnded && resume !== undefined).toBe(true)
  clock.nowMs += 5_000
  resume()
  expect((await connection.answer()).body.toString()).toContain('its client has closed the connection')
  expect(node.revision).toBe(revision)
})
