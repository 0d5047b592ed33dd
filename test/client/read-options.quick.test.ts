// Every option of a read reaches the node, on each path. Gets travel in binary batches, and other reads in a URL, so an
// option that only one of them encodes would compile and be ignored. The cases follow from the allowed options.
import pino from 'pino'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { ALLOWED, checkOptions } from '../../src/client/options/option-checks.ts'
import { buildApp } from '../../src/server/http/app.ts'
import { startPausedNode } from '../support/observed-node.ts'

const AT = new Date('2040-01-01')
/** For each option, a value and what the node's calls must then contain, as JSON. */
const OPTIONS = {
  consistency: ['stale', '"consistency":"stale"'],
  maxStaleMs: [61_234, '"maxStaleMs":61234'],
  minRevision: [3, '"minRevision":3'],
  // The node gets only a share of the time, which is far above the default.
  timeoutMs: [60_000, /"timeoutMs":\d{5}/],
  revision: [4, /"revision":4|"readAtRevision","k",4/],
  at: [AT, `"revisionAt",${AT.getTime()}`],
  prefix: ['p/', '"from":"p/"'],
  from: ['f', '"from":"f"'],
  to: ['t', '"to":"t"'],
  limit: [7, '"limit":7'],
  pageSize: [9, '"limit":9'],
  reverse: [true, /everse":true/],
  keysOnly: [true, '"keysOnly":true'],
  separator: [':', '"separator":{"text":":"'],
  cursor: [async () => (await client.page({ limit: 1 })).cursor, '"from":"l"'],
}
const ONLY_IN_CLIENT = ['signal', 'schema', 'scan.timeoutMs']

/** For each path, its row in `ALLOWED`, the options that select it, and a call. */
const PATHS: [string, object, (options) => unknown][] = [
  ...[{}, { revision: 2 }, { at: new Date('2041-01-01') }].flatMap((base) => [
    ['get', base, (options) => client.get('k', options)],
    ['getJson', base, (options) => client.getJson('k', options)],
  ]),
  ['getMany', {}, (options) => client.getMany(['k', 'l'], options)],
  // The node confirms a revision with the first key, and would read further ones as stale.
  ['getMany', { revision: 2 }, (options) => client.getMany(['k'], options)],
  ['page', {}, (options) => client.page(options)],
  ['list', {}, (options) => readAll(client.list(options))],
  ['listPrefix', {}, (options) => readAll(client.list('k', options))],
  ['count', {}, (options) => client.count(options)],
  ['countPrefix', {}, (options) => client.count('k', options)],
  ['scan', {}, (options) => readAll(client.scan(options))],
  ['read', {}, (options) => client.counter('k').value(options)],
]

let node, app, client
const calls = []

beforeAll(async () => {
  node = await startPausedNode()
  for (const method of ['read', 'readAtRevision', 'revisionAt', 'list', 'stream']) {
    const original = node[method].bind(node)
    node[method] = (...args) => {
      calls.push(
        JSON.stringify([method, ...args], (name, value) => (/requester|memory/.test(name) ? undefined : value)),
      )
      original(...args)
    }
  }
  const log = pino({ level: 'silent' })
  app = buildApp({ node, nodeFor: () => node, log, versions: {}, isLoopback: true, allowedHosts: [] })
  client = new Client({ endpoints: await app.server.listen({ port: 0, host: '127.0.0.1' }), sessions: false })
  for (const key of 'kkkl') await client.put(key, '1')
})
afterAll(async () => {
  await client.close()
  await app.server.close()
  await node.close()
})

async function readAll(entries) {
  for await (const _ of entries);
}

async function callsOf(read, options) {
  calls.length = 0
  await read(options)
  return calls.join('\n')
}

describe.each(PATHS)('%s with %j', (method, base, read) => {
  const skipped = new Set([...ONLY_IN_CLIENT, ...(Object.keys(base).length > 0 ? ['revision', 'at'] : [])])
  const names = [...ALLOWED[method]].filter((name) => !skipped.has(name) && !skipped.has(`${method}.${name}`))

  test.each(names)('passes %s to the node', async (name) => {
    expect(OPTIONS, 'add the option to OPTIONS or ONLY_IN_CLIENT').toHaveProperty(name)
    const [given, expected] = OPTIONS[name]
    const value = typeof given === 'function' ? await given() : given
    expect(await callsOf(read, base)).not.toMatch(expected)
    const remedy = `${name} is lost in the URL or the batch; see docs/internals/extending.md#adding-a-read-option`
    expect(await callsOf(read, { ...base, [name]: value }), remedy).toMatch(expected)
  })
})

/** `at` is checked when it is converted to text. */
const CHECKED = [...new Set(PATHS.flatMap(([method]) => [...ALLOWED[method]]))].filter((name) => name !== 'at')

test.each(CHECKED)('the value of %s is checked', (name) => {
  expect(() => checkOptions({ [name]: Symbol() }, new Set([name])), 'add it to expectationOf').toThrow(name)
})

test('every method with the options of a read has a path', () => {
  const methods = Object.keys(ALLOWED).filter((method) => ALLOWED[method].has('consistency'))
  expect(PATHS.map(([method]) => method)).toEqual(expect.arrayContaining(methods))
})
