// Measures the latency of a steady load while long listings and backups run. Several builds can be compared.
import { execFile } from 'node:child_process'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import { cleanUpAtExit, killAtExit, temporaryFolder } from '../cleanup.ts'
import { spread } from '../goals.ts'
import { Load } from '../load/load.ts'
import { BENCH_VALUE_BYTES } from '../load/requests.ts'
import { targetOf } from '../load/run-load.ts'
import { assertClean, fillKeys } from '../parts/drivers.ts'
import { summarize } from '../statistics.ts'
import { BIN, quorate } from '../systems/quorate.ts'
import { waitUntilIdle } from '../systems/system.ts'
import type { RunningSystem } from '../systems/system.ts'
import { parseCommandLine } from '../../command-line.ts'

const HELP = `npm run build && npx tsx scripts/bench/standalone/background-cost.ts [--rounds 5] [--seconds 8] [--puts 2000] [--alone] [--against EXECUTABLE]...

Sends --puts writes per second, and twice as many reads, to the leader of three nodes (or to one node with --alone), while
continuously listing and backing up its 100,000 keys. Prints the latencies and the throughput of listings and backups.
If the median latency is close to p99, the machine is overloaded: lower --puts.
--against takes the path to dist/cli/quorate.cjs of another build to compare with. Requires curl.
`
const {
  rounds,
  seconds,
  puts: putRate,
  alone,
  against,
} = parseCommandLine(HELP, {
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '8' },
    puts: { type: 'string', default: '2000' },
    alone: { type: 'boolean', default: false },
    against: { type: 'string', multiple: true, default: [] },
    help: { type: 'boolean', default: false },
  },
})
const DATA = { keys: 100_000, valueBytes: BENCH_VALUE_BYTES }
/** A busy node accepts only one connection per event loop iteration, so the load gets this long to connect first. */
const HEAD_START_MS = 300
/** curl's exit code for a timeout. */
const CURL_TIMEOUT = 28

/** Resolves with the median and p99, in milliseconds. */
async function steady(url: string, kind: 'put' | 'get', rate: number): Promise<readonly [number, number]> {
  const fixed = { dialect: 'quorate', connections: 64, seed: 1, timeoutMs: 10_000, isPrecise: false } as const
  const load = new Load({ ...DATA, ...fixed, targets: [targetOf(url)], kind, rate, seconds: Number(seconds) })
  const { p50, p99 } = assertClean(kind, await load.run()).latency
  return [p50 / 1_000, p99 / 1_000]
}

/** Downloads a URL repeatedly for one round. Returns megabytes per second. */
async function endless(address: string): Promise<number> {
  const endMs = performance.now() + 1_000 * Number(seconds)
  await setTimeout(HEAD_START_MS)
  let bytes = 0
  for (let leftMs; (leftMs = Math.floor(endMs - performance.now())) > 0;) {
    const flags = ['-sf', '-o', '/dev/null', '-w', '%{size_download}', '-H', 'Accept: application/x-ndjson']
    const reading = promisify(execFile)('curl', [...flags, '--max-time', String(leftMs / 1_000), address])
    const forget = killAtExit(reading.child)
    const { stdout } = await reading.catch((error: { readonly code: unknown; readonly stdout: string }) => {
      if (error.code === CURL_TIMEOUT) return error
      throw new Error(`cannot read ${address}`, { cause: error })
    })
    forget()
    bytes += Number(stdout)
  }
  return bytes / 1e6 / Number(seconds)
}

async function measure(system: RunningSystem): Promise<Record<string, number>> {
  const url = system.urls[0]!
  await waitUntilIdle(system)
  const [puts, gets, listed, saved] = await Promise.all([
    steady(url, 'put', Number(putRate)),
    steady(url, 'get', 2 * Number(putRate)),
    endless(`${url}/v1/kv?prefix=bench/`),
    endless(`${url}/v1/backup`),
  ])
  return {
    'put, median ms': puts[0],
    'put, p99 ms': puts[1],
    'get, median ms': gets[0],
    'get, p99 ms': gets[1],
    'listings, MB/s': listed,
    'backups, MB/s': saved,
  }
}

cleanUpAtExit()
const builds = []
for (const bin of [BIN, ...against]) {
  const system = await quorate.start(temporaryFolder('background'), { nodes: alone ? 1 : 3, bin })
  await fillKeys({ etcdLoad: undefined }, system, 'quorate', DATA)
  // JIT warm-up.
  await measure(system)
  builds.push({ bin, system, samples: [] as Record<string, number>[] })
}
for (let round = 1; round <= Number(rounds); round++) {
  console.error(`round ${round} of ${rounds}`)
  for (const { system, samples } of round % 2 === 0 ? builds.toReversed() : builds) samples.push(await measure(system))
}
for (const { bin, system, samples } of builds) {
  console.log(bin)
  for (const name of Object.keys(samples[0]!))
    console.log(`  ${name}: ${spread(summarize(samples.map((one) => one[name]!)), (value) => value.toFixed(1))}`)
  await system.stop()
}
