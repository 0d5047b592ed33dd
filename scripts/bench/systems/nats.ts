// The nats-server that comes first in PATH, with one JetStream KV bucket that syncs every write.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { temporaryFolder } from '../cleanup.ts'
import { bucketLeader } from '../load/nats.ts'
import { installPackage } from '../load/npm-clients.ts'
import { outputIfInstalled } from '../load/run-program.ts'
import { freePorts, ServerProcess } from './server-process.ts'
import { startedSystem, untilSucceeds, type BasicStore, type RunningNode, type RunningSystem } from './system.ts'

/** 2.9 has no `sync_interval`, and the first releases of 2.10 do not apply it to the Raft log. */
const VERSION_MIN = '2.11'
const CLIENT = { name: '@nats-io/kv', version: '3.4.0', transport: '@nats-io/transport-node@3.5.0' }

export async function findNats(): Promise<BasicStore | { readonly absent: string }> {
  const output = await outputIfInstalled('nats-server', ['--version'])
  if (output === undefined) return { absent: 'nats-server is not in PATH' }
  const version = /\d+\.\d+\.\d+/.exec(output)?.[0]
  if (version === undefined || version.localeCompare(VERSION_MIN, 'en', { numeric: true }) < 0)
    return { absent: `syncing every write needs nats-server ${VERSION_MIN} or later, but PATH has "${output.trim()}"` }
  const installed = await installPackage(temporaryFolder('nats'), CLIENT.name, CLIENT.version, [CLIENT.transport])
  if ('absent' in installed) return installed
  return {
    name: 'NATS KV',
    version,
    promises:
      'a write is on the disks of a majority before the response (`sync_interval: always`, whereas the default syncs every two minutes); the leader serves reads without confirming them (`allow_direct` is off), so reads are not linearizable; a JetStream bucket with three replicas',
    client: `${CLIENT.name} ${CLIENT.version}`,
    library: { name: 'nats', module: installed.path },
    start: (dir, { nodes }) => start(installed.path, dir, nodes),
  }
}

async function start(module: string, dir: string, count: number): Promise<RunningSystem> {
  const ports = await freePorts(2 * count)
  const names = Array.from({ length: count }, (_, at) => `s${at + 1}`)
  const peerAddresses = names.map((_, at) => `127.0.0.1:${ports[2 * at + 1]}`)
  const nodes = names.map((name, at): RunningNode => {
    const address = `127.0.0.1:${ports[2 * at]}`
    const url = `nats://${address}`
    const dataDir = join(dir, name)
    const routes = peerAddresses.toSpliced(at, 1).map((peer) => `nats-route://${peer}`)
    const settings = {
      server_name: name,
      listen: address,
      jetstream: { store_dir: dataDir, sync_interval: 'always' },
      cluster: { name: 'bench', listen: peerAddresses[at], routes },
    }
    const file = join(dir, `${name}.json`)
    writeFileSync(file, JSON.stringify(settings))
    const process = new ServerProcess('nats-server', ['--config', file]).start()
    const ready = () => untilSucceeds(`${name} to serve the bucket`, process, () => bucketLeader(module, url))
    return { name, url, dataDir, process, ready }
  })
  return startedSystem(dir, nodes, async ({ name, url }) => (await bucketLeader(module, url)) === name)
}
