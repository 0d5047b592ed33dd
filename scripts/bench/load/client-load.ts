// A load generator process that uses one TypeScript client with many concurrent callers, in a closed loop or in an open
// loop at a fixed rate. It takes ClientLoadOptions as a JSON argument, prints one line when the measurement starts, and
// prints the result as one line of JSON.
import { argv, cpuUsage, stdout } from 'node:process'
import { setTimeout as pause } from 'node:timers/promises'
import type * as Published from '../../../src/client/index.ts'
import type { LoadResult } from './load-result.ts'
import { fillKeysOf, keyName, randomFrom } from './requests.ts'

export interface ClientLoadOptions {
  readonly endpoints: readonly string[]
  /**
   * `fill` writes each key once, in transactions, and then exits. With `sharded-puts`, each call is `batch` concurrent
   * puts to one shard of `store`, and the shards take turns.
   */
  readonly kind: 'put' | 'get' | 'fill' | 'sharded-puts'
  readonly store?: string
  /** Concurrent callers of the client. An open loop has no limit, and uses them only for its warm-up. */
  readonly callers: number
  readonly batch: number
  readonly seconds: number
  /** Whether to run unmeasured calls first. Disabled when their writes would distort the result. */
  readonly warmsUp: boolean
  readonly keys: number
  /** Keys are padded to this length. */
  readonly keyBytes: number
  readonly valueBytes: number
  /** Calls per second in an open loop; 0 for a closed loop. */
  readonly rate: number
  readonly seed: number
}

/** Use the compiled client, as applications do. tsx names each closure at run time, which adds overhead. */
const { Client, op }: typeof Published = await import(new URL('../../../dist/client/index.js', import.meta.url).href)

const VALUES_PREPARED = 64
/** The warm-up lasts as long as the run, up to this limit. */
const WARM_UP_MAX_MS = 2_000
/** How long the client retries while it fills the store or opens its shards. */
const SETUP_TIMEOUT_MS = 60_000

const options = JSON.parse(argv[2] ?? '') as ClientLoadOptions
const random = randomFrom(options.seed)
const values = Array.from({ length: VALUES_PREPARED }, () =>
  Buffer.from(Array.from({ length: options.valueBytes }, () => Math.floor(random() * 256))),
)
const client = new Client({ endpoints: options.endpoints })
const shards =
  options.store === undefined ? [] : (await client.shards(options.store, { timeoutMs: SETUP_TIMEOUT_MS })).all
let shardTurn = 0
let operations = 0
let errors = 0
let firstError = ''

const anyKey = (): string => keyName(Math.floor(random() * options.keys)).padEnd(options.keyBytes, 'x')
const anyValue = (): Buffer => values[Math.floor(random() * VALUES_PREPARED)]!

/** Makes one call. */
function perform(): Promise<unknown> {
  if (options.kind === 'put') return client.put(anyKey(), anyValue())
  if (options.kind === 'get') return client.get(anyKey())
  const shard = shards[shardTurn++ % shards.length]!
  return Promise.all(Array.from({ length: options.batch }, () => shard.put(anyKey(), anyValue())))
}

/** Keys that one call writes or reads. */
const KEYS_PER_CALL = options.kind === 'sharded-puts' ? options.batch : 1

function fail(reason: string): void {
  errors++
  firstError ||= reason
}

/** Makes a call and counts its outcome. */
async function counted(call = perform, count = KEYS_PER_CALL): Promise<void> {
  try {
    if ((await call()) === undefined && options.kind === 'get') return fail('missing key: fill the store first')
  } catch (error) {
    return fail(String(error))
  }
  operations += count
}

/** Fills the store. Each caller writes the next batch of keys until none are left. */
async function fill(): Promise<void> {
  const step = fillKeysOf(options.valueBytes)
  let next = 0
  const caller = async (): Promise<void> => {
    while (next < options.keys) {
      // A single missing key makes the fill useless.
      if (errors > 0) return
      const from = next
      next = Math.min(options.keys, from + step)
      const puts = Array.from({ length: next - from }, (_, at) => op.put(keyName(from + at), anyValue()))
      const txn = client.txn().then(...puts)
      await counted(() => txn.commit({ timeoutMs: SETUP_TIMEOUT_MS }), puts.length)
    }
  }
  await Promise.all(Array.from({ length: options.callers }, caller))
}

/** Each caller makes its next call as soon as the previous one completes. */
async function closedLoop(ms: number, call: () => Promise<unknown>): Promise<void> {
  const endMs = performance.now() + ms
  const caller = async (): Promise<void> => {
    while (performance.now() < endMs) await call()
  }
  await Promise.all(Array.from({ length: options.callers }, caller))
}

/** Starts each call when it is due, whether or not earlier ones have completed. */
async function openLoop(): Promise<void> {
  const calls: Promise<void>[] = []
  while (calls.length < options.rate * options.seconds) {
    const waitMs = startMs + (calls.length * 1_000) / options.rate - performance.now()
    if (waitMs > 0) await pause(waitMs)
    calls.push(counted())
  }
  await Promise.all(calls)
}

// Warm up, so that connection setup, session creation and JIT compilation are not measured.
if (options.warmsUp && options.kind !== 'fill') {
  await closedLoop(Math.min(WARM_UP_MAX_MS, options.seconds * 1_000), perform)
}

// The parent process starts its own measurements when it reads this line.
stdout.write('{"started":true}\n')
const cpuBefore = cpuUsage()
const startMs = performance.now()
if (options.kind === 'fill') await fill()
else if (options.rate > 0) await openLoop()
else await closedLoop(options.seconds * 1_000, counted)
const seconds = (performance.now() - startMs) / 1_000
const cpu = cpuUsage(cpuBefore)
await client.close()

const result: LoadResult = {
  operations,
  perSecond: operations / seconds,
  errors,
  firstError,
  generatorCpu: cpu.user + cpu.system,
}
stdout.write(`${JSON.stringify(result)}\n`)
