// Tests token rotation at run time: the file is replaced, then the old token is revoked.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { withToken } from '../../src/client/connection/token.ts'
import {
  Cancellation,
  type Transport,
  type TransportRequest,
  type TransportResponse,
} from '../../src/client/connection/transport.ts'
import { ModelCluster } from './model-cluster.ts'

let folder: string
let tokenFile: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorate-token-'))
  tokenFile = join(folder, 'token')
  writeFileSync(tokenFile, 'first\n')
})
afterEach(() => rmSync(folder, { recursive: true }))

const request = (): TransportRequest => ({
  endpoint: 'http://127.0.0.1:1',
  method: 'GET',
  path: '/v1/kv/a',
  headers: {},
  body: undefined,
  cancellation: new Cancellation(),
})

/** A store that accepts one token. Requests wait until the test releases them. */
class Door implements Transport {
  valid = 'first'
  closed = 0
  readonly #waiting: (() => void)[] = []

  async #enter({ headers }: TransportRequest): Promise<TransportResponse> {
    await new Promise<void>((resolve) => void this.#waiting.push(resolve))
    const status = headers['authorization'] === `Bearer ${this.valid}` ? 200 : 401
    return { status, headers: {}, body: Buffer.from('') }
  }

  send(given: TransportRequest): Promise<TransportResponse> {
    return this.#enter(given)
  }

  async stream(given: TransportRequest) {
    const { status, headers } = await this.#enter(given)
    return { status, headers, body: (async function* () {})(), close: () => void this.closed++ }
  }

  async answer(): Promise<void> {
    await expect.poll(() => this.#waiting.length).toBeGreaterThan(0)
    for (const resolve of this.#waiting.splice(0)) resolve()
  }

  async close(): Promise<void> {}
}

describe('token rotation', () => {
  test('does not fail a pending request after another has loaded the new token', async () => {
    const door = new Door()
    const transport = withToken(door, { endpoints: [], tokenFile })
    const waiting = [transport.send(request()), transport.send(request())]
    writeFileSync(tokenFile, 'second\n')
    door.valid = 'second'
    await door.answer()
    await door.answer()
    expect((await Promise.all(waiting)).map(({ status }) => status)).toEqual([200, 200])
  })

  test('does not fail a stream that starts during it', async () => {
    const door = new Door()
    const transport = withToken(door, { endpoints: [], tokenFile })
    const waiting = transport.stream!(request())
    writeFileSync(tokenFile, 'second\n')
    door.valid = 'second'
    await door.answer()
    await door.answer()
    expect((await waiting).status).toBe(200)
    expect(door.closed).toBe(1)
  })

  test('does not retry when there is no newer token', async () => {
    const door = new Door()
    const transport = withToken(door, { endpoints: [], tokenFile })
    door.valid = 'second'
    const refused = transport.send(request())
    await door.answer()
    expect((await refused).status).toBe(401)
  })

  test('does not end a watch', async () => {
    await using cluster = await ModelCluster.start()
    await using client = cluster.client({ tokenFile })
    const watcher = client.watch({ prefix: 'a/' })
    await expect.poll(() => cluster.node.watches.length).toBe(1)
    await client.put('a/1', 'x')
    expect((await watcher.next()).value).toMatchObject({ key: 'a/1' })
    cluster.node.watches[0]!.sink.onFailure(new QuorateError('UNAUTHENTICATED', 'revoked'))
    await client.put('a/2', 'x')
    expect((await watcher.next()).value).toMatchObject({ key: 'a/2' })
  })
})
