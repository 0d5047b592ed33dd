// The test kit must not hide faults: every public member of the client has the same results and errors in the kit as
// against a real node, including their classes. A member without a case in parity-cases.ts fails the last test.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Client, op } from '../../src/client/index.ts'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import { testCluster } from '../../src/testing/index.ts'
import { CASES, each, seed } from './parity-cases.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-parity-'))
let kit
let real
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
})
afterAll(async () => {
  await Promise.all([kit.close(), real.close()])
  rmSync(directory, { recursive: true })
})

/** The members of `op`, and of every class of the client that a result has contained. */
const members = new Set(Object.keys(op).map((name) => `op.${name}`))

function noteMembers(object) {
  for (let one = Object.getPrototypeOf(object); one !== null; one = Object.getPrototypeOf(one)) {
    const { name } = one.constructor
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
  if (value instanceof Uint8Array) return `${type} ${value.length} ${Buffer.from(value).toString('hex', 0, 64)}`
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

async function observe(endpoints, mode, name, call) {
  const options = { endpoints, timeoutMs: 60_000, followAdvertised: false, sessions: mode !== 'without a session' }
  await using client = new Client(options, { processName: 'test' })
  await using observer = new Client(options)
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
    const [inKit, inNode] = await Promise.all(
      [kit.endpoints, `http://127.0.0.1:${real.httpAddress.port}`].map((urls) => observe(urls, mode, name, call)),
    )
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
