// Tests a `serve` process under client load: no request hangs at shutdown, and connections cannot exhaust its file
// descriptors. It is isolated because the node would inherit the LevelDB files that other tests keep open.
import { execFileSync } from 'node:child_process'
import { Agent, request } from 'node:http'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFailed, onTestFinished } from 'vitest'
import { quorate, type RunningCli } from './process-harness.ts'
import { skipUnlessLinux } from '../support/systems.ts'

interface Served {
  readonly running: RunningCli
  readonly port: number
}

async function serve(): Promise<Served> {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-load-'))
  const running = quorate([
    'serve',
    '--name=n1',
    `--data-dir=${directory}/n1`,
    '--listen=127.0.0.1:0',
    '--peer-listen=127.0.0.1:0',
    '--initial-cluster=n1=127.0.0.1:7701',
  ])
  onTestFailed(() => void process.stderr.write(running.output()))
  onTestFinished(async () => {
    running.child.kill('SIGKILL')
    await running.exitCode
    rmSync(directory, { recursive: true, force: true })
  })
  const [, port] = await running.until(/n1 \(pid \d+\) serves http:\/\/127\.0\.0\.1:(\d+)/)
  await running.until(/this node is the leader/)
  return { running, port: Number(port) }
}

function put(port: number, agent: Agent, key: string, value: Uint8Array): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const asked = request({ port, host: '127.0.0.1', method: 'PUT', path: `/v1/kv/${key}`, agent }, (response) => {
      response.resume().on('end', () => resolve(response.statusCode))
    })
    asked.on('error', reject).end(value)
  })
}

/** Writes until the server stops listening, and returns the status codes of all responses. */
async function writeUntilRefused(port: number, name: string): Promise<(number | undefined)[]> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const statuses: (number | undefined)[] = []
  for (;;) {
    try {
      statuses.push(await put(port, agent, name, Buffer.from('x')))
    } catch (error) {
      agent.destroy()
      if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') return statuses
      throw error
    }
  }
}

it('SIGTERM responds to every request, and no client delays the exit', async () => {
  const { running, port } = await serve()
  const agent = new Agent({ keepAlive: true })
  onTestFinished(() => agent.destroy())
  expect(await put(port, agent, 'large', Buffer.alloc(1_048_576, 'v'))).toBe(201)
  const stalled = connect(port, '127.0.0.1').on('error', () => {})
  onTestFinished(() => void stalled.destroy())
  stalled.pause().write('GET /v1/kv/large HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(8))
  const writers = Array.from({ length: 16 }, (_, at) => writeUntilRefused(port, `w/${at}`))
  // By now, all clients are writing continuously.
  await expect.poll(async () => (await fetch(`http://127.0.0.1:${port}/v1/kv/w/15`)).status).toBe(200)
  running.child.kill('SIGTERM')
  for (const statuses of await Promise.all(writers)) {
    expect(statuses[0]).toBe(201)
    expect(statuses.slice(1).filter((status) => status !== 200 && status !== 503)).toEqual([])
  }
  expect(await running.exitCode).toBe(0)
})

it('idle connections leave enough file descriptors for storage, even if the limit is lowered', async (context) => {
  skipUnlessLinux(context)
  const { running, port } = await serve()
  execFileSync('prlimit', ['--pid', String(running.child.pid), '--nofile=300:300'])
  const idle: Socket[] = []
  onTestFinished(() => idle.forEach((socket) => socket.destroy()))
  for (let count = 0; count < 400; count++) {
    const socket = connect(port, '127.0.0.1')
    idle.push(socket)
    await new Promise((resolve) => socket.on('error', resolve).on('connect', resolve))
  }
  const agent = new Agent({ keepAlive: true })
  onTestFinished(() => agent.destroy())
  // Write more than the database buffers in memory, so that it must open new files.
  for (let at = 0; at < 24; at++) expect(await put(port, agent, `v/${at}`, Buffer.alloc(1_000_000, at))).toBe(201)
  running.child.kill('SIGTERM')
  expect(await running.exitCode).toBe(0)
})
