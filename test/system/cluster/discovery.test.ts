// Replaces every machine of a cluster while a client that knows only the original addresses writes, reads, watches and
// holds a lock. No call may fail, and no event may be lost.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { afterEach, expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { SYSTEM_CLOCK } from '../../../src/client/connection/transport.ts'
import { LOCAL, RealCluster, type RealNode, until } from '../../support/real-cluster.ts'
import { LONG_MS, pauseFor, printResult } from '../../support/scale.ts'

const CLIENT = new URL('../../../dist/client/index.js', import.meta.url).href
/** The client's next background refresh would come later than this. */
const EXIT_MS_MAX = 40_000

let cluster: RealCluster
afterEach(() => cluster.close())

/** Speeds up the client's background timers, so that a minute takes two seconds. */
const QUICK_MINUTES = {
  ...SYSTEM_CLOCK,
  inBackground: (ms: number, callback: () => void) => SYSTEM_CLOCK.inBackground!(ms / 30, callback),
}

/** A continuously active client, and its observations. */
class Worker {
  readonly client: Client
  readonly written: number[] = []
  readonly watched: number[] = []
  readonly failures: string[] = []
  slowestMs = 0
  #isRunning = true
  readonly #work: Promise<unknown>

  constructor(endpoints: readonly string[]) {
    this.client = new Client({ endpoints, timeoutMs: 30_000 }, { clock: QUICK_MINUTES })
    const watch = this.client.watch({ key: 'work' })
    this.#work = Promise.all([this.#write(), this.#read(), this.#watch(watch)])
  }

  async #write(): Promise<void> {
    for (let count = 1; this.#isRunning; count++) {
      await this.#time('put', () => this.client.put('work', String(count)))
      this.written.push(count)
      await pauseFor(5)
    }
    await this.client.put('work', 'end')
  }

  async #read(): Promise<void> {
    while (this.#isRunning) {
      const acknowledged = this.written.at(-1) ?? 0
      const entry = await this.#time('get', () => this.client.get('work'))
      if (Number(entry?.text() ?? 0) < acknowledged) this.failures.push(`read ${entry?.text()} after ${acknowledged}`)
      await pauseFor(5)
    }
  }

  async #watch(watch: ReturnType<Client['watch']>): Promise<void> {
    for await (const event of watch) {
      if (event.kind !== 'put') continue
      if (event.entry.text() === 'end') return
      this.watched.push(Number(event.entry.text()))
    }
  }

  async #time<T>(name: string, call: () => Promise<T>): Promise<T | undefined> {
    const startMs = performance.now()
    try {
      return await call()
    } catch (error) {
      this.failures.push(`${name}: ${String(error)}`)
      return undefined
    } finally {
      this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs)
    }
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await this.#work
  }
}

/** Resolves when the node has left. */
async function remove(old: RealNode, by: RealNode): Promise<void> {
  // A new leader may not have heard of all members yet.
  let response = ''
  await until(
    () => `${old.name} is removed: ${response}`,
    async () => {
      const { status, text } = await by.http('DELETE', `/v1/members?names=${old.name}&timeout=30s`)
      response = text
      return status === 200
    },
  )
  expect(await old.exit()).toBe(7)
}

it(
  'a client survives the replacement of every node that it was configured with',
  async () => {
    cluster = await RealCluster.start()
    const old = cluster.nodes
    const worker = new Worker(cluster.urls)
    await worker.client.finishUpgrade()
    const lock = await worker.client.lock('held', { ttlMs: 20_000 })
    const next = await Promise.all(['n4', 'n5', 'n6'].map((name) => cluster.newcomer(name)))
    await Promise.all(next.map((node) => node.start().ready()))
    await until('the client has found the new nodes', () =>
      next.every(({ url }) => worker.client.endpoints.includes(url)),
    )
    for (const node of old) await remove(node, next[0]!)
    await worker.client.put('fenced', 'yes', { fence: lock })
    await worker.stop()
    printResult(`${worker.written.length} writes, the slowest call took ${Math.round(worker.slowestMs)} ms`)
    expect(worker.failures).toEqual([])
    expect(worker.watched).toEqual(worker.written)
    expect(lock.signal.aborted).toBe(false)
    await worker.client.close()
  },
  LONG_MS,
)

it('an unclosed client and settings do not keep the process alive', async () => {
  cluster = await RealCluster.start({ nodes: 1, bin: LOCAL })
  const program = `
    import { Client } from ${JSON.stringify(CLIENT)}
    const client = new Client({ endpoints: ${JSON.stringify(cluster.urls)} })
    await client.put('app/n', '1')
    const settings = await client.settings('app/', { n: 0 })
    await settings.set({ n: settings.values.n + 1 })
    console.log(settings.values.n)`
  const args = ['--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: EXIT_MS_MAX })
  expect(stdout).toBe('2\n')
})
