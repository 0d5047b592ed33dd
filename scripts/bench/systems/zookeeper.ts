// Debian's ZooKeeper on the Java that comes first in PATH. It syncs its log by default.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { temporaryFolder } from '../cleanup.ts'
import { installPackage } from '../load/npm-clients.ts'
import { outputIfInstalled, runProgram } from '../load/run-program.ts'
import { freePorts, ServerProcess } from './server-process.ts'
import { startedSystem, untilSucceeds, type BasicStore, type RunningNode, type RunningSystem } from './system.ts'

/** Its manifest names the libraries that it needs. */
const JAR = '/usr/share/java/zookeeper.jar'
/** The heap is that of ZooKeeper's start script. Without a logger, a failed start would print no reason. */
const JAVA_OPTIONS = [
  '-Xmx1000m',
  '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
  '--class-path',
  `${JAR}:/usr/share/java/slf4j-simple.jar`,
]
const SETTINGS = [
  // These have no defaults. The values are those of the sample configuration.
  'tickTime=2000',
  'initLimit=10',
  'syncLimit=5',
  // The default allows only 60 connections from one address.
  'maxClientCnxns=0',
  // The admin server would listen on port 8080 of every interface.
  'admin.enableServer=false',
  'clientPortAddress=127.0.0.1',
]
const CLIENT = { name: 'node-zookeeper-client', version: '1.1.3' }

export async function findZooKeeper(): Promise<BasicStore | { readonly absent: string }> {
  if (!existsSync(JAR)) return { absent: `${JAR} does not exist (Debian: apt-get install libzookeeper-java)` }
  const java = await outputIfInstalled('java', ['--version'])
  if (java === undefined) return { absent: 'java is not in PATH (Debian: apt-get install default-jre-headless)' }
  const about = await runProgram('java', [...JAVA_OPTIONS, 'org.apache.zookeeper.version.VersionInfoMain'])
  const installed = await installPackage(temporaryFolder('zookeeper'), CLIENT.name, CLIENT.version)
  if ('absent' in installed) return installed
  return {
    name: 'ZooKeeper',
    version: `${versionIn(about)} on Java ${versionIn(java)}`,
    promises:
      'a write is on the disks of a majority before the response (`forceSync`, the default); a node serves reads from its own state, so reads are not linearizable; default settings, except that the number of connections is unlimited',
    client: `${CLIENT.name} ${CLIENT.version}`,
    library: { name: 'zookeeper', module: installed.path },
    start: (dir, { nodes }) => start(dir, nodes),
  }
}

const versionIn = (output: string): string => /\d[\d.]*/.exec(output)?.[0] ?? 'of unknown version'

async function start(dir: string, count: number): Promise<RunningSystem> {
  // Each node has one port for clients, one for followers and one for elections.
  const ports = await freePorts(3 * count)
  const ids = Array.from({ length: count }, (_, at) => at + 1)
  const members = ids.map((id, at) => `server.${id}=127.0.0.1:${ports[3 * at + 1]}:${ports[3 * at + 2]}`)
  const nodes = ids.map((id, at): RunningNode => {
    const name = `z${id}`
    const url = `tcp://127.0.0.1:${ports[3 * at]}`
    const dataDir = join(dir, name)
    const file = join(dir, `${name}.cfg`)
    mkdirSync(dataDir)
    writeFileSync(join(dataDir, 'myid'), String(id))
    writeFileSync(file, [...SETTINGS, ...members, `dataDir=${dataDir}`, `clientPort=${ports[3 * at]}`].join('\n'))
    const args = [...JAVA_OPTIONS, 'org.apache.zookeeper.server.quorum.QuorumPeerMain', file]
    const process = new ServerProcess('java', args).start()
    return { name, url, dataDir, process, ready: () => untilSucceeds(`${name} to serve`, process, () => roleOf(url)) }
  })
  return startedSystem(dir, nodes, async ({ url }) => (await roleOf(url)) === 'leader')
}

/** Throws if the node does not serve requests. */
async function roleOf(url: string): Promise<string> {
  const { hostname, port } = new URL(url)
  const socket = connect(Number(port), hostname)
  socket.write('srvr')
  const status = await text(socket)
  const role = /^Mode: (\w+)/m.exec(status)?.[1]
  if (role === undefined) throw new Error(`ZooKeeper at ${url} has no role: ${status}`)
  return role
}
