// Measures the cost of peer encryption by alternating between two three-node clusters, with and without a peer secret.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { cleanUpAtExit, temporaryFolder } from './bench/cleanup.ts'
import { runLoad, targetOf } from './bench/load/run-load.ts'
import { CpuMeter } from './bench/measure.ts'
import { assertClean, DEFAULTS } from './bench/parts/drivers.ts'
import { pairwiseRatio, median } from './bench/statistics.ts'
import { quorate } from './bench/systems/quorate.ts'
import type { RunningSystem } from './bench/systems/system.ts'
import { parseCommandLine } from './command-line.ts'

const HELP = `npm run build && npx tsx scripts/encryption-cost.ts [--rounds 10]

Prints puts a second over HTTP, and the CPU time of all nodes for a put: with encryption, without, and the ratio.
`
const { rounds } = parseCommandLine(HELP, {
  options: { rounds: { type: 'string', default: '10' }, help: { type: 'boolean', default: false } },
})
const WARM_UP_SECONDS = 8
const SECONDS = 2
/** A rate so low that puts rarely share a log entry, which is the worst case for encryption. */
const STEADY_RATE = 300

interface Sample {
  readonly perSecond: number
  readonly cpuMicros: number
}

async function put({ urls, processes }: RunningSystem, rate: number, seconds: number): Promise<Sample> {
  const request = {
    ...DEFAULTS,
    kind: 'put',
    rate,
    seconds,
    connections: DEFAULTS.clients,
    dialect: 'quorate',
  } as const
  let meter = new CpuMeter(processes)
  const result = await runLoad({ ...request, targets: [targetOf(urls[0]!)] }, () => (meter = new CpuMeter(processes)))
  const { operations, perSecond } = assertClean('puts', result)
  return { perSecond, cpuMicros: Object.values(meter.spent()).reduce((sum, micros) => sum + micros, 0) / operations }
}

function report(what: string, encrypted: readonly number[], plain: readonly number[]): void {
  const ratio = pairwiseRatio(encrypted, plain)
  const [median1, median2] = [median(encrypted), median(plain)].map(Math.round)
  const range = `${ratio.min.toFixed(2)} to ${ratio.max.toFixed(2)}`
  console.log(`${what}: ${median1} encrypted, ${median2} plain, ratio ${ratio.median.toFixed(2)} (${range})`)
}

cleanUpAtExit()
const secret = join(temporaryFolder('secret'), 'secret')
writeFileSync(secret, 'a secret of all members')
const systems = [
  await quorate.start(temporaryFolder('encrypted'), { nodes: 3, flags: ['--peer-secret-file', secret] }),
  await quorate.start(temporaryFolder('plain'), { nodes: 3 }),
]
for (const system of systems) await put(system, 0, WARM_UP_SECONDS)
for (const rate of [0, STEADY_RATE]) {
  const samples: Sample[][] = [[], []]
  for (let round = 0; round < Number(rounds); round++)
    // The order changes with each round.
    for (const at of round % 2 === 0 ? [0, 1] : [1, 0]) samples[at]!.push(await put(systems[at]!, rate, SECONDS))
  const [encrypted, plain] = samples
  for (const [what, name] of [
    ['puts a second', 'perSecond'],
    ['CPU microseconds a put', 'cpuMicros'],
  ] as const)
    report(
      `${rate === 0 ? 'at saturation' : `${rate} a second`}, ${what}`,
      encrypted!.map((one) => one[name]),
      plain!.map((one) => one[name]),
    )
}
await Promise.all(systems.map((system) => system.stop()))
