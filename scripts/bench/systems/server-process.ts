// The process of one node: starts it, signals it, waits for its exit, and keeps the end of its log.
import { type ChildProcess, spawn } from 'node:child_process'
import { createServer } from 'node:net'
import { killAtExit } from '../cleanup.ts'

/** Number of log characters to keep. */
const OUTPUT_KEPT = 4_000

export class ServerProcess {
  readonly command: string
  readonly args: readonly string[]
  readonly #environment: Readonly<NodeJS.ProcessEnv>
  #child: ChildProcess | undefined
  #exited: Promise<void> = Promise.resolve()
  #output = ''

  constructor(command: string, args: readonly string[], environment: Readonly<NodeJS.ProcessEnv> = {}) {
    this.command = command
    this.args = args
    this.#environment = environment
  }

  /** The process id, or 0 before the first start. */
  get pid(): number {
    return this.#child?.pid ?? 0
  }

  get isRunning(): boolean {
    return this.#child !== undefined && this.#child.exitCode === null && this.#child.signalCode === null
  }

  start(): this {
    if (this.isRunning) throw new Error(`${this.command} ${this.pid} is already running`)
    const child = spawn(this.command, this.args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, NO_COLOR: '1', ...this.#environment },
    })
    const keep = (chunk: Buffer): void => {
      this.#output = (this.#output + chunk.toString()).slice(-OUTPUT_KEPT)
    }
    child.stdout.on('data', keep)
    child.stderr.on('data', keep)
    this.#child = child
    const forget = killAtExit(child)
    this.#exited = new Promise((resolve) => {
      child.once('error', (error) => {
        this.#output += String(error)
        forget()
        resolve()
      })
      child.once('close', () => {
        forget()
        resolve()
      })
    })
    return this
  }

  signal(signal: NodeJS.Signals): void {
    this.#child?.kill(signal)
  }

  /** Kills the process, even if it is stopped, and waits for its exit. */
  async stop(): Promise<void> {
    if (this.isRunning) {
      this.signal('SIGCONT')
      this.signal('SIGKILL')
    }
    await this.#exited
  }

  /** Throws with the end of the log if the process has exited. */
  assertRunning(): void {
    if (!this.isRunning)
      throw new Error(`${this.command} has exited; the end of its log: ${this.#output.slice(-1_500)}`)
  }
}

/** Returns unused loopback ports. Each port stays bound until all have been found, so that they are distinct. */
export async function freePorts(count: number): Promise<number[]> {
  const servers = await Promise.all(
    Array.from(
      { length: count },
      () =>
        new Promise<ReturnType<typeof createServer>>((resolve, reject) => {
          const server = createServer().once('error', reject)
          server.listen(0, '127.0.0.1', () => resolve(server))
        }),
    ),
  )
  const ports = servers.map((server) => {
    const address = server.address()
    if (address === null || typeof address === 'string') throw new Error('a listening socket has no port')
    return address.port
  })
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))))
  return ports
}

/** Blocks lie below the ports that the kernel assigns to outgoing connections. */
const BLOCKS = { first: 23_000, step: 500, count: 6 }

/** Returns consecutive loopback ports that are unused, also when any of the offsets is added to them. */
export async function freePortBlock(count: number, offsets: readonly number[]): Promise<number[]> {
  for (let block = 0; block < BLOCKS.count; block++) {
    const ports = Array.from({ length: count }, (_, at) => BLOCKS.first + block * BLOCKS.step + at)
    const free = await Promise.all(offsets.flatMap((offset) => ports.map((port) => isFree(port + offset))))
    if (free.every(Boolean)) return ports
  }
  throw new Error(
    `none of ${BLOCKS.count} blocks of ports from ${BLOCKS.first} is free; stop the programs that use them`,
  )
}

const isFree = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
