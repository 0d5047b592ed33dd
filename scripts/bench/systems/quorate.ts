// Quorate as users run it: `quorate serve` from dist, with default settings.
import { existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { execPath } from 'node:process'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { request } from 'undici'
import type { NodeStatus } from '../../../src/api/json/status.ts'
import { childEnvironment } from '../../../src/cli/dev/dev-plan.ts'
import { VERSION } from '../../../src/version.ts'
import { freePorts, ServerProcess } from './server-process.ts'
import {
  pollMsFor,
  startedSystem,
  until,
  type RunningNode,
  type RunningSystem,
  type StartOptions,
  type System,
} from './system.ts'

/** The environment variables that `quorate dev` and the container image also set. */
const ENVIRONMENT = childEnvironment({})

/** Quorate settings in the benchmark's environment. The nodes inherit them, and the report lists them. */
const SETTINGS = Object.entries(process.env)
  .filter(([name]) => name.startsWith('QUORATE_') && !name.includes('SECRET'))
  .map((setting) => setting.join('='))

/** The built executable. */
const BIN = fileURLToPath(new URL('../../../dist/cli/quorate.cjs', import.meta.url))

/** The bundle that applications import. A release has no other copy of the client. */
const clientBeside = (bin: string): string => new URL('../bundle/client.js', pathToFileURL(bin)).href

export const quorate: System = {
  name: 'Quorate',
  version: `${VERSION} on Node.js ${process.version}`,
  promises:
    'a write is on the disks of a majority (O_DSYNC) and applied before the response; a majority confirms each read, so reads are linearizable; history, digests and sessions are enabled; ' +
    (SETTINGS.length === 0 ? 'default settings, except that there is no ballast file' : SETTINGS.join(', ')),
  cli: BIN,
  clientModule: clientBeside(BIN),
  start,
}

/** Returns the Quorate that is built in another checkout, or the reason why it cannot be used. */
export function baselineIn(checkout: string): System | { readonly absent: string } {
  const bin = resolve(checkout, 'dist/cli/quorate.cjs')
  if (!existsSync(bin)) return { absent: `${bin} does not exist; run "npm install" in that checkout to build it` }
  const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as { readonly version: string }
  return {
    name: `Baseline ${version}`,
    version: `on Node.js ${process.version}`,
    promises: 'another build of Quorate, with the same settings',
    cli: bin,
    clientModule: clientBeside(bin),
    start: (dir, options) => start(dir, { ...options, bin }),
  }
}

async function start(dir: string, options: StartOptions): Promise<RunningSystem> {
  const ports = options.ports ?? (await freePorts(2 * options.nodes))
  const names = Array.from({ length: options.nodes }, (_, at) => `n${at + 1}`)
  const members = names.map((name, at) => `${name}=127.0.0.1:${ports[2 * at + 1]}`).join(',')
  const { certificates } = options
  const tls = certificates ? ['--tls-cert', certificates.certFile, '--tls-key', certificates.keyFile] : []
  const nodes = names.map((name, at) => {
    const dataDir = join(dir, name)
    const [listen, peers] = [`127.0.0.1:${ports[2 * at]}`, `127.0.0.1:${ports[2 * at + 1]}`]
    const identity = ['--name', name, '--data-dir', dataDir, '--initial-cluster', members]
    const addresses = ['--listen', listen, '--peer-listen', peers, '--peer-advertise', peers]
    // Clients with TLS ignore http:// addresses, and would connect to each node to learn its name.
    if (certificates) addresses.push('--advertise', `https://${listen}`)
    const rest = ['--ballast-size', '0', '--log-level', 'warn', ...(options.flags ?? [])]
    const runtime = options.nodeArguments?.(at) ?? []
    const args = [...runtime, options.bin ?? BIN, 'serve', ...identity, ...addresses, ...tls, ...rest]
    const server = new ServerProcess(execPath, args, ENVIRONMENT)
    const started = node(name, `http://${listen}`, dataDir, server.start(), pollMsFor(options.nodes))
    return certificates ? Object.assign(started, { tlsUrl: `https://${listen}` }) : started
  })
  return startedSystem(dir, nodes, async (node) => (await statusOf(node.url))?.role === 'leader')
}

const node = (name: string, url: string, dataDir: string, process: ServerProcess, pollMs: number): RunningNode => ({
  name,
  url,
  dataDir,
  process,
  ready: () =>
    until(
      `${name} at ${url} to be ready`,
      async () => {
        process.assertRunning()
        return (await answers(`${url}/readyz`)) ? true : undefined
      },
      pollMs,
    ).then(() => undefined),
})

/** Returns a node's status, or undefined if it does not respond. */
async function statusOf(url: string): Promise<NodeStatus | undefined> {
  try {
    const response = await request(`${url}/v1/status`, { headersTimeout: 1_000, bodyTimeout: 1_000 })
    const status = (await response.body.json()) as NodeStatus
    return response.statusCode === 200 ? status : undefined
  } catch {
    // The node is down, suspended or starting. The caller will retry.
    return undefined
  }
}

async function answers(url: string): Promise<boolean> {
  try {
    const response = await request(url, { headersTimeout: 1_000, bodyTimeout: 1_000 })
    await response.body.dump()
    return response.statusCode === 200
  } catch {
    // The node is down, suspended or starting. The caller will retry.
    return false
  }
}
