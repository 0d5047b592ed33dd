// Measures how one client's bulk job affects another client's small reads, small writes and lock.
import { setTimeout as pause } from 'node:timers/promises'
import { whole } from '../format.ts'
import { GeneratorProcess, typeScriptProgram } from '../load/generator-process.ts'
import { buildGoLoad } from '../load/go-load.ts'
import type { BulkOptions } from '../load/isolation/bulk.ts'
import type { IsolationCommands } from '../load/isolation/generator.ts'
import { BENCH_VALUE_BYTES, keyName } from '../load/requests.ts'
import { waitUntilIdle, type System } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import { Testbed } from './comparison/testbed.ts'
import { JOB_PREFIX_KEYS, JOBS, type BulkJob } from './isolation/jobs.ts'
import { firstErrors, isolationTable, type IsolationSample } from './isolation/report.ts'
import { storesOf, type BenchContext, type Part, type PartResult } from './part.ts'

const GENERATOR = typeScriptProgram(new URL('../load/isolation/generator.ts', import.meta.url))
/** The TTL is shorter than a job, so that the lock depends on its renewals. */
const FOREGROUND = { rate: 100, keys: 100, valueBytes: BENCH_VALUE_BYTES, timeoutMs: 5_000, ttlSeconds: 3 }
/** A job runs for this multiple of `--seconds`. */
const DURATION_FACTOR = 5
/** Long enough for the foreground client to write all of its keys. */
const WARM_UP_MS = 2_000
const SETTLE_MS_MAX = 2_000
const BULK_TIMEOUT_MS = 60_000
const COMMAND_MS_MAX = 2 * BULK_TIMEOUT_MS

export const isolation: Part = {
  name: 'isolation',
  runs: 'default',
  budgetSeconds: (context) =>
    storesOf(context) *
    (8 + context.isolationKeys / 6_000 + context.isolationJobs.length * (DURATION_FACTOR * context.seconds + 2.5)),
  summary: "small reads, small writes and a lock during another client's bulk job",
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'isolation')
  const samples: IsolationSample[] = []
  for (const store of [context.quorate, context.etcd, context.baseline]) {
    if (store === undefined) continue
    await attempts.make(store.name, async () => {
      for await (const sample of measure(context, store)) samples.push(sample)
    })
  }
  const { rate, timeoutMs, ttlSeconds } = FOREGROUND
  const table = isolationTable(samples.toSorted((a, b) => JOBS.indexOf(a.job) - JOBS.indexOf(b.job)))
  const caption = `A job's prefixes have ${whole(JOB_PREFIX_KEYS)} keys each; the other client sends ${rate} reads and ${rate} writes per second with a timeout of ${timeoutMs / 1_000} s, and holds a lock with a TTL of ${ttlSeconds} s.`
  return {
    title: 'Isolation',
    tables: [{ ...table, caption }],
    notes: [
      `Each store starts with ${whole(context.isolationKeys)} keys. Each job runs once.`,
      ...(context.etcd === undefined ? ['etcd was not measured.'] : []),
      ...samples.flatMap((sample) => firstErrors(sample)),
    ],
    failures: attempts.failures,
    raw: samples,
  }
}

/** Only one store runs at a time, because a bulk job leaves background work that would slow down the others. */
async function* measure(context: BenchContext, store: System): AsyncGenerator<IsolationSample> {
  const isEtcd = store === context.etcd
  const jobs = JOBS.filter(({ name }) => context.isolationJobs.includes(name))
  const testbed = new Testbed(context, { keys: context.isolationKeys, valueBytes: BENCH_VALUE_BYTES })
  const program = isEtcd ? await goProgram(testbed.folder) : GENERATOR
  const foreground = new GeneratorProcess<IsolationCommands>(...program)
  const background = new GeneratorProcess<IsolationCommands>(...program)
  try {
    const subject = (await testbed.start(store, isEtcd ? 'etcd' : 'quorate'))!
    for (const client of [foreground, background])
      await client.call('open', { endpoints: subject.system.urls, module: store.clientModule }, COMMAND_MS_MAX)
    await foreground.call('start', { ...FOREGROUND, lock: 'warm-up' }, COMMAND_MS_MAX)
    await pause(WARM_UP_MS)
    await foreground.call('stop', undefined, COMMAND_MS_MAX)
    for (const job of jobs) {
      context.progress(`${job.title}, ${store.name}`)
      await waitUntilIdle(subject.system, SETTLE_MS_MAX)
      const options = optionsOf(context, job)
      await foreground.call('start', { ...FOREGROUND, lock: `lock-${job.name}` }, COMMAND_MS_MAX)
      const bulk = await background.call('bulk', options, options.seconds * 1_000 + COMMAND_MS_MAX)
      yield { job, store: store.name, bulk, ...(await foreground.call('stop', undefined, COMMAND_MS_MAX)) }
      if (job.name === 'deletions' && job !== jobs.at(-1)) await testbed.writeKeys(subject, context.isolationKeys)
    }
  } finally {
    await Promise.all([foreground.stop(), background.stop(), testbed.stop()])
  }
}

async function goProgram(folder: string): Promise<[string, string[]]> {
  const built = await buildGoLoad(folder, './isolation')
  if ('absent' in built) throw new Error(`no generator of bulk jobs with etcd's Go client: ${built.absent}`)
  return [built.path, []]
}

function optionsOf({ isolationKeys: keys, seconds }: BenchContext, job: BulkJob): BulkOptions {
  const prefixes = Array.from({ length: keys / JOB_PREFIX_KEYS }, (_, at) =>
    keyName(at * JOB_PREFIX_KEYS).slice(0, -Math.log10(JOB_PREFIX_KEYS)),
  )
  return {
    job: job.name,
    callers: job.callers,
    seconds: DURATION_FACTOR * seconds,
    callsMax: job.isSinglePass ? prefixes.length : Number.MAX_SAFE_INTEGER,
    timeoutMs: BULK_TIMEOUT_MS,
    valueBytes: job.valueBytes ?? BENCH_VALUE_BYTES,
    prefixes,
    keysPerPrefix: JOB_PREFIX_KEYS,
  }
}
