// Tests the output and exit codes of the data commands against the real HTTP server and an in-memory node.
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import pino from 'pino'
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { QuorateError, type ErrorCode } from '../../src/api/errors.ts'
import { buildApp, type HttpApp } from '../../src/server/http/app.ts'
import { MODIFIED_AT, startPausedNode, type ObservedNode } from '../support/observed-node.ts'
import { refusedEndpoint } from '../support/scripted-node.ts'
import { run, type Run, type RunOptions } from './data-harness.ts'

let node: ObservedNode
let app: HttpApp
let endpoint: string

beforeAll(async () => {
  node = await startPausedNode()
  const versions = { release: '0.1.0', node: 'v20.0.0' }
  app = buildApp({
    node,
    nodeFor: () => node,
    log: pino({ level: 'silent' }),
    versions,
    isLoopback: true,
    allowedHosts: [],
  })
  await app.server.listen({ port: 0, host: '127.0.0.1' })
  endpoint = `http://127.0.0.1:${(app.server.server.address() as AddressInfo).port}`
})
afterAll(async () => {
  await app.server.close()
  await node.close()
})
beforeEach(() => {
  node.failure = undefined
  vi.restoreAllMocks()
})

const quorate = (args: readonly string[], options: RunOptions = {}): Promise<Run> =>
  run([...args, ...(args.includes('--endpoints') ? [] : ['--endpoints', endpoint])], options)

const json = (text: string | Buffer): unknown => JSON.parse(text.toString())

describe('put and get', () => {
  test('round-trip a value byte for byte, adding a newline only on a terminal', async () => {
    expect(await quorate(['put', 'greeting', 'hello'])).toMatchObject({ stderr: '', exitCode: 0 })
    expect((await quorate(['get', 'greeting'])).stdout.toString()).toBe('hello')
    expect((await quorate(['get', 'greeting'], { isTTY: true })).stdout.toString()).toBe('hello\n')
    const again = await quorate(['put', 'greeting', 'again'])
    expect(again.stdout.toString()).toBe(`replaced at revision ${node.revision}\n`)
  })

  test('read arbitrary bytes from standard input for the value -', async () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte)
    expect(await quorate(['put', 'piped', '-'], { stdin: bytes })).toMatchObject({ exitCode: 0 })
    expect((await quorate(['get', 'piped'])).stdout).toEqual(Buffer.from(bytes))
    await quorate(['put', 'empty', '-'], { stdin: Readable.from([]) })
    expect((await quorate(['get', 'empty'])).stdout).toHaveLength(0)
    await quorate(['put', 'minus', 'LQ', '--value64'])
    expect((await quorate(['get', 'minus'])).stdout.toString()).toBe('-')
  })

  test('reject endless standard input as soon as it exceeds the limit', async () => {
    let read = 0
    const endless = Readable.from(
      (function* () {
        for (;;) {
          read += 65_536
          yield Buffer.alloc(65_536)
        }
      })(),
    )
    const { stderr, exitCode } = await quorate(['put', 'k', '-'], { stdin: endless })
    expect(stderr).toMatch(/too large; the limit is 1572864 bytes/)
    expect(exitCode).toBe(2)
    expect(read).toBeLessThan(3 * 1_048_576)
    const largest = Buffer.alloc(1_572_864, 'x')
    expect(await quorate(['put', 'k', '-'], { stdin: largest })).toMatchObject({ exitCode: 0, stderr: '' })
    expect((await quorate(['get', 'k'])).stdout).toHaveLength(largest.length)
  })

  test('accept binary keys and values in base64url', async () => {
    await quorate(['put', '_w', '_v8', '--key64', '--value64'])
    expect(Buffer.from((await node.entry('\xff'))!.value)).toEqual(Buffer.from([0xfe, 0xff]))
    expect(json((await quorate(['get', '_w', '--key64', '--json'])).stdout)).toMatchObject({
      key64: '_w',
      value64: '_v8',
    })
    expect(await quorate(['get', '_w==', '--key64'])).toMatchObject({
      exitCode: 2,
      stderr: expect.stringMatching(/KEY is not valid base64url/),
    })
  })

  test('--json prints the entry in the format of the HTTP API', async () => {
    const { stdout } = await quorate(['put', 'json', '{}', '--content-type', 'application/json', '--json', '--prev'])
    const { revision } = json(stdout) as { revision: number }
    expect(json(stdout)).toEqual({ revision, created: true, prev: null })
    expect(json((await quorate(['get', 'json', '--json'])).stdout)).toEqual({
      key: 'json',
      value: '{}',
      contentType: 'application/json',
      createRevision: revision,
      modRevision: revision,
      version: 1,
      modifiedAt: MODIFIED_AT,
      modifiedBy: expect.stringContaining('@'),
      storeRevision: revision,
    })
  })

  test('--meta and --prev keep messages on stderr and data on stdout', async () => {
    await quorate(['put', 'meta', 'old'])
    const meta = await quorate(['get', 'meta', '--meta'])
    expect(meta.stdout.toString()).toBe('old')
    expect(meta.stderr).toMatch(
      /^revision: \d+\ncreated at revision: \d+\nversion: 1\ncontent type: .*\nsize: 3 bytes\n/,
    )
    const put = await quorate(['put', 'meta', 'new', '--prev'])
    expect(put.stdout.toString()).toBe('old')
    expect(put.stderr).toMatch(/^replaced at revision \d+\n$/)
  })

  test('get forwards its options', async () => {
    await quorate(['get', 'greeting', '--max-stale', '2s', '--min-revision', '1', '--timeout', '3s'])
    const { options } = node.reads.at(-1)!
    expect(options).toMatchObject({ consistency: 'stale', maxStaleMs: 2_000, minRevision: 1 })
    expect(options.timeoutMs).toBeLessThan(3_000)
  })
})

describe('del', () => {
  test('reports whether the key existed, and succeeds either way', async () => {
    await quorate(['put', 'gone', 'v'])
    expect((await quorate(['del', 'gone', '--prev'])).stdout.toString()).toBe('v')
    const again = await quorate(['del', 'gone'])
    expect(again).toMatchObject({ exitCode: 0 })
    expect(again.stdout.toString()).toBe('no such key; nothing was deleted\n')
    expect(json((await quorate(['del', 'gone', '--json', '--prev'])).stdout)).toMatchObject({ deleted: 0, prev: null })
    expect(await quorate(['del', 'gone', '--if-exists'])).toMatchObject({ exitCode: 4 })
  })
})

describe('exit codes', () => {
  test('3: the key does not exist', async () => {
    const { stdout, stderr, exitCode } = await quorate(['get', 'nothing'])
    expect({ exitCode, stderr, length: stdout.length }).toEqual({
      exitCode: 3,
      stderr: 'error: there is no key "nothing"\n',
      length: 0,
    })
    expect(json((await quorate(['get', 'nothing', '--json'])).stderr)).toMatchObject({
      error: { code: 'KEY_NOT_FOUND' },
    })
  })

  test('4: a precondition fails, and the hint shows the current state', async () => {
    await quorate(['put', 'held', 'v'])
    const { revision } = node
    expect(await quorate(['put', 'held', 'w', '--if-absent'])).toMatchObject({
      exitCode: 4,
      stderr: expect.stringContaining(`hint: the key is at revision ${revision}\n`),
    })
    const { stderr } = await quorate(['put', 'held', 'w', '--if-revision', '1', '--json'])
    expect(json(stderr)).toMatchObject({
      error: { code: 'PRECONDITION_FAILED', outcome: 'not-applied', retryable: false, currentRevision: revision },
    })
  })

  const responses: readonly (readonly [ErrorCode, number])[] = [
    ['NO_SPACE', 1],
    ['FORBIDDEN', 1],
    ['CONFLICT', 1],
    ['NO_LEADER', 5],
    ['OVERLOADED', 5],
    ['LEADERSHIP_LOST', 6],
    ['TIMEOUT', 6],
    ['INTERNAL', 6],
  ]
  for (const [code, expected] of responses) {
    test(`${expected}: a put that fails with ${code}`, async () => {
      // The suggested retry delay exceeds the timeout, so the client gives up after the first response.
      node.failure = new QuorateError(code, `about ${code}`, { details: { retryAfterMs: 30_000 } })
      const { stderr, exitCode } = await quorate(['put', 'k', 'v', '--timeout', '5s'])
      expect(exitCode).toBe(expected)
      expect(stderr).toMatch(/^error: put failed: .*\n(hint: .*\n)?$/)
    })
  }

  test('5: no node is reachable', async () => {
    const { stderr, exitCode } = await quorate([
      'get',
      'k',
      '--endpoints',
      await refusedEndpoint(),
      '--timeout',
      '500ms',
    ])
    expect(exitCode).toBe(5)
    expect(stderr).toMatch(
      /^error: get failed: .* cannot be reached: .*ECONNREFUSED.*\nhint: is a node running there\?/,
    )
  })

  const wrong: readonly (readonly [string, readonly string[], RegExp])[] = [
    ['a put without a value', ['put', 'k'], /missing required argument 'VALUE'/],
    ['an empty key', ['get', ''], /the key must not be empty/],
    ['a revision in hexadecimal', ['put', 'k', 'v', '--if-revision', '0x10'], /whole number in decimal digits/],
    ['two conditions', ['put', 'k', 'v', '--if-revision', '1', '--if-absent'], /cannot be used with/],
    ['two other conditions', ['put', 'k', 'v', '--if-exists', '--if-absent'], /cannot be used with/],
    ['an invalid duration', ['get', 'k', '--timeout', 'soon'], /a time with its unit/],
    ['a duration without a unit', ['get', 'k', '--max-stale', '5'], /a time with its unit/],
    ['a timeout of two minutes', ['get', 'k', '--timeout', '2m'], /from 1ms to 60s/],
    ['an unknown consistency', ['get', 'k', '--consistency', 'eventual'], /Allowed choices are/],
    ['an endpoint without a port', ['get', 'k', '--endpoints', 'localhost'], /is not an endpoint/],
    [
      'a linearizable read that may be stale',
      ['get', 'k', '--consistency', 'linearizable', '--max-stale', '1s'],
      /maxStaleMs/,
    ],
    ['an unknown option', ['get', 'k', '--frobnicate'], /unknown option/],
  ]
  for (const [what, args, message] of wrong) {
    test(`2: ${what}`, async () => {
      const { stderr, exitCode } = await quorate(args)
      expect(stderr).toMatch(message)
      expect(exitCode).toBe(2)
    })
  }
})

describe('status and cluster', () => {
  test('status lists every endpoint, including unreachable ones', async () => {
    const refused = await refusedEndpoint()
    const { stdout, stderr, exitCode } = await quorate(['status', '--endpoints', `${endpoint},${refused}`])
    const [head, first, second] = stdout.toString().split('\n')
    expect(head).toMatch(/^ENDPOINT +NODE +ROLE +TERM +LEADER +REVISION/)
    expect(first).toMatch(new RegExp(`^${endpoint} +n1 +leader +${node.status().term} +n1 +${node.revision} `))
    expect(second).toMatch(new RegExp(`^${refused} +- +no response`))
    expect(stderr).toContain('ECONNREFUSED')
    expect(exitCode).toBe(0)
    expect(json((await quorate(['status', '--json'])).stdout)).toEqual([{ endpoint, ...node.status() }])
    expect(await quorate(['status', '--endpoints', refused])).toMatchObject({ exitCode: 5 })
  })

  test('status --check exits with 0 only if the first endpoint is ready', async () => {
    expect(await quorate(['status', '--check'])).toMatchObject({
      exitCode: 0,
      stdout: Buffer.from('ready\n'),
      stderr: '',
    })
    vi.spyOn(node, 'readiness').mockReturnValue({ ok: false, checks: { leader: 'there is no leader' } })
    const { stderr, exitCode } = await quorate(['status', '--check'])
    expect(exitCode).toBe(5)
    expect(stderr).toMatch(/^error: http:\/\/127.0.0.1:\d+ is not ready: .+\n$/)
    expect(json((await quorate(['status', '--check', '--json'])).stdout)).toMatchObject({ ok: false })
    const refused = await refusedEndpoint()
    expect(await quorate(['status', '--check', '--endpoints', `${refused},${endpoint}`])).toMatchObject({ exitCode: 5 })
  })

  test('cluster shows the members, and transfer-leader transfers leadership', async () => {
    const { stdout } = await quorate(['cluster'])
    expect(stdout.toString()).toMatch(
      new RegExp(`^cluster [0-9a-f]+, term ${node.status().term}\nNAME +ID +KIND +ROLE`),
    )
    expect(json((await quorate(['cluster', '--json'])).stdout)).toEqual(await node.cluster())
    const transfer = vi.spyOn(node, 'transferLeadership')
    expect((await quorate(['transfer-leader', 'n1'])).stdout.toString()).toBe('leadership was transferred to n1\n')
    expect(transfer.mock.calls).toEqual([['n1']])
  })
})

const nothing = (): void => {}

/** A stdout on which every write fails. */
const failing = (code: string): RunOptions => ({
  stdout: {
    write: (_chunk, done) => {
      done(Object.assign(new Error(code), { code }))
      return true
    },
    on: () => undefined,
    off: () => undefined,
  },
})

describe('interruptions', () => {
  test('Ctrl-C during a write reports an unknown outcome', async () => {
    const write = node.write.bind(node)
    let interrupt = nothing
    node.write = () => interrupt()
    const { stderr, exitCode } = await quorate(['put', 'k', 'v'], { onReady: (callback) => (interrupt = callback) })
    node.write = write
    expect(exitCode).toBe(6)
    expect(stderr).toMatch(/may or may not have been applied/)
  })

  test('Ctrl-C while waiting for standard input writes nothing', async () => {
    const writes = node.writes.length
    const stdin = new Readable({ read: () => setImmediate(() => interrupt()) })
    let interrupt = nothing
    const { stderr, exitCode } = await quorate(['put', 'k', '-'], {
      stdin,
      onReady: (callback) => (interrupt = callback),
    })
    expect({ exitCode, stderr }).toEqual({ exitCode: 130, stderr: 'error: interrupted; nothing was written\n' })
    expect(node.writes).toHaveLength(writes)
  })

  test('a closed pipe is not a failure, but a full disk is', async () => {
    await quorate(['put', 'k', 'v'])
    expect(await quorate(['get', 'k'], failing('EPIPE'))).toMatchObject({ exitCode: 0, stderr: '' })
    expect(await quorate(['get', 'k'], failing('ENOSPC'))).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('ENOSPC'),
    })
  })
})

test('the help of every command has examples', async () => {
  for (const command of ['put', 'get', 'del', 'status', 'cluster', 'transfer-leader']) {
    const { stderr, exitCode } = await run([command, '--help'])
    expect(exitCode).toBe(0)
    expect(stderr).toContain(`Examples:\n  quorate ${command}`)
    expect(stderr).toContain('--endpoints <URLS>')
  }
})
