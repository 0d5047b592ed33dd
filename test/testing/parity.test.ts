// Every public member of the client has the same results and errors, including their classes, against a real node, the
// test kit, an embedded node and a worker. A member without a case in parity-cases.ts fails the last test.
import { mkdtempSync, rmSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Client, op } from '../../src/client/index.ts'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/embed/start.ts'
import { testCluster } from '../../src/testing/index.ts'
import { CASES, each, seed } from './parity-cases.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-parity-'))
/** The default owner of locks, which the kit replaces. */
const processName = `${hostname().slice(0, 64)} pid ${process.pid}`
const THREADS = ['main', 'worker']
let kit
let real
let embedded
beforeAll(async () => {
  kit = await testCluster({ nodes: 1 })
  const addresses = {
    'initial-cluster': 'n1=127.0.0.1:7701',
    listen: '127.0.0.1:0',
    'peer-listen': '127.0.0.1:0',
    advertise: 'http://127.0.0.1:7700',
  }
  const flags = { name: 'n1', 'data-dir': join(directory, 'data'), 'ballast-size': '0', ...addresses }
  real = await startNode(loadConfig({ flags, env: {} }).config, pino({ level: 'silent' }))
  const settings = { 'log-level': 'silent', advertise: addresses.advertise }
  embedded = await Promise.all(
    THREADS.map((thread) => startNode({ dataDir: join(directory, thread), thread, settings })),
  )
})
afterAll(async () => {
  await Promise.all([kit, real, ...embedded].map((one) => one.close()))
  rmSync(directory, { recursive: true })
})

/** The members of `op`, and of every class of the client that a result has contained. */
const members = new Set(Object.keys(op).map((name) => `op.${name}`))

function noteMembers(object) {
  for (let one = Object.getPrototypeOf(object); one !== null; one = Object.getPrototypeOf(one)) {
    // The client of an embedded node is a subclass.
    const { name } = one instanceof Client ? Client : one.constructor
    if (name in globalThis) return
    for (const key of Reflect.ownKeys(one)) {
      const symbol = Object.getOwnPropertyNames(Symbol).find((known) => Symbol[known] === key)
      if (typeof key === 'string' && key !== 'constructor') members.add(`${name}.${key}`)
      else if (symbol !== undefined) members.add(`${name}.Symbol.${symbol}`)
    }
  }
}

/** These fields depend on the time, on random IDs or on the machine, so only their types are compared. */
const VARIABLE = /(?:Ms|Bytes|Index|At)$|^(?:cursor|attempts|term|at|url|peer|port)$/

/** Converts a result to plain data that includes the class of each object. */
function describeValue(value, name = '') {
  if (VARIABLE.test(name)) return value?.constructor.name
  if (typeof value === 'string')
    return value.replaceAll(/\b[\da-f]{16,}\b/g, 'ID').replace(/ \(\d+ attempts? in .*\)/, '')
  if (typeof value !== 'object' || value === null) return value
  const type = value.constructor?.name
  if (value instanceof Uint8Array)
    return `${type} ${value.length} ${Buffer.from(value.subarray(0, 64)).toString('hex')}`
  if (value instanceof AbortSignal) return { type, aborted: value.aborted }
  if (Array.isArray(value) || value instanceof Set) return [...value].map((item) => describeValue(item))
  noteMembers(value)
  const fields = [...Object.entries(value), ...(value instanceof Error ? [['message', value.message]] : [])]
  return {
    type,
    fields: Object.fromEntries(fields.map(([key, one]) => [key, describeValue(one, key)])),
  }
}

/** Overwrites every value in a result, which must not reach the node's memory. */
function overwriteValues(result) {
  if (typeof result !== 'object' || result === null || result instanceof Uint8Array) return
  if (result.value instanceof Uint8Array && result.revision !== 0) {
    expect(result.value.constructor).toBe(Buffer)
    result.value.fill(0x21)
  }
  for (const part of Object.values(result)) overwriteValues(part)
}

async function observe(connect, mode, name, call) {
  const options = { timeoutMs: 60_000, followAdvertised: false, sessions: mode !== 'without a session' }
  await using client = connect(options)
  await using observer = connect(options)
  const prefix = `${mode}/${name}/`
  const revision = await seed(client, prefix)
  // Calls that start in one turn of the event loop share a request. The deletion changes no revision.
  const others = () => (mode === 'in a batch' ? [client.get('other'), client.delete('other')] : [])
  const [, [outcome]] = await Promise.all([
    Promise.allSettled(others()),
    each(() => call(client, prefix, revision)),
    Promise.allSettled(others()),
  ])
  const result = describeValue(outcome)
  overwriteValues(outcome)
  noteMembers(client)
  for (const part of [client.auth, client.stores, client.txn()]) noteMembers(part)
  const stored = describeValue((await observer.page({ prefix })).entries)
  // A lease that expired during a later case would change its revisions. Closing may already have revoked it.
  await client.close()
  await Promise.allSettled((await observer.leases()).map(({ id }) => observer.revokeLease(id)))
  return { result, stored }
}

const ALL = Object.entries(CASES).flatMap(([owner, cases]) =>
  Object.entries(cases).map(([member, call]) => [`${owner}.${member}`, call]),
)

describe.each(['alone', 'in a batch', 'without a session'])('%s', (mode) => {
  it.each(ALL)('%s', async (name, call) => {
    const [inKit, inNode, ...inEmbedded] = await Promise.all(
      [
        (options) => new Client({ ...options, endpoints: kit.endpoints }, { processName }),
        (options) => new Client({ ...options, endpoints: `http://127.0.0.1:${real.httpAddress.port}` }),
        // The other modes would repeat what the kit and the real node show about the same two transports.
        ...(mode === 'alone' ? embedded : []).map((node) => (options) => node.client(options)),
      ].map((connect) => observe(connect, mode, name, call)),
    )
    for (const [at, one] of inEmbedded.entries()) expect(one, `in the ${THREADS[at]} thread`).toEqual(inNode)
    // The exporter starts timers that cannot be stopped, so the kit rejects this call.
    if (name === 'Client.metrics') expect(inKit.result).toMatchObject({ fields: { code: 'NOT_FOUND' } })
    else expect(inKit).toEqual(inNode)
  })
})

it('the real node counts the reads and writes in batches', async () => {
  await using client = new Client({ endpoints: `http://127.0.0.1:${real.httpAddress.port}`, timeoutMs: 60_000 })
  const counts = async () =>
    [...(await client.metrics()).matchAll(/^quorate_batch_items_total\S+ (\d+)$/gm)].map(([, count]) => Number(count))
  await client.put('other', 'opens the session')
  const [reads, writes] = await counts()
  await Promise.all([client.get('a'), client.get('b'), client.get('c'), client.put('a', ''), client.delete('b')])
  expect(await counts()).toEqual([reads + 3, writes + 2])
})

it('every public member has a case', () => {
  expect(members).toEqual(new Set(ALL.map(([name]) => name)))
})
