// Tests when a command exits: immediately if no endpoint listens or its output is closed, but not before an explicit
// --timeout.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, stat } from 'node:fs/promises'
import { createServer, type AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { WIRE_LIMITS } from '../../src/api/limits.ts'
import { FailFastTransport } from '../../src/cli/shared/fail-fast-transport.ts'
import { Cancellation, TransportError, type TransportRequest } from '../../src/client/connection/transport.ts'
import { ModelCluster } from '../client/model-cluster.ts'
import { put } from '../kv/replica.ts'
import { refusedEndpoint } from '../support/scripted-node.ts'
import { run, type Run, type RunOptions } from './data-harness.ts'
import { commandLine } from './process-harness.ts'
import { waitFor } from '../support/wait-for.ts'
import { skipUnlessLinux } from '../support/systems.ts'

let cluster: ModelCluster
beforeAll(async () => {
  cluster = await ModelCluster.start()
})
afterAll(() => cluster[Symbol.asyncDispose]())
afterEach(() => vi.unstubAllEnvs())

const quorate = (args: readonly string[], options?: RunOptions): Promise<Run> =>
  run([...args, '--endpoints', cluster.endpoints.join(',')], options)

const nothing = (): void => {}

const ask = (endpoint: string): TransportRequest =>
  ({ endpoint, method: 'GET', path: '/', headers: {}, body: undefined, cancellation: new Cancellation() }) as const

const attemptsOf = async (args: readonly string[]): Promise<number> => {
  const endpoints = `${await refusedEndpoint()},${await refusedEndpoint()}`
  const { stderr, exitCode } = await run([...args, '--json', '--endpoints', endpoints])
  expect(exitCode).toBe(5)
  const { error } = JSON.parse(stderr) as { error: { code: string; attempts: number } }
  expect(error.code).toBe('UNAVAILABLE')
  return error.attempts
}

describe('when no endpoint listens', () => {
  test('each endpoint is tried once, and the command fails immediately', async () => {
    for (const args of [['get', 'k'], ['put', 'k', 'v'], ['lock', 'k'], ['cluster']])
      expect(await attemptsOf(args)).toBe(2)
    expect(await run(['watch', '--endpoints', await refusedEndpoint()])).toMatchObject({ exitCode: 5 })
  })

  test('with --timeout a command waits for a cluster that is starting', async () => {
    expect(await attemptsOf(['get', 'k', '--timeout', '300ms'])).toBeGreaterThan(2)
    vi.stubEnv('QUORATE_TIMEOUT', '300ms')
    expect(await attemptsOf(['put', 'k', 'v'])).toBeGreaterThan(2)
  })

  test('calls and streams wait for a node that was reachable earlier', async () => {
    const rejection = new TransportError('not-sent', 'refused', Object.assign(new Error(), { code: 'ECONNREFUSED' }))
    const responses = [Promise.reject(rejection), Promise.resolve({ status: 200 }), ...Array<unknown>(4)]
    const next = async (): Promise<never> => {
      const response = await responses.shift()
      if (response === undefined) throw rejection
      return response as never
    }
    const transport = new FailFastTransport(['http://a:1', 'http://b:1'], {
      send: next,
      stream: next,
      close: () => Promise.resolve(),
    })
    await expect(transport.send(ask('http://a:1'))).rejects.toBe(rejection)
    await transport.stream(ask('http://b:1'))
    for (const endpoint of ['http://a:1', 'http://b:1']) {
      await expect(transport.send(ask(endpoint))).rejects.toBe(rejection)
      await expect(transport.stream(ask(endpoint))).rejects.toBe(rejection)
    }
  })
})

test('--timeout of a streaming command limits the wait for the first response', async () => {
  const silent = createServer().listen(0, '127.0.0.1')
  await once(silent, 'listening')
  const endpoint = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`
  for (const args of [
    ['watch', 'k'],
    ['elect', 'k', '--observe'],
  ]) {
    const { stderr, exitCode } = await run([...args, '--timeout', '300ms', '--endpoints', endpoint])
    expect(stderr).toMatch(/the node sent nothing for \d+ ms/)
    expect(exitCode).toBe(5)
  }
  silent.close()
})

describe('QUORATE_TIMEOUT', () => {
  test('is equivalent to --timeout, which takes precedence', async () => {
    vi.stubEnv('QUORATE_TIMEOUT', 'soon')
    for (const args of [['get', 'k'], ['status', '--check'], ['lease', 'list'], ['watch']])
      expect(await quorate(args)).toMatchObject({
        exitCode: 2,
        stderr: expect.stringMatching(/'soon' from env 'QUORATE_TIMEOUT' is invalid. It must be a time with its unit/),
      })
    vi.stubEnv('QUORATE_TIMEOUT', '50S\r')
    await quorate(['put', 'k', 'v'])
    await quorate(['get', 'k', '--timeout', '3s'])
    expect(cluster.node.reads.at(-1)!.options.timeoutMs).toBeLessThanOrEqual(3_000)
    await quorate(['get', 'k'])
    expect(cluster.node.reads.at(-1)!.options.timeoutMs).toBeGreaterThan(30_000)
  })

  test('counts as unset if it is empty, like all variables', async () => {
    vi.stubEnv('QUORATE_TIMEOUT', '')
    vi.stubEnv('QUORATE_ENDPOINTS', '')
    expect(await run(['get', '--help'])).toMatchObject({ exitCode: 0 })
    expect(await quorate(['put', 'k', 'v'])).toMatchObject({ exitCode: 0, stderr: '' })
  })
})

/** A stdout that is closed after a few writes; `refused` records the later writes. */
function leaving(writes: number): RunOptions & { readonly refused: string[] } {
  const refused: string[] = []
  let taken = 0
  const write = (chunk: string | Uint8Array, done: (error?: Error) => void): boolean => {
    if (taken++ < writes) done()
    else {
      refused.push(chunk.toString())
      done(Object.assign(new Error('EPIPE'), { code: 'EPIPE' }))
    }
    return true
  }
  return { refused, stdout: { write, on: () => undefined, off: () => undefined } }
}

describe('when the output is closed', () => {
  test('a long listing requests no more pages', async () => {
    await quorate(['put', 'k', 'v'])
    // Lines are written in chunks of 64 KiB.
    const value = 'x'.repeat(70_000)
    for (let at = 0; at < 250; at++) await cluster.node.apply(put(`long/${at}`, value))
    const pages = cluster.node.lists.length
    const stdout = leaving(3)
    expect(await quorate(['get', '--prefix', 'long/'], stdout)).toMatchObject({ exitCode: 0, stderr: '' })
    expect(cluster.node.lists.length - pages).toBe(1)
  })

  test('watch and elect --observe exit without waiting for a change', async () => {
    for (const args of [
      ['watch', 'quiet'],
      ['elect', 'quiet', '--observe'],
    ]) {
      let leave = nothing
      const ended = quorate(args, { onRead: (callback) => (leave = callback) })
      await waitFor(() => expect(leave).not.toBe(nothing))
      leave()
      expect(await ended).toMatchObject({ exitCode: 0, stderr: '' })
    }
  })

  test('a lock stays held, because the reader only needed its token', async () => {
    let interrupt = nothing
    const stdout = leaving(0)
    const ended = quorate(['lock', 'read'], { ...stdout, onReady: (send) => (interrupt = send) })
    await expect.poll(() => stdout.refused).toHaveLength(1)
    expect((await cluster.node.lock('read')).holder).toBeDefined()
    interrupt()
    expect(await ended).toMatchObject({ exitCode: 0 })
  })

  test('`quorate watch | head -1` exits after the first line, without waiting for the next', async (context) => {
    skipUnlessLinux(context)
    const watch = `${commandLine(['watch', 'k', '--initial', '--endpoints', cluster.endpoints.join(',')])} | head -1`
    const shell = spawn('sh', ['-c', watch], { stdio: ['ignore', 'ignore', 'inherit'] })
    expect(await new Promise((resolve) => shell.once('exit', resolve))).toBe(0)
  })
})

test('a short write to a redirected file, as on a full disk, is a failure', async (context) => {
  skipUnlessLinux(context)
  await quorate(['put', 'long', 'x'.repeat(WIRE_LIMITS.valueBytesMax)])
  const directory = await mkdtemp(join(tmpdir(), 'quorate-cut-'))
  const file = join(directory, 'value')
  const get = commandLine(['get', 'long', '--endpoints', cluster.endpoints.join(',')])
  // In 512-byte blocks; slightly less than the size of the value.
  const shell = spawn('sh', ['-c', `ulimit -f 2000; ${get} > ${file}`], { stdio: ['ignore', 'ignore', 'pipe'] })
  let stderr = ''
  shell.stderr.on('data', (text: Buffer) => (stderr += text.toString()))
  const [exitCode] = (await once(shell, 'close')) as [number]
  expect((await stat(file)).size).toBe(2_000 * 512)
  expect({ exitCode, stderr }).toEqual({
    exitCode: 1,
    stderr: expect.stringMatching(/^error: the output cannot be written: EFBIG/),
  })
  await rm(directory, { recursive: true })
})
