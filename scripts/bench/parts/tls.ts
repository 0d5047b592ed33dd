// Measures the cost of HTTPS. Each cluster serves both HTTPS and plain HTTP, and the same load runs over each in turn,
// so ratios within a round remain valid even if the machine's speed drifts.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { removeFolder, temporaryFolder } from '../cleanup.ts'
import { spread } from '../goals.ts'
import { runClientLoad } from '../load/client-run.ts'
import { GO_LOAD_INSTALL, runGoLoad } from '../load/go-load.ts'
import type { LoadResult } from '../load/load-result.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import { runLoad, targetOf } from '../load/run-load.ts'
import { CpuMeter } from '../measure.ts'
import { pairwiseRatio, summarize } from '../statistics.ts'
import type { RunningNode, RunningSystem, System, TlsFiles } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import { assertClean, DEFAULTS, fillKeys, LEAD_IN_SECONDS } from './drivers.ts'
import type { BenchContext, Part, PartResult, Table } from './part.ts'

const KINDS = ['put', 'get'] as const
const SCHEMES = ['http', 'https'] as const
type Kind = (typeof KINDS)[number]
type Scheme = (typeof SCHEMES)[number]

const CLIENTS = 256
/** Long enough for V8 to compile the hot paths. */
const WARM_UP_SECONDS = 6

interface Request {
  readonly kind: Kind
  readonly seconds: number
  readonly seed: number
}

interface DriveMode {
  readonly name: string
  readonly system: RunningSystem
  /** Calls `onStart` when all connections are open: handshakes are not measured. */
  drive(this: void, scheme: Scheme, request: Request, onStart?: () => void): Promise<LoadResult>
}

interface Measurement {
  readonly way: string
  readonly kind: Kind
  readonly scheme: Scheme
  readonly round: number
  readonly perSecond: number
  /** Total CPU time of the servers per operation, in microseconds. */
  readonly cpu: number
}

export const tls: Part = {
  name: 'tls',
  runs: 'all',
  summary: 'puts and gets a second over https and over plain HTTP',
  estimateSeconds: ({ rounds, seconds }) => 70 + rounds * (seconds + 2.5) * 12,
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'tls')
  const folder = temporaryFolder('tls')
  const files = writeCertificates(folder)
  const systems: RunningSystem[] = []
  const start = async (system: System): Promise<RunningSystem> => {
    const running = await system.start(temporaryFolder(system.name.toLowerCase()), { nodes: 3, tls: files })
    systems.push(running)
    return running
  }
  try {
    const ways = await waysOf(context, files, start)
    for (const way of ways) {
      context.progress(`warming up: ${way.name}`)
      for (const kind of KINDS) await way.drive('https', { kind, seconds: WARM_UP_SECONDS, seed: 0 })
    }
    const measurements: Measurement[] = []
    for (let round = 0; round < context.rounds; round++) {
      for (const kind of KINDS) {
        for (const way of ways) {
          for (const scheme of round % 2 === 0 ? SCHEMES : SCHEMES.toReversed()) {
            const what = `${way.name}, ${kind.toUpperCase()}, ${scheme}, round ${round + 1}`
            const found = await attempts.make(what, () =>
              measure(way, scheme, { kind, round, seconds: context.seconds }),
            )
            if (found === undefined) continue
            measurements.push(found)
            context.progress(`${what}: ${found.perSecond.toFixed(0)} a second, ${found.cpu.toFixed(1)} µs`)
          }
        }
      }
    }
    const tables = [table(measurements)]
    const notes = notesOf(context)
    return { title: 'https', tables, charts: [], goals: [], notes, failures: attempts.failures, raw: measurements }
  } finally {
    await Promise.all(systems.map((system) => system.stop()))
    removeFolder(folder)
  }
}

function writeCertificates(folder: string): TlsFiles {
  const authority = new CertificateAuthority('Quorate benchmark')
  const { cert, key } = authority.issue({ name: 'benchmark', hosts: ['127.0.0.1'] })
  const files = { caFile: join(folder, 'ca.pem'), certFile: join(folder, 'cert.pem'), keyFile: join(folder, 'key.pem') }
  writeFileSync(files.caFile, authority.cert)
  writeFileSync(files.certFile, cert)
  writeFileSync(files.keyFile, key, { mode: 0o600 })
  return files
}

function over(scheme: Scheme, { name, url, secureUrl }: RunningNode): string {
  if (scheme === 'http') return url
  if (secureUrl === undefined) throw new Error(`${name} does not serve https`)
  return secureUrl
}

const share = (value: number): string => value.toFixed(2)

async function waysOf(
  context: BenchContext,
  { caFile }: TlsFiles,
  start: (system: System) => Promise<RunningSystem>,
): Promise<readonly DriveMode[]> {
  const common = { keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES }
  const overHttp = (name: string, system: RunningSystem, dialect: 'quorate' | 'etcd'): DriveMode => ({
    name,
    system,
    drive: (scheme, request, onStart) => {
      const target = { ...targetOf(over(scheme, system.nodes[0]!)), ...(scheme === 'https' ? { caFile } : {}) }
      return runLoad({ ...common, ...request, dialect, targets: [target], connections: CLIENTS }, onStart)
    },
  })
  const ours = await start(context.quorate)
  await fillKeys(context, ours, 'quorate', DEFAULTS)
  const client: DriveMode = {
    name: 'Quorate, TypeScript client',
    system: ours,
    drive: (scheme, request, onStart) => {
      const endpoints = ours.nodes.map((node) => over(scheme, node))
      return runClientLoad({ ...common, ...request, endpoints, callers: CLIENTS, tls: { ca: caFile } }, onStart)
    },
  }
  const ways = [overHttp('Quorate, HTTP', ours, 'quorate'), client]
  if (context.etcd === undefined) return ways
  const theirs = await start(context.etcd)
  await fillKeys(context, theirs, 'etcd', DEFAULTS)
  const { etcdLoad } = context
  if (etcdLoad === undefined) return [...ways, overHttp('etcd, JSON over HTTP', theirs, 'etcd')]
  // Go programs trust the CAs in the file that this variable names.
  process.env['SSL_CERT_FILE'] = caFile
  const go: DriveMode = {
    name: 'etcd, Go client',
    system: theirs,
    drive: (scheme, { kind, ...request }) =>
      runGoLoad(etcdLoad, {
        ...common,
        ...request,
        op: kind,
        clients: CLIENTS,
        endpoints: [over(scheme, theirs.nodes[0]!)],
      }),
  }
  return [...ways, go]
}

async function measure(
  { name, system, drive }: DriveMode,
  scheme: Scheme,
  { round, ...request }: Omit<Request, 'seed'> & { readonly round: number },
): Promise<Measurement> {
  const seeded = { ...request, seed: round + 1 }
  await drive(scheme, { ...seeded, seconds: LEAD_IN_SECONDS })
  let meter = new CpuMeter(system.processes)
  const result = await drive(scheme, seeded, () => {
    meter = new CpuMeter(system.processes)
  })
  assertClean(name, result)
  const micros = Object.values(meter.spent()).reduce((sum, spent) => sum + spent, 0)
  return { way: name, kind: request.kind, scheme, round, perSecond: result.perSecond, cpu: micros / result.operations }
}

function table(measurements: readonly Measurement[]): Table {
  const ways = [...new Set(measurements.map(({ way }) => way))]
  const rows = KINDS.flatMap((kind) =>
    ways.flatMap((way) => {
      const of = (scheme: Scheme): readonly Measurement[] =>
        measurements.filter((found) => found.way === way && found.kind === kind && found.scheme === scheme)
      const pairs = of('https').flatMap((secure) => {
        const plain = of('http').find(({ round }) => round === secure.round)
        return plain === undefined ? [] : [{ secure, plain }]
      })
      if (pairs.length === 0) return []
      const ratio = (value: (found: Measurement) => number): string =>
        spread(
          pairwiseRatio(
            pairs.map(({ secure }) => value(secure)),
            pairs.map(({ plain }) => value(plain)),
          ),
          share,
        )
      const rate = (scheme: Scheme): string => summarize(of(scheme).map(({ perSecond }) => perSecond)).median.toFixed(0)
      const cells = [rate('http'), rate('https'), ratio(({ perSecond }) => perSecond), ratio(({ cpu }) => cpu)]
      return [[kind.toUpperCase(), way, ...cells]]
    }),
  )
  const head = ['', 'way', 'http, a second', 'https, a second', 'https / http', 'CPU time of the servers, https / http']
  return { title: `${CLIENTS} clients`, head, rows }
}

const notesOf = ({ etcd, etcdLoad }: BenchContext): string[] =>
  etcd !== undefined && etcdLoad === undefined
    ? [`the Go client of etcd could not be built (Debian: ${GO_LOAD_INSTALL.etcd}): etcd was measured over JSON.`]
    : []
