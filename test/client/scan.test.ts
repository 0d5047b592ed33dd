// Tests that a scan yields each entry of one revision once and in order, even when connections break.
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { Client, Scan } from '../../src/client/index.ts'
import { ModelCluster } from './model-cluster.ts'

const KEYS = 200

let cluster: ModelCluster
let client: Client
beforeEach(async () => {
  cluster = await ModelCluster.start()
  client = cluster.client()
  await Promise.all(Array.from({ length: KEYS }, (_, at) => client.put(keyOf(at), `value ${at}`)))
})
afterEach(async () => {
  await client.close()
  await cluster[Symbol.asyncDispose]()
})

const keyOf = (at: number): string => `key/${String(at).padStart(4, '0')}`
const ALL = Array.from({ length: KEYS }, (_, at) => keyOf(at))

async function keysOf(scan: Scan): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of scan) keys.push(String(key))
  return keys
}

async function readAnd(scan: Scan, then: () => unknown): Promise<void> {
  for await (const _ of scan) await then()
}

/** The connections that the scan has opened. */
const streams = (): string[] => cluster.requests.map(({ path }) => path).filter((path) => path.startsWith('/v1/kv?'))

describe('a scan', () => {
  test('yields the range at one revision, and reports that revision', async () => {
    const { revision } = await client.put('zzz', 'behind the range')
    const scan = client.scan({ prefix: 'key/' })
    expect(scan.revision).toBeUndefined()
    expect(await keysOf(scan)).toEqual(ALL)
    expect(scan.revision).toBe(revision)
    await client.delete(keyOf(7))
    expect(await keysOf(client.scan({ from: keyOf(5), to: keyOf(9), revision }))).toEqual(ALL.slice(5, 9))
  })

  test('of an empty range has a revision', async () => {
    const scan = client.scan({ prefix: 'nothing' })
    expect(await keysOf(scan)).toEqual([])
    expect(scan.revision).toBe(client.lastRevision)
  })

  test('resumes at the same revision after a disconnect', async () => {
    let connections = 0
    cluster.streamBytes = () => (connections++ < 5 ? 3_000 : Infinity)
    const scan = client.scan({ prefix: 'key/' })
    const keys: string[] = []
    for await (const { key } of scan) {
      // Neither change is part of the scanned revision.
      if (keys.length === 0) await client.delete(keyOf(KEYS - 1))
      if (keys.length === 1) await client.put('key/new', 'later')
      keys.push(String(key))
    }
    expect(keys).toEqual(ALL)
    expect(connections).toBe(6)
    expect(streams().slice(1)).toEqual(
      Array.from({ length: 5 }, () =>
        expect.stringMatching(`^/v1/kv\\?from=key/0.*&revision=${scan.revision}&to=key0$`),
      ),
    )
  })

  test('fails when no node responds within the timeout', async () => {
    cluster.streamBytes = () => 3_000
    const scan = client.scan({ prefix: 'key/', timeoutMs: 200 })
    const keys: string[] = []
    const read = async (): Promise<void> => {
      for await (const { key } of scan) {
        keys.push(String(key))
        cluster.fate = () => 'lost request'
      }
    }
    await expect(read()).rejects.toMatchObject({ code: 'CONNECTION_LOST', outcome: 'not-applied', retryable: true })
    expect(keys).toEqual(ALL.slice(0, keys.length))
    expect(keys.length).toBeLessThan(KEYS)
  })

  test('fails when the connection keeps breaking at the same entry', async () => {
    cluster.node.failAtPage = 1
    await expect(keysOf(client.scan({ timeoutMs: 200 }))).rejects.toMatchObject({ code: 'CONNECTION_LOST' })
  })

  test('stops when it is aborted or the client is closed', async () => {
    const controller = new AbortController()
    cluster.streamBytes = () => 3_000
    await expect(readAnd(client.scan({ signal: controller.signal }), () => controller.abort())).rejects.toMatchObject({
      code: 'ABORTED',
    })
    await expect(readAnd(client.scan(), () => client.close())).rejects.toMatchObject({ code: 'CLOSED' })
  })
})
