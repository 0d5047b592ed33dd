// A program that uses clients and the CLI with default settings behind a slow name server, and prints the outcome as
// JSON. It must run in new user, network and mount namespaces. Its argument is the lookup time in milliseconds.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Client } from '../../src/client/index.ts'
import { BIN, RealNode } from './real-cluster.ts'
import { startNameServer } from './slow-name-server.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-dns-'))
const lookupsOf = startNameServer(directory, ['n1', 'dead'], Number(process.argv[2]))
const [dataDir, url] = [join(directory, 'n1'), 'http://n1:7700']
const args = ['--name', 'n1', '--data-dir', dataDir, '--ballast-size', '0']
args.push('--listen', '127.0.0.11:7700', '--advertise', url)
args.push('--peer-listen', '127.0.0.11:7701', '--initial-cluster', 'n1=127.0.0.11:7701')
const node = new RealNode('n1', 'http://127.0.0.11:7700', dataDir, args)
try {
  node.start([], { QUORATE_PEER_SECRET: 'a'.repeat(32) })
  await node.ready()
  const open = (): Client => new Client({ endpoints: [url, 'http://dead:7700'], followAdvertised: false })
  const [impatient] = await Promise.all([
    open().get('key', { timeoutMs: 2_500 }).then(String, String),
    open().put('key', 'value'),
    open().lock('lock', { waitMs: 0, onProblem: () => {} }),
    open().lease({ ttlMs: 5_000 }),
    open().watch({ key: 'key', initial: true }).next(),
    promisify(execFile)(process.execPath, [BIN, 'put', 'other', 'value', '--endpoints', url]),
  ])
  const lookups = { n1: lookupsOf('n1'), dead: lookupsOf('dead') }
  // This connection uses the known address, because the call would not outlast a lookup.
  const known = await new Client({ endpoints: url, timeoutMs: 4_000 }).get('other')
  console.log(JSON.stringify({ impatient, lookups, value: known?.text() }))
} finally {
  await node.stop()
  rmSync(directory, { recursive: true })
}
process.exit(0)
