// Plans the names, ports, command lines and environments of the nodes of `quorate dev`, and checks the ports before any
// node starts.
import { createServer } from 'node:net'
import { join } from 'node:path'
import { unknownIn } from '../../server/config/unknown-variables.ts'

export interface DevOptions {
  readonly nodes: number
  readonly dataDir: string
  readonly basePort: number
  readonly logLevel: string
}

export interface DevCertificates {
  /** The CA certificate that clients must trust. */
  readonly caFile: string
  readonly certFile: string
  readonly keyFile: string
}

export interface DevNode {
  readonly name: string
  readonly httpPort: number
  readonly peerPort: number
  readonly url: string
  /** Nodes join or leave after the existing nodes have elected a leader. */
  readonly membership: 'stays' | 'joins' | 'leaves'
  /** Arguments of `quorate serve`. */
  readonly args: readonly string[]
}

/**
 * Maps each node that has data to the initial members that it has recorded. The list is empty for a node that joined
 * later.
 */
export type ExistingNodes = ReadonlyMap<string, readonly string[]>

/** Invalid usage, a port in use or an unusable directory. The message includes the remedy. */
export class DevError extends Error {
  override readonly name = 'DevError'
}

export const NODES_MAX = 7
const HOST = '127.0.0.1'
const PORT_STEP = 10

/**
 * Settings for glibc malloc. It uses four arenas, returns the memory of large values to the system, and uses
 * huge pages if they are available.
 */
const GLIBC_MEMORY = {
  MALLOC_ARENA_MAX: '4',
  MALLOC_MMAP_THRESHOLD_: '524288',
  MALLOC_TRIM_THRESHOLD_: '33554432',
  GLIBC_TUNABLES: 'glibc.malloc.hugetlb=1',
}

/** A development cluster holds little data. The defaults of `quorate serve` would preallocate 96 MiB for each node. */
const SMALL_PREALLOCATION = { QUORATE_LOG_SEGMENT_SIZE: '4MiB', QUORATE_BALLAST_SIZE: '0' }

/** V8 settings: one helper thread, and a 16 MiB semi-space. */
const V8_OPTIONS = ['--v8-pool-size=1', '--max-semi-space-size=16']

/** Settings that differ per node and therefore must not be inherited. */
const PER_NODE_VARIABLES = [
  'QUORATE_CONFIG',
  'QUORATE_NAME',
  'QUORATE_DATA_DIR',
  'QUORATE_LISTEN',
  'QUORATE_PEER_LISTEN',
  'QUORATE_INITIAL_CLUSTER',
  'QUORATE_JOIN',
  'QUORATE_WHEN_LOST',
  'QUORATE_ADVERTISE',
  'QUORATE_PEER_ADVERTISE',
  'QUORATE_TLS',
  'QUORATE_LOG_FORMAT',
]

/** The secret has a directory of its own, which can be hidden from Git. */
export const peerSecretPath = (dataDir: string): string => join(dataDir, 'secret', 'peer-secret')

export const nodeNames = (count: number): readonly string[] => Array.from({ length: count }, (_, at) => `n${at + 1}`)

/** If no node has data, the nodes bootstrap a new cluster. */
export function planNodes(
  options: DevOptions,
  existing: ExistingNodes = new Map(),
  certificates?: DevCertificates,
): readonly DevNode[] {
  const { nodes, basePort, dataDir, logLevel } = options
  const wanted = nodeNames(nodes)
  const names = [...new Set([...wanted, ...existing.keys()])].sort()
  const httpPort = (name: string): number => basePort + (Number(name.slice(1)) - 1) * PORT_STEP
  const peerAddress = (name: string): string => `${HOST}:${httpPort(name) + 1}`
  const lastPort = httpPort(names.at(-1)!) + 1
  if (lastPort > 65_535) {
    throw new DevError(`--base-port ${basePort} is too high: ${names.length} nodes need ports up to ${lastPort}`)
  }
  return names.map((name) => {
    const initialMembers = existing.size === 0 ? wanted : (existing.get(name) ?? [])
    const others = names.filter((other) => other !== name)
    const cluster =
      initialMembers.length > 0
        ? `--initial-cluster=${initialMembers.map((initialMember) => `${initialMember}=${peerAddress(initialMember)}`).join(',')}`
        : `--join=${others.map(peerAddress).join(',')}`
    const own = [`--name=${name}`, `--data-dir=${join(dataDir, name)}`]
    const listen = [`--listen=${HOST}:${httpPort(name)}`, `--peer-listen=${peerAddress(name)}`]
    const shared = [`--log-level=${logLevel}`, '--log-format=pretty', '--upgrade=auto', '--when-lost=rejoin']
    shared.push(`--generated-secret-file=${peerSecretPath(dataDir)}`)
    return {
      name,
      httpPort: httpPort(name),
      peerPort: httpPort(name) + 1,
      url: `http://${HOST}:${httpPort(name)}`,
      membership: wanted.includes(name) ? (existing.size === 0 || existing.has(name) ? 'stays' : 'joins') : 'leaves',
      args: [...own, ...listen, cluster, ...shared, ...tlsFlags(httpPort(name), certificates)],
    }
  })
}

/** The nodes also accept plain HTTP, which `quorate dev` itself uses. */
const tlsFlags = (port: number, certificates: DevCertificates | undefined): readonly string[] =>
  certificates === undefined
    ? []
    : [
        `--tls-cert=${certificates.certFile}`,
        `--tls-key=${certificates.keyFile}`,
        '--tls=accept',
        `--advertise=https://${HOST}:${port}`,
      ]

/**
 * Returns the environment for the nodes: `env` without the per-node variables, plus the glibc and V8 settings that must
 * be set before a process starts. More arenas or a larger semi-space would use more memory
 * (src/cli/README.md#malloc), and more V8 helper threads would compete with the main thread
 * (src/cli/README.md#v8).
 *
 * Unknown variables are removed too. `serve` would reject some of them, but a developer's shell has those of the
 * application.
 */
export function childEnvironment(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  // The user's options come last, so that they take precedence.
  const nodeOptions = [...V8_OPTIONS, env['NODE_OPTIONS'] ?? ''].join(' ').trim()
  const copy: NodeJS.ProcessEnv = { ...GLIBC_MEMORY, ...SMALL_PREALLOCATION, ...env, NODE_OPTIONS: nodeOptions }
  for (const variable of [...PER_NODE_VARIABLES, ...unknownIn(env)]) delete copy[variable]
  return copy
}

/** Throws a DevError if a port is in use. */
export async function checkPorts(nodes: readonly DevNode[]): Promise<void> {
  for (const { name, httpPort, peerPort } of nodes) {
    for (const port of [httpPort, peerPort]) {
      const reason = await tryListen(port)
      if (reason === undefined) continue
      throw new DevError(
        `port ${port}, which ${name} needs, cannot be used (${reason}). Stop the process that is using it, or choose other ports with --base-port`,
      )
    }
  }
}

function tryListen(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message))
    server.listen({ host: HOST, port, exclusive: true }, () => server.close(() => resolve(undefined)))
  })
}
