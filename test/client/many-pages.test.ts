// Tests each loop over pages in the client and the CLI with at least three pages.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { WIRE_LIMITS } from '../../src/api/limits.ts'
import { Attempt } from '../../src/client/connection/attempt.ts'
import { Client } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { temporaryDirectory } from '../backup/schedule/test-source.ts'
import { run } from '../cli/data-harness.ts'
import { openNode } from '../server/etcd/harness.ts'

const keysUnder = (prefix) =>
  Array.from({ length: 2 * WIRE_LIMITS.pageEntriesMax + 100 }, (_, at) => `${prefix}${1_000 + at}`)
const KEYS = keysUnder('p/')

let endpoints
let client
let since
beforeAll(async () => {
  endpoints = `http://127.0.0.1:${(await openNode()).port}`
  client = new Client({ endpoints, timeoutMs: 60_000 })
  since = await fill(KEYS)
})
afterAll(() => client.close())

/** Returns the revision before the first key. */
async function fill(keys) {
  const { revision } = await client.put('start', '')
  await Promise.all(keys.map((key) => client.put(key, '1')))
  return revision
}

async function quorate(...args) {
  const { stdout, stderr, exitCode } = await run([...args, '--endpoints', endpoints, '--timeout', '60s'])
  expect(exitCode, stderr).toBe(0)
  return stdout.toString()
}

async function keysOf(items) {
  const keys = []
  for await (const { kind, key } of items) {
    if (kind === 'sync') break
    keys.push(key)
  }
  return keys.sort((a, b) => a.localeCompare(b))
}

function intercept(exchange) {
  const send = Reflect.get(Attempt.prototype, 'send')
  const spy = vi.spyOn(Attempt.prototype, 'send').mockImplementation(function (request) {
    return exchange(request, send.bind(this))
  })
  onTestFinished(() => spy.mockRestore())
}

const PREFIX = { prefix: 'p/' }

test.each([
  ['list', () => client.list(PREFIX)],
  ['list in reverse', () => client.list({ ...PREFIX, reverse: true })],
  ['scan', () => client.scan(PREFIX)],
  ['watch', () => client.watch({ ...PREFIX, initial: true })],
  ['history', () => client.history(PREFIX)],
  ['diff', async () => (await client.diff(PREFIX, { since })).keys],
  ['revert', async () => (await client.revert(PREFIX, { to: since, batches: true, dryRun: true })).keys],
  ['getMany', () => client.getMany(KEYS)],
])('%s returns each key once', async (_, read) => {
  expect(await keysOf(await read())).toEqual(KEYS)
})

test('a limit counts across pages', async () => {
  const options = { limit: 25, pageSize: 10 }
  expect(await keysOf(client.list({ ...PREFIX, ...options }))).toEqual(KEYS.slice(0, 25))
  expect(await keysOf(client.history(PREFIX, options))).toHaveLength(25)
})

test('a revert adds up the keys that it leaves out', async () => {
  const except = [KEYS[0], KEYS[1_500], KEYS.at(-1)]
  const result = await client.revert(PREFIX, { to: since, batches: true, dryRun: true, except })
  expect(result).toMatchObject({ excluded: except, excludedCount: 3 })
})

test('mirrors and settings load the last page', async () => {
  await using mirror = client.mirror('p/')
  await mirror.ready
  await using settings = await client.settings('p/', { [KEYS.at(-1).slice(2)]: 0 }, { ignoreUnknownKeys: true })
  expect([mirror.size, Object.values(settings.values)]).toEqual([KEYS.length, [1]])
})

test('leases returns each lease once', async () => {
  const leases = await Promise.all(Array.from({ length: 5 }, () => client.lease({ ttlMs: 600_000 })))
  // Nodes of this release return pages only on request.
  intercept((request, send) =>
    send(request.path === '/v1/leases' ? { ...request, query: ['limit=2', ...request.query] } : request),
  )
  const ids = leases.map(({ id }) => id).sort((a, b) => a.localeCompare(b))
  expect((await client.leases()).map(({ id }) => id)).toEqual(ids)
})

test.each([
  'get --prefix p/',
  'get --prefix p/ --keys-only',
  'export --prefix p/',
  'log p/ --limit 5000',
  'log p/ --limit 5000 --json',
  'diff p/ --since SINCE',
])('quorate %s prints every key', async (command) => {
  const printed = await quorate(...command.replace('SINCE', `r${since}`).split(' '))
  expect(new Set(printed.match(/p\/\d+/g)).size).toBe(KEYS.length)
})

test.each(['del --prefix q/ --batches', 'revert q/ --to SINCE --yes --json', 'import FILE --prune q/'])(
  'quorate %s deletes every key',
  async (command) => {
    const words = { SINCE: `r${await fill(keysUnder('q/1'))}`, FILE: join(temporaryDirectory(), 'input.json') }
    writeFileSync(words.FILE, '{"q/kept":1}')
    await quorate(...command.split(' ').map((word) => words[word] ?? word))
    expect(await client.count({ prefix: 'q/1' })).toBe(0)
  },
)

/** A node ends a page of the history early, even without a change, after searching too many changes of other keys. */
function withEmptyFirstPages() {
  intercept(async (request, send) => {
    const response = await send({
      ...request,
      query: request.query.filter((part) => part !== 'cursor=next'),
    })
    if (request.path !== '/v1/history' || request.query.some((part) => part.startsWith('cursor='))) return response
    const page = { ...JSON.parse(response.body.toString()), changes: [], more: true, cursor: 'next' }
    return { ...response, body: Buffer.from(JSON.stringify(page)) }
  })
}

test('history continues after an empty page', async () => {
  withEmptyFirstPages()
  expect(await keysOf(client.history(PREFIX, { limit: 1 }))).toHaveLength(1)
})

test('refresh does not take an empty page for the absence of changes', async () => {
  await using cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  const reader = cluster.client()
  const settings = await reader.settings('app/', { n: 0 })
  await cluster.settled()
  cluster.silence(reader)
  await cluster.client().put('app/n', '1')
  withEmptyFirstPages()
  const refreshed = settings.refresh().then(() => settings.values.n)
  await cluster.advance('5s')
  expect(await refreshed).toBe(1)
})
