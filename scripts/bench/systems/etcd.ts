// etcd from Debian's package, with default settings except for the quota.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { request } from 'undici'
import { freePorts, ServerProcess } from './server-process.ts'
import { peerAddresses, startedSystem, until } from './system.ts'
import type { RunningNode, RunningSystem, StartOptions, System } from './system.ts'

export const ETCD_INSTALL = 'apt-get install etcd-server etcd-client'

/** The maximum that etcd recommends. Large runs exceed the default of 2 GiB. */
const QUOTA_BYTES = 8 * 1024 ** 3

/** Returns undefined if etcd is not installed. */
export async function findEtcd(): Promise<System | undefined> {
  try {
    const { stdout } = await promisify(execFile)('etcd', ['--version'])
    const version = /etcd Version: (\S+)/.exec(stdout)?.[1] ?? 'of unknown version'
    return {
      name: 'etcd',
      version,
      promises:
        'a write is on the disks of a majority (fdatasync of its log) and applied before the answer; a majority confirms each read, so reads are linearizable; default settings, except for a quota of 8 GiB and a log of warnings only',
      start,
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

async function start(dir: string, options: StartOptions): Promise<RunningSystem> {
  const ports = await freePorts(3 * options.nodes)
  const doors = await peerAddresses(ports, options)
  const members = doors.map((door, at) => `m${at + 1}=http://127.0.0.1:${door}`).join(',')
  const nodes = doors.map((door, at) => {
    const name = `m${at + 1}`
    const dataDir = join(dir, name)
    const url = `http://127.0.0.1:${ports[2 * at]}`
    const identity = ['--name', name, '--data-dir', dataDir, '--initial-cluster', members]
    const { tls } = options
    // Use a separate port: when etcd 3.4 serves HTTP and HTTPS on one port, some members close every plaintext gRPC
    // connection.
    const secureUrl = `https://127.0.0.1:${ports[2 * options.nodes + at]}`
    const listens = tls === undefined ? url : `${url},${secureUrl}`
    const secure = tls === undefined ? [] : ['--cert-file', tls.certFile, '--key-file', tls.keyFile]
    const clients = ['--listen-client-urls', listens, '--advertise-client-urls', url, ...secure]
    const peers = ['--listen-peer-urls', `http://127.0.0.1:${ports[2 * at + 1]}`]
    const announced = ['--initial-advertise-peer-urls', `http://127.0.0.1:${door}`]
    const rest = ['--quota-backend-bytes', String(QUOTA_BYTES), '--logger', 'zap', '--log-level', 'warn']
    const server = new ServerProcess('etcd', [
      ...identity,
      ...clients,
      ...peers,
      ...announced,
      ...rest,
      ...(options.flags ?? []),
    ])
    return node(name, url, dataDir, server.start(), tls && secureUrl)
  })
  return startedSystem(dir, nodes, isLeader)
}

const node = (name: string, url: string, dataDir: string, process: ServerProcess, secureUrl?: string): RunningNode => ({
  name,
  url,
  secureUrl,
  dataDir,
  process,
  ready: () =>
    until(`${name} at ${url} to be healthy`, async () => {
      process.assertRunning()
      // etcd's health check is a linearizable read.
      const health = await ask(`${url}/health`, 'GET')
      return health?.['health'] === 'true' ? true : undefined
    }).then(() => undefined),
})

async function isLeader({ url }: RunningNode): Promise<boolean> {
  const status = await ask(`${url}/v3/maintenance/status`, 'POST')
  const header = status?.['header'] as Record<string, unknown> | undefined
  return header !== undefined && header['member_id'] === status?.['leader']
}

async function ask(url: string, method: 'GET' | 'POST'): Promise<Record<string, unknown> | undefined> {
  try {
    const body = method === 'POST' ? '{}' : null
    const response = await request(url, { method, body, headersTimeout: 1_000, bodyTimeout: 1_000 })
    const json = (await response.body.json()) as Record<string, unknown>
    return response.statusCode === 200 ? json : undefined
  } catch {
    // The node is down, suspended or starting. The caller will retry.
    return undefined
  }
}
