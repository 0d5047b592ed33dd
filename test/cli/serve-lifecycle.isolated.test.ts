// Tests how a `serve` process exits on signals, failures and uncaught errors. An event emitter stands in for the
// process.
import { EventEmitter } from 'node:events'
import { expect, it, vi } from 'vitest'
import {
  CLOSE_DEADLINE_MS,
  superviseNode,
  type HostProcess,
  type StoppableNode,
} from '../../src/cli/serve/serve-lifecycle.ts'
import { SAME_SIGNAL_MS } from '../../src/cli/shared/signals.ts'
import { createLogger } from '../../src/server/observability/logger.ts'
import { waitFor } from '../support/wait-for.ts'

class FakeProcess extends EventEmitter {
  readonly pid = 4711
  readonly exits: number[] = []
  readonly connected: boolean
  readonly send: unknown

  constructor(channel: 'none' | 'open' | 'closed') {
    super()
    this.connected = channel === 'open'
    this.send = channel === 'none' ? undefined : () => true
  }

  exit(code: number): void {
    this.exits.push(code)
    this.emit('exited')
  }
}

interface Scene {
  readonly host: FakeProcess
  readonly lines: { level: string; msg: string; err?: { message: string } }[]
  readonly started: PromiseWithResolvers<StoppableNode>
  readonly failed: PromiseWithResolvers<Error>
  readonly closed: PromiseWithResolvers<void>
  readonly calls: string[]
  isFlushed: boolean
  readonly begin: () => Promise<void>
}

function scene(channel: 'none' | 'open' | 'closed' = 'none', settings: object = {}): Scene {
  const lines: Scene['lines'] = []
  const destination = { write: (line: string) => lines.push(JSON.parse(line) as Scene['lines'][number]) }
  const nodeLog = createLogger({ level: 'info', pretty: false, node: 'n1', destination })
  const host = new FakeProcess(channel)
  const started = Promise.withResolvers<StoppableNode>()
  const failed = Promise.withResolvers<Error>()
  const closed = Promise.withResolvers<void>()
  const calls: string[] = []
  const config = {
    name: 'n1',
    dataDir: '/data',
    listen: { host: '127.0.0.1', port: 7700 },
    peerListen: { host: '127.0.0.1', port: 7701 },
    ...settings,
  }
  const self: Scene = {
    host,
    lines,
    started,
    failed,
    closed,
    calls,
    isFlushed: false,
    begin: async () => {
      started.resolve({
        httpAddress: config.listen,
        peerAddress: config.peerListen,
        failed: failed.promise,
        close: () => {
          calls.push('close')
          return closed.promise
        },
      })
      await waitFor(() => expect(lines).toHaveLength(1))
    },
  }
  superviseNode({
    nodeLog: { log: nodeLog.log, flush: () => (self.isFlushed = true) },
    host: host as unknown as HostProcess,
    version: '0.1.0',
    config,
    notify: (notice) => void calls.push(notice),
    start: () => {
      calls.push('start')
      return started.promise
    },
  })
  return self
}

const exited = (host: FakeProcess): Promise<unknown> => waitFor(() => expect(host.exits).not.toEqual([]))

it('logs its name and addresses in one line', async () => {
  const { lines, begin } = scene()
  await begin()
  expect(lines[0]).toMatchObject({
    level: 'info',
    msg: 'quorate 0.1.0: n1 (pid 4711) serves http://127.0.0.1:7700, peers on 127.0.0.1:7701',
  })
})

it.each(['SIGTERM', 'SIGINT'])('%s closes the node once, flushes the log, and exits with 0', async (signal) => {
  const it = scene()
  await it.begin()
  it.host.emit(signal)
  expect(it.calls).toEqual(['start', 'close'])
  expect(it.host.exits).toEqual([])
  it.closed.resolve()
  await exited(it.host)
  expect(it.host.exits).toEqual([0])
  expect(it.isFlushed).toBe(true)
  expect(it.lines.at(-1)?.msg).toBe('stopped')
})

it('SIGHUP reloads, and neither stops the node nor counts as the first of two signals', async () => {
  const it = scene()
  await it.begin()
  it.host.emit('SIGHUP')
  it.host.emit('SIGTERM')
  expect(it.calls).toEqual(['start', 'reload', 'close'])
  it.closed.resolve()
  await exited(it.host)
  expect(it.host.exits).toEqual([0])
})

it.each([
  ['SIGTERM', ['start', 'shutdown']],
  ['SIGINT', ['start', 'close']],
])('a shutdown delay applies only to SIGTERM, and does not shorten the deadline: %s', async (signal, early) => {
  const it = scene('none', { shutdownDelayMs: 2 * CLOSE_DEADLINE_MS })
  await it.begin()
  vi.useFakeTimers()
  try {
    it.host.emit(signal)
    expect(it.calls).toEqual(early)
    if (signal === 'SIGTERM') vi.advanceTimersByTime(2 * CLOSE_DEADLINE_MS)
    vi.advanceTimersByTime(CLOSE_DEADLINE_MS - 1)
  } finally {
    vi.useRealTimers()
  }
  expect(it.calls.at(-1)).toBe('close')
  expect(it.host.exits).toEqual([])
})

it('a second signal exits immediately with 1, but a duplicate of the first does not', async () => {
  const it = scene()
  await it.begin()
  const now = vi.spyOn(performance, 'now').mockReturnValue(1_000)
  try {
    it.host.emit('SIGTERM')
    now.mockReturnValue(1_000 + SAME_SIGNAL_MS - 1)
    it.host.emit('SIGTERM')
    expect(it.host.exits).toEqual([])
    now.mockReturnValue(1_000 + SAME_SIGNAL_MS)
    it.host.emit('SIGINT')
  } finally {
    now.mockRestore()
  }
  expect(it.host.exits).toEqual([1])
  expect(it.calls).toEqual(['start', 'close'])
})

it('a signal during startup exits immediately with 0', () => {
  const { host } = scene()
  host.emit('SIGTERM')
  expect(host.exits).toEqual([0])
})

it('exits with a fatal log line if the node does not close in time', async () => {
  const it = scene()
  await it.begin()
  vi.useFakeTimers()
  try {
    it.host.emit('SIGTERM')
    vi.advanceTimersByTime(CLOSE_DEADLINE_MS)
  } finally {
    vi.useRealTimers()
  }
  expect(it.host.exits).toEqual([1])
  expect(it.lines.at(-1)).toMatchObject({
    level: 'fatal',
    msg: `shutdown did not finish within ${CLOSE_DEADLINE_MS} ms: exiting`,
  })
})

it('a node that fails to close exits with 1', async () => {
  const it = scene()
  await it.begin()
  it.host.emit('SIGTERM')
  it.closed.reject(new Error('disk on fire'))
  await exited(it.host)
  expect(it.host.exits).toEqual([1])
  expect(it.lines.at(-1)).toMatchObject({
    msg: expect.stringMatching(/^shutdown failed: ./),
    err: { message: 'disk on fire' },
  })
})

it('a node that stops itself exits with 1 and logs the reason', async () => {
  const it = scene()
  await it.begin()
  it.failed.resolve(new Error('the log is corrupt at 4096'))
  await exited(it.host)
  expect(it.host.exits).toEqual([1])
  expect(it.lines.at(-1)).toMatchObject({ level: 'fatal', msg: 'n1 had to stop: the log is corrupt at 4096' })
})

it.each([
  ['restarts if it can rejoin other members', 3, [], ['start', 'close']],
  ['exits if it would bootstrap a single-node cluster again', 1, [7], ['start']],
])('with --when-lost rejoin, a node that lost its data %s', async (_, founders, exits, calls) => {
  const initialCluster = Array.from({ length: founders }, (__, at) => ({ name: `n${at}`, peer: `n${at}:7701` }))
  const it = scene('none', { whenLost: 'rejoin', initialCluster })
  await it.begin()
  it.failed.resolve(Object.assign(new Error('it lost its data'), { code: 'LOST_DATA' }))
  await waitFor(() => expect(it.lines).toHaveLength(2))
  expect([it.host.exits, it.calls]).toEqual([exits, calls])
})

it.each(['uncaughtException', 'unhandledRejection'])(
  'an %s is logged as fatal, flushed, and exits with 1',
  async (event) => {
    const it = scene()
    await it.begin()
    it.host.emit(event, new TypeError('undefined is not a function'))
    expect(it.host.exits).toEqual([1])
    expect(it.isFlushed).toBe(true)
    expect(it.lines.at(-1)).toMatchObject({ level: 'fatal', err: { message: 'undefined is not a function' } })
    expect(it.calls).toEqual(['start'])
  },
)

it.each([
  [{ code: 'EADDRINUSE', port: 7700 }, '--listen 127.0.0.1:7700: another process is using this port'],
  [{ code: 'EADDRINUSE', port: 7701 }, '--peer-listen 127.0.0.1:7701: another process is using this port'],
  [{ code: 'EADDRNOTAVAIL', port: 7701 }, '--peer-listen 127.0.0.1:7701: this machine does not have this address'],
  [{ code: 'EACCES', port: 7700 }, '--listen 127.0.0.1:7700: this user may not listen on this port'],
  [{ code: 'EACCES' }, 'original'],
])('a startup failure with %j points to the cause', async (details, expected) => {
  const it = scene()
  it.started.reject(Object.assign(new Error('original'), details))
  await exited(it.host)
  expect(it.host.exits).toEqual([1])
  expect(it.lines.at(-1)).toMatchObject({ level: 'fatal', msg: `n1 cannot start: ${expected}` })
})

it('a system error is logged without a stack trace, even if it is wrapped', async () => {
  const it = scene()
  const cause = Object.assign(new Error('listen EADDRINUSE'), { code: 'EADDRINUSE', port: 7701 })
  it.started.reject(new Error('cannot listen for peers', { cause }))
  await exited(it.host)
  expect(it.lines.at(-1)).toMatchObject({
    code: 'EADDRINUSE',
    msg: 'n1 cannot start: --peer-listen 127.0.0.1:7701: another process is using this port',
  })
  expect(it.lines.at(-1)).not.toHaveProperty('err')
})

it('a child shuts down when its parent exits', async () => {
  const it = scene('open')
  await it.begin()
  it.host.emit('disconnect')
  expect(it.calls).toEqual(['start', 'close'])
})

it('a child does not start if its parent has already exited', () => {
  const { host, calls } = scene('closed')
  expect(calls).toEqual([])
  expect(host.exits).toEqual([0])
})
