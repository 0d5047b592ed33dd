// A program that bootstraps a cluster whose members have host names, behind a slow name server, and prints the outcome
// as JSON. The last member is dead, and lookups of its name get no response. It must run in new user, network and mount
// namespaces. Its arguments are the number of members and the duration of a lookup in milliseconds.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { RealNode, until } from './real-cluster.ts'
import { startNameServer } from './slow-name-server.ts'

const [members, lookupMs] = process.argv.slice(2).map(Number)
const names: string[] = Array.from({ length: members }, (_, at) => `n${at + 1}`)
const dead = names.at(-1)
const directory = mkdtempSync(join(tmpdir(), 'quorate-dns-'))
const lookupsOf = startNameServer(directory, names.slice(0, -1), lookupMs)

const nodes = names.slice(0, -1).map((name, at) => {
  const [host, dataDir] = [`127.0.0.${11 + at}`, join(directory, name)]
  const args = ['--name', name, '--data-dir', dataDir, '--ballast-size', '0']
  args.push('--listen', `${host}:7700`, '--peer-listen', `${host}:7701`)
  args.push('--initial-cluster', names.map((member) => `${member}=${member}:7701`).join(','))
  return new RealNode(name, `http://${host}:7700`, dataDir, args)
})
const startedAtMs = performance.now()
try {
  for (const node of nodes) node.start([], { QUORATE_PEER_SECRET: 'a'.repeat(32) })
  await Promise.all(nodes.map((node) => node.ready()))
  const readyMs = Math.round(performance.now() - startedAtMs)
  const { status } = await nodes[0].http('PUT', '/v1/kv/key', 'value')
  const warning = await until(
    'the log names DNS',
    () => new RegExp(`cannot reach ${dead}.*?DNS[^"]*`).exec(nodes[0].output)?.[0],
  )
  console.log(JSON.stringify({ readyMs, status, warning, lookupsOfDead: lookupsOf(dead) }))
} finally {
  await Promise.all(nodes.map((node) => node.stop()))
  rmSync(directory, { recursive: true })
}
process.exit(0)
