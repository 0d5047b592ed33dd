// A program that bootstraps a cluster whose members have host names, behind a slow name server, and prints the outcome
// as JSON. The last member is dead, and lookups of its name get no response. It must run in new user, network and mount
// namespaces. Its arguments are the number of members and the duration of a lookup in milliseconds.
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { assert } from '../../src/lib/assert.ts'
import { RealNode, until } from './real-cluster.ts'

const [members, lookupMs] = process.argv.slice(2).map(Number)
const names: string[] = Array.from({ length: members }, (_, at) => `n${at + 1}`)
const dead = names.at(-1)
const TYPE_A = 1

assert(execFileSync('ip', ['-o', 'link', 'show', 'up']).length === 0, 'this is not a new network namespace')
execFileSync('ip', ['link', 'set', 'lo', 'up'])
const directory = mkdtempSync(join(tmpdir(), 'quorate-dns-'))
writeFileSync(join(directory, 'resolv.conf'), 'nameserver 127.0.0.53\noptions timeout:30 attempts:5\n')
execFileSync('mount', ['--bind', join(directory, 'resolv.conf'), '/etc/resolv.conf'])

/** A lookup uses one query id for the address, however often the query is resent. */
const lookupsOfDead = new Set<string>()
const server = createSocket('udp4').bind(53, '127.0.0.53')
server.on('message', (query, from) => {
  const name = query.toString('latin1', 13, 13 + query[12])
  const questionEnd = query.indexOf(0, 12) + 5
  const isA = query.readUInt16BE(questionEnd - 4) === TYPE_A
  if (name === dead) {
    if (isA) lookupsOfDead.add(query.toString('hex', 0, 2))
    return
  }
  const header = Buffer.of(query[0], query[1], 0x81, 0x80, 0, 1, 0, Number(isA), 0, 0, 0, 0)
  const record = isA ? [0xc0, 12, 0, TYPE_A, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 11 + names.indexOf(name)] : []
  const response = Buffer.concat([header, query.subarray(12, questionEnd), Buffer.from(record)])
  setTimeout(() => server.send(response, from.port, from.address), lookupMs)
})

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
  console.log(JSON.stringify({ readyMs, status, warning, lookupsOfDead: lookupsOfDead.size }))
} finally {
  await Promise.all(nodes.map((node) => node.stop()))
  rmSync(directory, { recursive: true })
}
process.exit(0)
