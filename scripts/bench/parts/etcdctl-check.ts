// etcd's published check for a large cluster (`etcdctl check perf --load=xl`): 15,000 puts per second for a minute,
// with 256-byte keys, 1 KiB values and 1,000 clients. Passing requires no errors, 90% of the rate, and a slowest put
// under 500 ms. Quorate's latency is measured from the due time, which is stricter: etcdctl measures from when a client
// is free.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Reached } from '../goals.ts'
import { temporaryFolder } from '../cleanup.ts'
import type { ClientLoadOptions } from '../load/client-load.ts'
import { runClientLoad } from '../load/client-run.ts'
import type { LoadResult } from '../load/load-result.ts'
import { runLoad, targetOf } from '../load/run-load.ts'
import { compactHistory } from '../systems/quorate.ts'
import { waitUntilIdle } from '../systems/system.ts'
import type { RunningSystem } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import type { BenchContext, Part, PartResult } from './part.ts'

interface Sample {
  readonly name: string
  readonly perSecond: number
  readonly slowestMs: number
  readonly errors: string
  readonly isPassed: boolean
  readonly generatorLagMs: number | undefined
}

const CLIENT = 'Quorate, TypeScript client'
const HTTP = 'Quorate, HTTP'
const RATE = 15_000
const CLIENTS = 1_000
/** Enough keys that they rarely repeat, as in the original check. */
export const CHECK_PUTS = { keys: 1_000_000_000, keyBytes: 256, valueBytes: 1_024 } as const
const SECONDS = 60
const SHORT_SECONDS = 5
/**
 * Duration of the warm-up. A new node runs slowly until V8 has compiled its code. The warm-up uses few keys and their
 * history is then compacted, so the store is nearly empty when the measurement starts.
 */
const WARM_UP_SECONDS = 16
const SHORT_WARM_UP_SECONDS = 2
const WARM_UP_KEYS = 1_000
/** Estimate of the time until the nodes are idle. */
const REST_SECONDS = 3
const RATE_SHARE = 0.9
const SLOWEST_MS = 500

export const etcdctlCheck: Part = {
  name: 'etcdctl-check',
  runs: 'all',
  summary: `etcdctl's published check: ${RATE} puts a second from ${CLIENTS} clients, the slowest under ${SLOWEST_MS} ms`,
  estimateSeconds: ({ isShort, etcd }) =>
    isShort
      ? 2 * (SHORT_WARM_UP_SECONDS + REST_SECONDS + SHORT_SECONDS + 5)
      : 2 * (WARM_UP_SECONDS + REST_SECONDS + SECONDS + 9) + (etcd === undefined ? 0 : SECONDS + 7),
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'etcdctl-check')
  const samples: Sample[] = []
  for (const way of ['client', 'http'] as const) {
    const sample = await attempts.make(way, async () => {
      const running = await context.quorate.start(temporaryFolder('quorate'), { nodes: 3 })
      try {
        return await ours(context, running, way)
      } finally {
        await running.stop()
      }
    })
    if (sample !== undefined) samples.push(sample)
  }
  const notes: string[] = []
  if (context.isShort)
    notes.push('In the short form each run takes five seconds instead of a minute, and etcd is not measured.')
  else if (context.etcd === undefined) notes.push('etcd is not installed: only Quorate was measured.')
  else {
    const sample = await attempts.make('etcd', () => theirs(context))
    if (sample !== undefined) samples.push(sample)
  }
  for (const { name, errors } of samples) if (errors !== '') notes.push(`${name}: ${errors}`)
  return {
    title: `etcdctl's check: ${RATE} puts a second, 256-byte keys, 1 KiB values, ${CLIENTS} clients`,
    tables: [{ title: 'Results', head: HEAD, rows: samples.map((sample) => row(sample)) }],
    charts: [],
    goals: goals(samples),
    notes,
    failures: attempts.failures,
    raw: samples,
  }
}

async function ours(context: BenchContext, running: RunningSystem, way: 'client' | 'http'): Promise<Sample> {
  const { urls } = running
  const seconds = context.isShort ? SHORT_SECONDS : SECONDS
  const name = way === 'client' ? CLIENT : HTTP
  /** `rate: 0` is a closed loop. */
  const drive = (load: Pick<ClientLoadOptions, 'seconds' | 'rate'> & { keys?: number }): Promise<LoadResult> => {
    const puts = { ...CHECK_PUTS, ...load, kind: 'put' } as const
    return way === 'client'
      ? runClientLoad({ ...puts, endpoints: urls, callers: CLIENTS })
      : runLoad({ ...puts, targets: [targetOf(urls[0]!)], dialect: 'quorate', connections: CLIENTS })
  }
  context.progress(`${name}: warming up`)
  await drive({ seconds: context.isShort ? SHORT_WARM_UP_SECONDS : WARM_UP_SECONDS, keys: WARM_UP_KEYS, rate: 0 })
  await compactHistory(running, 0)
  await waitUntilIdle(running)
  context.progress(`${name}: ${RATE} puts a second for ${seconds} s`)
  const sample = judged(name, await drive({ seconds, rate: RATE }))
  context.progress(`${name}: ${describe(sample)}`)
  return sample
}

function judged(name: string, result: LoadResult): Sample {
  const slowestMs = result.latency.max / 1_000
  return {
    name,
    perSecond: result.perSecond,
    slowestMs,
    errors: result.errors > 0 ? `${result.errors} errors, the first: ${result.firstError}` : '',
    isPassed: result.errors === 0 && result.perSecond > RATE_SHARE * RATE && slowestMs < SLOWEST_MS,
    generatorLagMs: result.generatorLag.max / 1_000,
  }
}

/** Runs `etcdctl check perf` against etcd and reports its verdict. etcdctl exits with 1 if the check fails. */
async function theirs(context: BenchContext): Promise<Sample> {
  context.progress(`etcd, etcdctl check perf --load=xl: ${SECONDS} s`)
  const running = await context.etcd!.start(temporaryFolder('etcd'), { nodes: 3 })
  try {
    const args = ['--endpoints', running.urls[0]!, 'check', 'perf', '--load=xl']
    const output = await promisify(execFile)('etcdctl', args, { env: { ...process.env, ETCDCTL_API: '3' } }).then(
      ({ stdout }) => stdout,
      (error: unknown) => {
        const { code, stdout } = error as NodeJS.ErrnoException & { readonly stdout?: string }
        if (typeof code !== 'number') throw error
        return stdout ?? ''
      },
    )
    const sample: Sample = {
      name: 'etcd, etcdctl check perf --load=xl',
      perSecond: Number(/(\d+) writes\/s/.exec(output)?.[1] ?? 0),
      slowestMs: Number(/[Ss]lowest request took (?:too long: )?([\d.]+)s/.exec(output)?.[1] ?? 0) * 1_000,
      errors: [...output.matchAll(/FAIL: (?:ERROR|too many errors).*/g)].map(String).slice(0, 3).join('; '),
      isPassed: /^PASS$/m.test(output),
      generatorLagMs: undefined,
    }
    context.progress(`etcd: ${describe(sample)}`)
    return sample
  } finally {
    await running.stop()
  }
}

const describe = ({ isPassed, perSecond, slowestMs }: Sample): string =>
  `${isPassed ? 'passed' : 'failed'}: ${Math.round(perSecond)} a second, the slowest ${slowestMs.toFixed(0)} ms`

const HEAD = ['candidate', 'puts a second', 'slowest put, ms', 'verdict', 'maximum lateness of the generator, ms']

const row = (sample: Sample): string[] => [
  sample.name,
  Math.round(sample.perSecond).toLocaleString('en-US'),
  sample.slowestMs.toFixed(0),
  sample.isPassed ? 'passed' : 'failed',
  sample.generatorLagMs?.toFixed(1) ?? '',
]

function goals(samples: readonly Sample[]): Reached[] {
  const client = samples.find(({ name }) => name === CLIENT)
  const http = samples.find(({ name }) => name === HTTP)
  if (client === undefined || http === undefined) return []
  const value = !client.isPassed ? 0 : http.isPassed ? 2 : 1
  return [{ id: 'etcdctl-check', value, text: `client ${describe(client)}; HTTP ${describe(http)}` }]
}
