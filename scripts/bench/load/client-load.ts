// A load generator process that uses one TypeScript client with many concurrent callers, in a closed loop or in an open
// loop at a fixed rate. It takes ClientLoadOptions as a JSON argument, prints one line when the measurement starts, and
// prints the result as one line of JSON.
import { argv, cpuUsage, stdout } from 'node:process'
import { monitorEventLoopDelay, performance } from 'node:perf_hooks'
import { setTimeout as pause } from 'node:timers/promises'
import type * as Published from '../../../src/client/index.ts'
import { SecondsOfLoad, latenciesOf, newHistogram, record } from './latencies.ts'
import type { LoadResult } from './load-result.ts'
import { fillKeysOf, keyName, randomFrom } from './requests.ts'

export interface ClientLoadOptions {
  readonly endpoints: readonly string[]
  /**
   * With `txn`, each call is a transaction of `batch` puts. `fill` writes each key from number `from` up to `keys`
   * once, in transactions, and then exits. With `sharded-puts`, each call is `batch` concurrent puts to one shard of
   * `store`, and the shards take turns.
   */
  readonly kind: 'put' | 'get' | 'txn' | 'fill' | 'sharded-puts'
  readonly store?: string
  readonly from: number
  /** Concurrent callers of the client. */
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
  readonly tls?: Published.TlsClientOptions
}

/** Use the compiled client, as applications do. tsx names each closure at run time, which adds overhead. */
const { Client, op }: typeof Published = await import(new URL('../../../dist/client/index.js', import.meta.url).href)

const VALUES_PREPARED = 64
/** The warm-up lasts as long as the run, up to this limit. */
const WARM_UP_MAX_MS = 2_000
/** Concurrency of the warm-up before an open loop. */
const WARM_UP_CALLERS = 64
/** Longest time that a due call may wait for a free caller. It exceeds the client's own timeout. */
const TIMEOUT_MS = 10_000
/** How long the client retries while it fills the store or opens its shards. */
const SETUP_TIMEOUT_MS = 60_000

const options = JSON.parse(argv[2] ?? '') as ClientLoadOptions
const random = randomFrom(options.seed)
const values = Array.from({ length: VALUES_PREPARED }, () =>
  Buffer.from(Array.from({ length: options.valueBytes }, () => Math.floor(random() * 256))),
)
const client = new Client({ endpoints: options.endpoints, tls: options.tls })
const shards =
  options.store === undefined ? [] : (await client.shards(options.store, { timeoutMs: SETUP_TIMEOUT_MS })).all
let shardTurn = 0
const latency = newHistogram()
const lateness = newHistogram()
const series = new SecondsOfLoad(TIMEOUT_MS)
const loopDelay = monitorEventLoopDelay({ resolution: 1 })
let operations = 0
let errors = 0
let firstError = ''
let lastSuccessMs = 0
let longestGapMs = 0

const anyKey = (): string => keyName(Math.floor(random() * options.keys)).padEnd(options.keyBytes, 'x')
const anyValue = (): Buffer => values[Math.floor(random() * VALUES_PREPARED)]!

/** Makes one call. */
function perform(): Promise<unknown> {
  if (options.kind === 'put') return client.put(anyKey(), anyValue())
  if (options.kind === 'get') return client.get(anyKey())
  if (options.kind === 'sharded-puts') {
    const shard = shards[shardTurn++ % shards.length]!
    return Promise.all(Array.from({ length: options.batch }, () => shard.put(anyKey(), anyValue())))
  }
  const chosen = new Set<string>()
  while (chosen.size < options.batch) chosen.add(anyKey())
  return client
    .txn()
    .then(...[...chosen].map((key) => op.put(key, anyValue())))
    .commit()
}

/** Keys that one call writes or reads. */
const KEYS_PER_CALL = options.kind === 'txn' || options.kind === 'sharded-puts' ? options.batch : 1

function fail(reason: string): void {
  errors++
  firstError ||= reason
}

async function timed(sinceMs: number, call = perform, count = KEYS_PER_CALL): Promise<void> {
  try {
    if ((await call()) === undefined && options.kind === 'get') return fail('missing key: fill the store first')
  } catch (error) {
    return fail(String(error))
  }
  operations += count
  const nowMs = performance.now()
  record(latency, nowMs - sinceMs)
  longestGapMs = Math.max(longestGapMs, nowMs - lastSuccessMs)
  lastSuccessMs = nowMs
  if (options.rate > 0) series.add(sinceMs - startMs, nowMs - sinceMs)
}

/** Fills the store. Each caller writes the next batch of keys until none are left. */
async function fill(): Promise<void> {
  const step = fillKeysOf(options.valueBytes)
  let next = options.from
  const caller = async (): Promise<void> => {
    while (next < options.keys) {
      // A single missing key makes the fill useless.
      if (errors > 0) return
      const from = next
      next = Math.min(options.keys, from + step)
      const puts = Array.from({ length: next - from }, (_, at) => op.put(keyName(from + at), anyValue()))
      const txn = client.txn().then(...puts)
      await timed(performance.now(), () => txn.commit({ timeoutMs: SETUP_TIMEOUT_MS }), puts.length)
    }
  }
  await Promise.all(Array.from({ length: options.callers }, caller))
}

/** Each caller makes its next call as soon as the previous one completes. */
async function callUntil(untilMs: number, call: (nowMs: number) => Promise<unknown>): Promise<void> {
  const caller = async (): Promise<void> => {
    for (let nowMs = performance.now(); nowMs < untilMs; nowMs = performance.now()) await call(nowMs)
  }
  const callers = options.rate > 0 ? WARM_UP_CALLERS : options.callers
  await Promise.all(Array.from({ length: callers }, caller))
}

async function closedLoop(): Promise<void> {
  await callUntil(startMs + options.seconds * 1_000, (nowMs) => timed(nowMs))
}

/** Starts each call when it is due, or as soon as a caller is free. Latency is measured from the due time. */
async function openLoop(): Promise<void> {
  const total = Math.round(options.rate * options.seconds)
  const calls = { started: 0, underWay: 0 }
  /** Until this time all callers were busy, so a late start is attributed to the store rather than the generator. */
  let freeSinceMs = startMs
  const ended = (): void => {
    if (calls.underWay-- === options.callers) freeSinceMs = performance.now()
    startDue()
  }
  const startDue = (): void => {
    const nowMs = performance.now()
    for (; calls.started < total && calls.underWay < options.callers; calls.started++) {
      const dueMs = startMs + (calls.started * 1_000) / options.rate
      if (dueMs > nowMs) return
      if (nowMs - dueMs > TIMEOUT_MS) {
        fail(`no caller was free for ${TIMEOUT_MS} ms`)
        continue
      }
      record(lateness, nowMs - Math.max(dueMs, freeSinceMs))
      calls.underWay++
      void timed(dueMs).then(ended)
    }
  }
  while (calls.started < total || calls.underWay > 0) {
    startDue()
    await pause(1)
  }
}

// Warm up, so that connection setup, session creation and JIT compilation are not measured.
if (options.warmsUp && options.kind !== 'fill') {
  await callUntil(performance.now() + Math.min(WARM_UP_MAX_MS, options.seconds * 1_000), perform)
}

// The parent process starts its own measurements when it reads this line.
stdout.write('{"started":true}\n')
loopDelay.enable()
const cpuBefore = cpuUsage()
const startMs = performance.now()
lastSuccessMs = startMs
if (options.kind === 'fill') await fill()
else if (options.rate > 0) await openLoop()
else await closedLoop()
const seconds = (performance.now() - startMs) / 1_000
const cpu = cpuUsage(cpuBefore)
loopDelay.disable()
await client.close()

const result: LoadResult = {
  operations,
  seconds,
  perSecond: operations / seconds,
  errors,
  firstError,
  latency: latenciesOf(latency),
  longestGap: Math.round(longestGapMs * 1_000),
  generatorCpu: cpu.user + cpu.system,
  // A closed loop has no due times. The delay of the event loop shows how busy the generator is.
  generatorLag:
    options.rate > 0
      ? latenciesOf(lateness)
      : { p99: Math.round(loopDelay.percentile(99) / 1_000), max: Math.round(loopDelay.max / 1_000) },
  series: series.finish(),
}
stdout.write(`${JSON.stringify(result)}\n`)
