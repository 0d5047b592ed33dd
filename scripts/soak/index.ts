// npm run soak: runs a cluster and a few services under an ordinary load, and checks that nothing keeps growing.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf } from '../../src/lib/errors.ts'
import { MemoryProbes } from '../../test/support/probed-memory.ts'
import { cleanUpAtExit, temporaryFolder } from '../bench/cleanup.ts'
import { GeneratorProcess, typeScriptProgram } from '../bench/load/generator-process.ts'
import { installEtcd3 } from '../bench/load/npm-clients.ts'
import { runProgram } from '../bench/load/run-program.ts'
import { baselineIn } from '../bench/systems/quorate.ts'
import { parseCommandLine } from '../command-line.ts'
import { continuedGrowth, exceededCeilings, valuesOf } from './bounds.ts'
import { chartOf } from './chart.ts'
import { startCluster, type SoakCluster } from './cluster.ts'
import { FAST_PACE, realPace, SERVICES, STEPS } from './pace.ts'
import { childrenOf, FIGURES, Recording, type SoakFigure, type SoakProcess } from './recording.ts'
import type { ServiceCommands } from './service.ts'

const HELP = `npm run soak -- [OPTIONS]

Runs three nodes and three services that mostly read. Exits with 1 if a call fails, a lock is lost, or a process
exceeds its bounds. Needs Linux, and installs the npm package etcd3 into a temporary directory.

  --minutes N      how long to run at the real pace (default: 120)
  --fast           run 36,000 writes without pauses instead, with limits that fill within minutes
  --checkout DIR   test the nodes and the client that are built in another checkout
  --out DIR        where to write soak.json and soak.svg, after every step (default: soak-results)
`
const SCRAPE_EVERY_MS = 15_000
/** The time that a step may take beyond its pauses. */
const STEP_TIMEOUT_MS = 300_000

function reject(reason: string): never {
  console.error(reason)
  process.exit(2)
}

const options = parseCommandLine(HELP, {
  options: {
    minutes: { type: 'string' },
    fast: { type: 'boolean' },
    checkout: { type: 'string', default: '.' },
    out: { type: 'string', default: 'soak-results' },
    help: { type: 'boolean', short: 'h' },
  },
})
const minutes = Number(options.minutes ?? 120)
if (!(minutes >= 1 && minutes < Infinity)) reject(`--minutes must be a number of at least 1, not "${options.minutes}".`)
if (options.fast === true && options.minutes !== undefined) reject('--fast has a fixed length; omit --minutes.')
if (process.platform !== 'linux') reject('The soak needs Linux, because it reads /proc.')
const pace = options.fast === true ? FAST_PACE : realPace(minutes)
const product = baselineIn(options.checkout)
if ('absent' in product) reject(product.absent)

cleanUpAtExit()
mkdirSync(options.out, { recursive: true })
const directory = temporaryFolder('soak')
const etcd3 = await installEtcd3(temporaryFolder('etcd3'))
if ('absent' in etcd3) reject(`etcd3 cannot be installed: ${etcd3.absent}`)
const probes = new MemoryProbes(directory)
for (const name of Object.keys(process.env)) if (name.startsWith('QUORATE_')) delete process.env[name]
Object.assign(process.env, probes.environment)
const recording = new Recording(probes)
const problems: string[] = []
const note = (error: unknown): void => void problems.push(messageOf(error))

function processesOf({ nodes, backups }: SoakCluster): SoakProcess[] {
  return nodes.flatMap(({ name, server, dataDir }): SoakProcess[] => {
    server.assertRunning()
    return [
      { name, kind: 'node', pid: server.pid, directory: dataDir, reservedMiB: pace.cacheMiB },
      ...childrenOf(server.pid).map((pid): SoakProcess => ({
        name: `${name} backups`,
        kind: 'backups',
        pid,
        directory: backups,
      })),
    ]
  })
}

function save(): void {
  const { series } = recording
  writeFileSync(
    join(options.out, 'soak.json'),
    `${JSON.stringify({ node: process.version, pace, problems, series })}\n`,
  )
  writeFileSync(join(options.out, 'soak.svg'), chartOf(series))
}

async function run(bin: string, clientModule: string, etcd3Module: string): Promise<void> {
  const cluster = await startCluster(bin, directory, pace.nodeFlags)
  setInterval(() => void cluster.scrape().catch(note), SCRAPE_EVERY_MS)
  const services = Array.from({ length: SERVICES }, (_, at) => ({
    name: `service${at + 1}`,
    program: new GeneratorProcess<ServiceCommands>(...typeScriptProgram(new URL('service.ts', import.meta.url))),
  }))
  for (const { name, program } of services)
    await program.call('open', { ...cluster.access, name, clientModule, etcd3Module }, STEP_TIMEOUT_MS)
  const timeoutMs = pace.roundsPerStep * pace.roundMs + STEP_TIMEOUT_MS
  for (let step = 1; step <= STEPS; step++) {
    const leaders = (await Promise.all(services.map(({ program }) => program.call('step', pace, timeoutMs)))).filter(
      Boolean,
    )
    if (leaders.length !== 1) note(`${leaders.length} services are the leader`)
    for (const one of processesOf(cluster)) await recording.sample(step, one)
    for (const { name, program } of services) await recording.sample(step, { name, kind: 'service', pid: program.pid })
    problems.push(...recording.series.flatMap((series) => exceededCeilings(series, pace)))
    if (problems.length > 0) return
    save()
    if (step === 1 || step % 5 === 0)
      console.error(`step ${step} of ${STEPS}: ${step * SERVICES * pace.roundsPerStep} writes`)
  }
  problems.push(...recording.series.flatMap((series) => continuedGrowth(series, pace)))
  await runProgram(process.execPath, cluster.verifyArguments)
}

await run(product.cli!, product.clientModule!, etcd3.path).catch(note)
save()
const peaks: Record<string, Record<string, number>> = {}
for (const series of recording.series)
  for (const [figure, title] of Object.entries(FIGURES))
    for (const value of valuesOf(series, figure as SoakFigure))
      (peaks[series.name] ??= {})[title] = Math.max(peaks[series.name]?.[title] ?? 0, Math.round(value))
console.log('The highest values:')
console.table(peaks)
console.log(
  [...problems, `The soak ${problems.length > 0 ? 'failed' : 'passed'}. See ${join(options.out, 'soak.svg')}.`].join(
    '\n',
  ),
)
process.exit(problems.length > 0 ? 1 : 0)
