// Tests the public methods over real sockets: requests, results and argument validation.
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { Client, ClientError } from '../../src/client/index.ts'
import { BATCH_TYPE, foundEverywhere, readsOf } from '../support/batch-responses.ts'
import { json, ok, ScriptedCluster, type Step } from '../support/scripted-node.ts'

let cluster: ScriptedCluster
let client: Client

beforeAll(async () => {
  cluster = await ScriptedCluster.start(['n1'])
  client = new Client({ sessions: false, followAdvertised: false, endpoints: cluster.endpoints[0]! })
})
afterAll(async () => {
  await client.close()
  await cluster[Symbol.asyncDispose]()
})
beforeEach(() => cluster.script(ok()))

const sent = (): string => {
  const { method, url } = cluster.requests.at(-1)!
  return `${method} ${url.replace(/timeout=\d+ms/, 'timeout')}`
}

/** Responds to reads with this value. */
const answer =
  (value: Buffer): Step =>
  ({ body }, response) => {
    response.writeHead(200, BATCH_TYPE).end(foundEverywhere(body, value, ''))
  }

describe('get', () => {
  test('returns the value, its text and its revisions', async () => {
    const entry = (await client.get('k'))!
    expect(Buffer.from('hello').equals(entry.value)).toBe(true)
    expect(entry.text()).toBe('hello')
    expect(entry).toMatchObject({
      key: 'k',
      contentType: 'text/plain',
      revision: 17,
      createRevision: 7,
      version: 3,
      storeRevision: 42,
      stalenessMs: undefined,
    })
    expect(sent()).toBe('POST /v1/batch?timeout')
  })

  test('returns undefined only for a missing key', async () => {
    const missing = { code: 'KEY_NOT_FOUND', outcome: 'not-applied', retryable: false }
    cluster.script((_request, response) => {
      response.writeHead(404, { 'content-type': 'application/problem+json' }).end(JSON.stringify(missing))
    })
    expect(await client.get('k', { revision: 3 })).toBeUndefined()
    expect(sent()).toBe('GET /v1/kv/k?revision=3&timeout')
    cluster.script((_request, response) => {
      response
        .writeHead(404, { 'content-type': 'application/problem+json' })
        .end(JSON.stringify({ ...missing, code: 'NOT_FOUND' }))
    })
    await expect(client.get('k', { revision: 3 })).rejects.toMatchObject({ code: 'NOT_FOUND' })
    await expect(client.get('k')).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })

  test('forwards its options', async () => {
    await client.get('k', { consistency: 'stale', maxStaleMs: 1_500, minRevision: 9 })
    const asked = { op: 'read', key: 'k', consistency: 'stale', maxStaleMs: 1_500, minRevision: 9 }
    expect(readsOf(cluster.requests.at(-1)!.body)).toEqual([asked])
    await client.get('k', { revision: 3, consistency: 'stale', maxStaleMs: 1_500, minRevision: 9 }).catch(() => {})
    expect(sent()).toBe('GET /v1/kv/k?consistency=stale&maxStale=1500ms&minRevision=9&revision=3&timeout')
  })

  test('text and json throw on invalid data', async () => {
    cluster.script(answer(Buffer.from([0xff, 0xfe])))
    const binary = (await client.get('k'))!
    expect(() => binary.text()).toThrow(TypeError)
    expect(binary.contentType).toBe('application/octet-stream')
    cluster.script(answer(Buffer.from('{"a":[1]}')))
    expect((await client.get('k'))!.json()).toEqual({ a: [1] })
    cluster.script(answer(Buffer.from('{')))
    const broken = (await client.get('k'))!
    expect(() => broken.json()).toThrow(SyntaxError)
  })
})

describe('put', () => {
  test('sends text as UTF-8 and bytes unchanged, and reports whether it created the key', async () => {
    expect(await client.put('k', 'größe')).toEqual({ revision: 42, created: true, previous: undefined })
    expect(cluster.requests.at(-1)!.body).toEqual(Buffer.from('größe'))
    const all = Uint8Array.from({ length: 256 }, (_, byte) => byte)
    await client.put('k', all)
    expect(cluster.requests.at(-1)!.body).toEqual(Buffer.from(all))
    await client.put('k', '')
    expect(cluster.requests.at(-1)!.headers['content-length']).toBe('0')
    await client.put('k', new Uint8Array(1_048_576))
    expect(cluster.requests.at(-1)!.body).toHaveLength(1_048_576)
  })

  test('translates preconditions to their HTTP form', async () => {
    await client.put('k', 'v', { ifRevision: 17 })
    expect(sent()).toBe('PUT /v1/kv/k?cas=17&timeout')
    await client.put('k', 'v', { ifAbsent: true })
    expect(cluster.requests.at(-1)!.headers['if-none-match']).toBe('*')
    await client.put('k', 'v', { ifExists: true, contentType: 'text/plain' })
    expect(cluster.requests.at(-1)!.headers).toMatchObject({ 'if-match': '*', 'content-type': 'text/plain' })
    await client.put('k', 'v', { ifAbsent: false })
    expect(sent()).toBe('PUT /v1/kv/k?timeout')
    expect(cluster.requests.at(-1)!.headers).not.toHaveProperty('content-type')
  })

  test('a failed precondition reports the current revision', async () => {
    const body = { code: 'PRECONDITION_FAILED', outcome: 'not-applied', retryable: false, currentRevision: 5 }
    cluster.script((_request, response) => {
      response.writeHead(412, { 'content-type': 'application/problem+json' }).end(JSON.stringify(body))
    })
    await expect(client.put('k', 'v', { ifRevision: 4 })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
      status: 412,
      outcome: 'not-applied',
      details: { currentRevision: 5 },
    })
  })

  test('returns the replaced entry with prev', async () => {
    const { previous } = await client.put('k', 'v', { prev: true })
    expect(previous).toMatchObject({ key: 'k', revision: 17, createRevision: 7, version: 3 })
    expect(previous!.text()).toBe('before')
  })

  test('putJson writes JSON with its media type', async () => {
    await client.putJson('k', { a: [1, null] }, { ifRevision: 3 })
    const { body, headers } = cluster.requests.at(-1)!
    expect(body.toString()).toBe('{"a":[1,null]}')
    expect(headers['content-type']).toBe('application/json')
    await expect(client.putJson('k', undefined)).rejects.toMatchObject({ code: 'BAD_REQUEST' })
  })
})

describe('delete', () => {
  test('reports whether the key existed', async () => {
    expect(await client.delete('k')).toEqual({ deleted: true, revision: 42, previous: undefined })
    expect((await client.delete('k', { prev: true, ifRevision: 17 })).previous?.text()).toBe('before')
    expect(sent()).toBe('DELETE /v1/kv/k?cas=17&prev&timeout')
  })
})

describe('administration', () => {
  test('status, cluster, version and transferLeadership', async () => {
    expect(await client.status()).toMatchObject({ name: 'n1', role: 'leader', leader: { name: 'n1' } })
    expect((await client.status(`${cluster.endpoints[0]}/`)).term).toBe(3)
    expect((await client.cluster()).members.map(({ name }) => name)).toEqual(['n1', 'n2'])
    expect(await client.version()).toEqual({ version: '0.1.0', node: 'v20.0.0', api: 1 })
    await client.transferLeadership('n2')
    expect(cluster.requests.at(-1)).toMatchObject({ method: 'POST', url: '/v1/leader/transfer' })
    expect(cluster.requests.at(-1)!.body.toString()).toBe('{"to":"n2"}')
    await expect(client.status('http://other:1')).rejects.toMatchObject({ code: 'BAD_PARAMETER' })
  })

  test('finishUpgrade sends the lost members', async () => {
    cluster.script(json(200, { clusterVersion: 2 }))
    expect(await client.finishUpgrade({ without: ['n3'] })).toBe(2)
    expect(cluster.requests.at(-1)).toMatchObject({ method: 'POST', url: '/v1/cluster/version' })
    expect(cluster.requests.at(-1)!.body.toString()).toBe('{"without":["n3"]}')
    await expect(client.finishUpgrade({ without: 'n3' as never })).rejects.toMatchObject({ code: 'BAD_PARAMETER' })
  })

  test('rejects a response with a field of the wrong type', async () => {
    cluster.script((_request, response) => {
      response.writeHead(200, { 'content-type': 'application/json' }).end('{"name":"n1","id":7}')
    })
    await expect(client.status(cluster.endpoints[0])).rejects.toMatchObject({
      code: 'UNEXPECTED_ANSWER',
      outcome: 'not-applied',
    })
  })
})

describe('invalid arguments', () => {
  const wrong: readonly (readonly [what: string, code: string, call: () => Promise<unknown>])[] = [
    ['an empty key', 'KEY_REQUIRED', () => client.get('')],
    ['an empty key of bytes', 'KEY_REQUIRED', () => client.get(new Uint8Array(0))],
    ['a key of 4,097 bytes', 'KEY_TOO_LONG', () => client.get('a'.repeat(4_097))],
    ['a key of 4,098 bytes in 2,049 characters', 'KEY_TOO_LONG', () => client.get('ü'.repeat(2_049))],
    ['a lone surrogate in a key', 'BAD_REQUEST', () => client.get('a\ud800')],
    ['a lone surrogate in a value', 'BAD_REQUEST', () => client.put('k', 'a\udfff')],
    ['a key that is a number', 'BAD_REQUEST', () => client.get(7 as unknown as string)],
    ['a value that is an object', 'BAD_REQUEST', () => client.put('k', {} as unknown as string)],
    ['a value of 1.5 MiB and one byte', 'VALUE_TOO_LARGE', () => client.put('k', new Uint8Array(1_572_865))],
    ['a misspelt option', 'BAD_PARAMETER', () => client.put('k', 'v', { ifRevison: 1 } as object)],
    ['two conditions', 'BAD_PARAMETER', () => client.put('k', 'v', { ifRevision: 1, ifAbsent: true })],
    ['a revision that is no whole number', 'BAD_PARAMETER', () => client.put('k', 'v', { ifRevision: 1.5 })],
    ['a revision of 16 digits', 'BAD_PARAMETER', () => client.put('k', 'v', { ifRevision: 1e15 })],
    ['a negative minRevision', 'BAD_PARAMETER', () => client.get('k', { minRevision: -1 })],
    ['a timeout of a month', 'BAD_PARAMETER', () => client.get('k', { timeoutMs: 2 ** 31 + 1 })],
    ['a timeout of nothing', 'BAD_PARAMETER', () => client.get('k', { timeoutMs: 0 })],
    ['a line feed in a media type', 'BAD_PARAMETER', () => client.put('k', 'v', { contentType: 'a\r\nb: c' })],
    ['a media type of 256 bytes', 'BAD_PARAMETER', () => client.put('k', 'v', { contentType: 'a'.repeat(256) })],
    ['a prev that is a word', 'BAD_PARAMETER', () => client.put('k', 'v', { prev: 'yes' } as object)],
    [
      'a bound on staleness of a linearizable read',
      'BAD_PARAMETER',
      () => client.get('k', { consistency: 'linearizable', maxStaleMs: 1 }),
    ],
  ]
  for (const [what, code, call] of wrong) {
    test(`${what} is rejected with ${code} before anything is sent`, async () => {
      await expect(call()).rejects.toMatchObject({ name: 'ClientError', code, outcome: 'not-applied', attempts: 0 })
      expect(cluster.requests).toHaveLength(0)
    })
  }

  test.each([
    ['', /expected a URL/],
    ['localhost', /expected a URL/],
    ['localhost:port', /expected a URL/],
    ['localhost:77000', /expected a URL/],
    ['ftp://a', /expected a URL/],
    ['http://a,', /"" is not an endpoint: expected a URL/],
    ['http://u:p@a', /a user name or password/],
    ['http://a?q', /it contains \? or #/],
    ['http://a/store?', /it contains \? or #/],
    ['http://a/store#part', /it contains \? or #/],
  ])('the endpoint %j is rejected with an explanation', (endpoints, why) => {
    expect(() => new Client({ endpoints })).toThrow(/is not an endpoint/)
    expect(() => new Client({ endpoints })).toThrow(why)
  })

  test('a client without endpoints is rejected', () => {
    expect(() => new Client({ endpoints: [] })).toThrow(ClientError)
  })
})

describe('endpoints', () => {
  test('are deduplicated and have no trailing slash', () => {
    const endpoints = ' http://a:1/ , http://b:2,http://a:1,http://gateway/store/,http://gateway/store'
    expect(new Client({ endpoints }).endpoints).toEqual(['http://a:1', 'http://b:2', 'http://gateway/store'])
  })

  test('default to http://', () => {
    const endpoints = 'localhost:7700, 10.0.0.1:7700/,[::1]:7700,gateway:80/store'
    expect(new Client({ endpoints }).endpoints).toEqual([
      'http://localhost:7700',
      'http://10.0.0.1:7700',
      'http://[::1]:7700',
      'http://gateway/store',
    ])
  })
})
