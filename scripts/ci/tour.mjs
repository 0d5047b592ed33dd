// Uses each part of the built product that depends on the operating system. It needs only Node.js.
//
//   npm run build && node scripts/ci/tour.mjs
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { startNode } from 'quorate'
import { Client } from 'quorate/client'
import { testCluster } from 'quorate/testing'
import {
  eventually,
  freePorts,
  isPortFree,
  outputOf,
  pathOf,
  removeDirectory,
  run,
  start,
  step,
  STEP_MS,
} from './tour-support.mjs'

const VALUE = 'première\r\nligne'
/** Nodes are 10 ports apart, and the ports of a store are 100 higher. */
const firstPort = await freePorts(130)
const httpPortOf = (number) => firstPort + 10 * (number - 1)
const urlOf = (number) => `http://127.0.0.1:${httpPortOf(number)}`
const peerOf = (number) => `127.0.0.1:${httpPortOf(number) + 1}`
const MEMBERS = [1, 2, 3]
const endpoints = MEMBERS.map(urlOf).join()
const CONNECTION = ['--endpoints', endpoints, '--timeout', '60s']
const quorate = (...args) => run(...args, ...CONNECTION)
const nodes = new Map()

async function serve(number, members, settings = {}) {
  const flags = Object.entries({
    name: `n${number}`,
    'data-dir': pathOf(`n${number}`),
    listen: `127.0.0.1:${httpPortOf(number)}`,
    'peer-listen': peerOf(number),
    'initial-cluster': members.map((member) => `n${member}=${peerOf(member)}`).join(),
    'heartbeat-ms': 200,
    'election-timeout-ms': 2_000,
    'ballast-size': '1MiB',
    'log-segment-size': '4MiB',
    'log-retain-entries': 100,
    ...settings,
  })
  nodes.set(number, start('serve', ...flags.map(([name, value]) => `--${name}=${value}`)))
  await outputOf(nodes.get(number), /serves http/)
}

const serveMember = (number) =>
  serve(number, MEMBERS, {
    'when-lost': 'rejoin',
    'audit-file': `audit${number}.log`,
    'backup-to': pathOf('archive'),
    'backup-log-every': '1s',
  })
const killMembers = () => Promise.all(MEMBERS.map((number) => nodes.get(number).kill()))

/** A stale read shows the node's own copy. */
const hasValue = (number) =>
  eventually(async () =>
    assert.equal(await (await fetch(`${urlOf(number)}/v1/kv/tour/key?consistency=stale`)).text(), VALUE),
  )
const hasOneState = (number) =>
  eventually(() => assert.equal(readdirSync(pathOf(`n${number}/groups/0/state`)).length, 1))
const portCloses = (port) => eventually(async () => assert.ok(await isPortFree(port), `port ${port} is still open`))

async function restoreAs(number, ...source) {
  const name = `n${number}`
  await run('restore', ...source, '--copy', '--data-dir', name, '--name', name, '--peer-advertise', peerOf(number))
  await serve(number, [number])
  await hasValue(number)
  await nodes.get(number).kill()
}

/** The command is a shell. Its child keeps the output open, so `closed` also waits for that grandchild to exit. */
async function holdLock(name) {
  writeFileSync(pathOf('work.cjs'), `console.log('working'); setTimeout(() => {}, ${2 * STEP_MS})`)
  const shell = process.platform === 'win32' ? ['cmd', '/c', 'node work.cjs'] : ['sh', '-c', 'node work.cjs; exit']
  const holder = start('lock', name, '--ttl', '15s', ...CONNECTION, '--', ...shell)
  await outputOf(holder, /working/)
  assert.doesNotMatch(holder.output, /may outlive/)
  return holder
}

console.log(`Node.js ${process.version} on ${process.platform} ${process.arch}`)

await step('the test kit survives the loss of its leader', async () => {
  const cluster = await testCluster()
  await cluster.client().put('key', VALUE)
  await cluster.kill('leader')
  assert.equal((await cluster.client().get('key')).text(), VALUE)
  await cluster.close()
})

await step('an embedded node keeps its data, on either thread, and releases its files', async () => {
  const dataDir = pathOf('embedded')
  const first = await startNode({ dataDir })
  await first.client().put('key', VALUE)
  await first.close()
  const second = await startNode({ dataDir, thread: 'worker' })
  assert.equal((await second.client().get('key')).text(), VALUE)
  await second.close()
  rmSync(dataDir, { recursive: true })
})

await step('dev restarts a killed node, and its nodes stop with it', async () => {
  const dev = start('dev', '--nodes', '1', '--base-port', String(httpPortOf(7)))
  await outputOf(dev, /Quorate is ready/)
  await run('put', 'tour/key', VALUE, '--endpoints', urlOf(7))
  process.kill(Number(/pid (\d+)/.exec(dev.output)[1]), 'SIGKILL')
  await outputOf(dev, /restarting it/)
  await hasValue(7)
  await dev.kill()
  await portCloses(httpPortOf(7))
})

const client = new Client({ endpoints, timeoutMs: 60_000 })

await step('three nodes keep their data when all are killed', async () => {
  mkdirSync(pathOf('archive'))
  await Promise.all(MEMBERS.map(serveMember))
  await client.put('tour/key', VALUE)
  await Promise.all(MEMBERS.map(hasValue))
  await killMembers()
  await Promise.all(MEMBERS.map(serveMember))
  await Promise.all(MEMBERS.map(hasValue))
})

await step('a node serves the web UI and its metrics', async () => {
  for (const path of ['/ui/app.js', '/metrics']) {
    const response = await fetch(urlOf(1) + path)
    assert.equal(response.status, 200, await response.text())
  }
})

await step('export replaces a file, which import reads', async () => {
  writeFileSync(pathOf('keys.jsonl'), 'outdated')
  await quorate('export', '--prefix', 'tour/', '--output', 'keys.jsonl')
  await quorate('import', 'keys.jsonl', '--from-prefix', 'tour/', '--to-prefix', 'copy/')
  assert.equal((await client.get('copy/key')).text(), VALUE)
})

await step('a backup can be restored, and leaves no copy of the state', async () => {
  await quorate('backup', pathOf('tour.backup'))
  await restoreAs(4, pathOf('tour.backup'))
  await Promise.all(MEMBERS.map(hasOneState))
})

await step('a node that lost its directory gets a snapshot', async () => {
  for (let count = 0; count < 120; count++) await client.put('count', String(count))
  await nodes.get(3).kill()
  rmSync(pathOf('n3'), { recursive: true, maxRetries: 10 })
  await serveMember(3)
  await outputOf(nodes.get(3), /snapshot/)
  await hasValue(3)
  await Promise.all(MEMBERS.map(hasOneState))
})

await step('lock stops all processes of its command if the lock is lost', async () => {
  const holder = await holdLock('lost')
  const { leases } = await (await fetch(`${urlOf(1)}/v1/leases`)).json()
  for (const { id } of leases) await quorate('lease', 'revoke', id)
  assert.notEqual(await holder.closed, 0)
})

await step('lock stops all processes of its command if it is killed', async () => {
  const holder = await holdLock('killed')
  // This would wait for the lock, if it were not rejected first.
  if (process.platform === 'win32') await assert.rejects(quorate('lock', 'killed', 'job.cmd'), /needs a shell/)
  await holder.kill()
})

await step('mapreduce reads the files that match a pattern', async () => {
  mkdirSync(pathOf('texts'))
  writeFileSync(pathOf('texts/a.txt'), 'one line\r\n')
  writeFileSync(pathOf('job.mjs'), 'export const map = (name) => [[name, 1]], reduce = (_, ones) => [...ones].length')
  await quorate('mapreduce', 'job.mjs', join('texts', '*.txt'), '--output', 'result', '--reducers', '1')
  assert.equal(readFileSync(pathOf('result/part-00001'), 'utf8'), 'texts/a.txt\t1\n')
})

await step('a store can be created, used and dropped', async () => {
  await quorate('store', 'create', 'orders', '--on', 'n2')
  await quorate('put', 'key', 'in orders', '--store', 'orders')
  assert.match(await quorate('get', 'key', '--store', 'orders'), /in orders/)
  await quorate('store', 'drop', 'orders', '--yes')
  await eventually(() => assert.deepEqual(readdirSync(pathOf('n2/stores')), []))
})

await step('scheduled backups can be restored', async () => {
  await client.put('latest', '')
  const revision = String((await client.get('latest')).revision)
  // The restore fails until the backups include this revision.
  await eventually(() => restoreAs(5, pathOf('archive'), '--revision', revision))
})

await step('auth init writes a token that works', async () => {
  await client.close()
  await quorate('auth', 'init', '--output', 'admin.token')
  await quorate('auth', 'list', '--token-file', 'admin.token')
})

await step('a data directory can be restored once its node has stopped', async () => {
  await assert.rejects(restoreAs(6, 'n1', '--accept-loss'), /in use by another process/)
  for (const number of MEMBERS) assert.equal(nodes.get(number).child.exitCode, null, nodes.get(number).output)
  await killMembers()
  await restoreAs(6, 'n1', '--accept-loss')
})

await step('all files can be removed', removeDirectory)
