// The etcd that comes first in PATH, with default settings except for the quota.
import { join } from 'node:path'
import { request } from 'undici'
import { outputIfInstalled } from '../load/run-program.ts'
import { freePorts, ServerProcess } from './server-process.ts'
import { startedSystem, until, type RunningNode, type RunningSystem, type StartOptions, type System } from './system.ts'

/** The maximum that etcd recommends. Large runs exceed the default of 2 GiB. */
const QUOTA_BYTES = 8 * 1024 ** 3

/** Returns undefined if etcd is not installed. */
export async function findEtcd(): Promise<System | undefined> {
  const output = await outputIfInstalled('etcd', ['--version'])
  if (output === undefined) return undefined
  return {
    name: 'etcd',
    version: /etcd Version: (\S+)/.exec(output)?.[1] ?? 'of unknown version',
    promises:
      'a write is on the disks of a majority (fdatasync of its log) and applied before the response; a majority confirms each read, so reads are linearizable; default settings, except for a quota of 8 GiB',
    start,
  }
}

async function start(dir: string, options: StartOptions): Promise<RunningSystem> {
  const ports = options.ports ?? (await freePorts(3 * options.nodes))
  const { certificates } = options
  const tls = certificates ? ['--cert-file', certificates.certFile, '--key-file', certificates.keyFile] : []
  const names = Array.from({ length: options.nodes }, (_, at) => `m${at + 1}`)
  const peerUrlOf = (at: number): string => `http://127.0.0.1:${ports[2 * at + 1]}`
  const members = names.map((name, at) => `${name}=${peerUrlOf(at)}`).join(',')
  const nodes = names.map((name, at) => {
    const dataDir = join(dir, name)
    const url = `http://127.0.0.1:${ports[2 * at]}`
    const tlsUrl = `https://127.0.0.1:${ports[2 * options.nodes + at]}`
    const identity = ['--name', name, '--data-dir', dataDir, '--initial-cluster', members]
    const clients = [
      '--listen-client-urls',
      certificates ? `${url},${tlsUrl}` : url,
      '--advertise-client-urls',
      certificates ? tlsUrl : url,
      ...tls,
    ]
    const peers = ['--listen-peer-urls', peerUrlOf(at), '--initial-advertise-peer-urls', peerUrlOf(at)]
    const rest = ['--quota-backend-bytes', String(QUOTA_BYTES), '--logger', 'zap', '--log-level', 'warn']
    const started = node(
      name,
      url,
      dataDir,
      new ServerProcess('etcd', [...identity, ...clients, ...peers, ...rest, ...(options.flags ?? [])]).start(),
    )
    return certificates ? Object.assign(started, { tlsUrl }) : started
  })
  return startedSystem(dir, nodes, isLeader)
}

const node = (name: string, url: string, dataDir: string, process: ServerProcess): RunningNode => ({
  name,
  url,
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
