// Tests members of a lost cluster that come back after it was restored elsewhere. Clients must not be able to write to
// both clusters.
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest'
import { loadConfig } from '../../src/server/config/index.ts'
import { isPermanentFailure } from '../../src/server/restart-policy.ts'
import { startNode } from '../../src/server/start-node.ts'
import { retireDirectory } from '../../src/storage/directory-state.ts'
import { run } from '../cli/data-harness.ts'

let root
let running
let lines
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-again-'))
  running = []
  lines = []
})
afterEach(async () => {
  await Promise.all(running.map((node) => node.close()))
  rmSync(root, { recursive: true })
})

const logger = pino({ level: 'warn' }, { write: (line) => void lines.push(JSON.parse(line).msg) })

async function freePorts(count) {
  const servers = await Promise.all(
    Array.from({ length: count }, () => {
      const server = createServer()
      return new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(server)))
    }),
  )
  const ports = servers.map((server) => server.address().port)
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))))
  return ports
}

async function start(name, folder, peer, { secret, ...more } = {}) {
  const flags = { listen: '127.0.0.1:0', 'peer-listen': `127.0.0.1:${peer}`, 'ballast-size': '0' }
  const times = { 'election-timeout-ms': '1000', 'heartbeat-ms': '100' }
  const settings = { name, 'data-dir': join(root, folder), ...flags, ...times, ...more }
  const node = await startNode(
    loadConfig({ flags: settings, env: secret ? { QUORATE_PEER_SECRET: secret } : {} }).config,
    logger,
  )
  const started = { ...node, url: `http://127.0.0.1:${node.httpAddress.port}`, error: undefined }
  void node.failed.then((error) => (started.error = error))
  running.push(started)
  return started
}

const closeAll = async () => {
  await Promise.all(running.map((node) => node.close()))
  running = []
}

const put = (node, value) =>
  fetch(`${node.url}/v1/kv/a`, { method: 'PUT', body: value, signal: AbortSignal.timeout(2_000) }).then(
    ({ ok }) => ok,
    () => false,
  )
const works = { interval: 100 }

/** Creates a three-node cluster with some data, then stops it. */
async function lostCluster(more = {}) {
  const ports = await freePorts(4)
  const initial = { 'initial-cluster': [1, 2, 3].map((at) => `n${at}=127.0.0.1:${ports[at]}`).join(','), ...more }
  const startOld = (at) => start(`n${at}`, `n${at}`, ports[at], initial)
  const nodes = await Promise.all([1, 2, 3].map(startOld))
  await expect.poll(() => put(nodes[0], 'before'), works).toBe(true)
  await closeAll()
  return { ports, startOld }
}

async function restore(from, to, peer, dead) {
  const place = ['--data-dir', join(root, to), '--name', 'n1', '--peer-advertise', `127.0.0.1:${peer}`]
  const loss = statSync(join(root, from)).isDirectory() ? ['--accept-loss'] : []
  const done = await run(['restore', join(root, from), ...place, '--dead', dead, ...loss])
  expect(done.stderr).toBe('')
}

const identityOf = (folder) => JSON.parse(readFileSync(join(root, folder, 'identity'), 'utf8').split('\n')[0])

it('old members stop permanently when the new cluster uses one of their addresses', async () => {
  const { ports, startOld } = await lostCluster()
  await restore('n1', 'saved', ports[1], 'n1,n2,n3')
  const next = await start('n1', 'saved', ports[1], { 'initial-cluster': `n1=127.0.0.1:${ports[1]}` })
  const old = [await startOld(2), await startOld(3)]
  await expect.poll(() => old.map(({ error }) => error?.code), works).toEqual(['REMOVED', 'REMOVED'])
  expect(old[0].error.message).toMatch(
    /^n2 must not run again: cluster \w+ was declared lost, and cluster \w+ has taken over/,
  )
  expect(await put(next, 'after')).toBe(true)
  await closeAll()
  // This holds while the new cluster is down, and for both values of --when-lost.
  for (const whenLost of ['stop', 'rejoin'])
    await expect(start('n2', 'n2', ports[2], { join: '127.0.0.1:1', 'when-lost': whenLost })).rejects.toMatchObject({
      code: 'REMOVED',
      message: expect.stringMatching(/was declared lost.* start it with another --data-dir.*quorate restore \S+n2 /),
    })
})

it('old members stop when the new cluster starts later at another address', async () => {
  const { ports, startOld } = await lostCluster({ secret: 'correct horse battery staple' })
  await restore('n1', 'saved', ports[0], 'n1,n2,n3')
  const old = [await startOld(2), await startOld(3)]
  await expect.poll(() => put(old[0], 'old cluster'), works).toBe(true)
  const next = await start('n1', 'saved', ports[0], {
    'initial-cluster': `n1=127.0.0.1:${ports[0]}`,
    secret: 'correct horse battery staple',
  })
  await expect.poll(() => old.map(({ error }) => error?.code), works).toEqual(['REMOVED', 'REMOVED'])
  expect(await put(next, 'after')).toBe(true)
  expect(lines.join('\n')).toMatch(/is running although its cluster was declared lost/)
})

it('an old member with an empty directory can join the new cluster', async () => {
  const { ports } = await lostCluster()
  await restore('n1', 'saved', ports[1], 'n1,n2,n3')
  const founders = [1, 2, 3].map((at) => `n${at}=127.0.0.1:${ports[at]}`).join(',')
  // It waits for the other initial members, intending to bootstrap the old cluster again.
  const empty = await start('n2', 'empty', ports[2], { 'initial-cluster': founders })
  await start('n1', 'saved', ports[1], { 'initial-cluster': founders })
  await expect.poll(() => empty.error?.code, works).toBe('START_AGAIN')
  expect(identityOf('empty').removedAtMs).toBeUndefined()
})

it('lost clusters are passed on to members that join later and to further restores', async () => {
  const { ports } = await lostCluster()
  const { clusterId: first } = identityOf('n1')
  await restore('n1', 'saved', ports[1], 'n1,n2,n3')
  const { clusterId: second } = identityOf('saved')
  const next = await start('n1', 'saved', ports[1], { 'initial-cluster': `n1=127.0.0.1:${ports[1]}` })
  await expect.poll(() => put(next, 'after'), works).toBe(true)
  const n4 = await start('n4', 'n4', ports[0], { join: `127.0.0.1:${ports[1]}` })
  await expect.poll(async () => (await fetch(`${n4.url}/readyz`)).ok, works).toBe(true)
  expect(identityOf('n4').lostClusters).toEqual(identityOf('saved').lostClusters)
  const file = join(root, 'today.backup')
  expect((await run(['backup', file, '--endpoints', next.url])).exitCode ?? 0).toBe(0)
  await closeAll()
  for (const [source, to] of [
    ['saved', 'third'],
    ['today.backup', 'fourth'],
  ]) {
    await restore(
      source,
      to,
      ports[1],
      identityOf('saved')
        .members.map(({ name }) => name)
        .join(),
    )
    expect(identityOf(to).lostClusters.map(({ clusterId }) => clusterId)).toEqual([first, second])
  }
  // A restore with --copy stops no nodes.
  await run(['restore', file, '--data-dir', join(root, 'copy'), '--name', 'copy', '--copy'])
  expect(identityOf('copy').lostClusters).toEqual([])
})

/** Restores one backup on the machines of a lost cluster. Their first starts are left to the test. */
async function restoredEverywhere() {
  const { ports } = await lostCluster()
  for (const at of [1, 2, 3]) await restore('n1', `saved${at}`, ports[at], 'n1,n2,n3')
  const startRestored = (at) => start('n1', `saved${at}`, ports[at], { 'initial-cluster': `n1=127.0.0.1:${ports[at]}` })
  return { ports, startRestored }
}

it('a restored node gives way to a replacement that serves, unless it has served itself', async () => {
  const { ports, startRestored } = await restoredEverywhere()
  const first = await startRestored(1)
  await expect.poll(() => put(first, 'after'), works).toBe(true)
  const second = await startRestored(2)
  const error = await second.failed
  expect(error).toMatchObject({
    code: 'RESTORED_TWICE',
    message: expect.stringContaining(`--join 127.0.0.1:${ports[1]}`),
  })
  expect(isPermanentFailure(error, { whenLost: 'rejoin', initialCluster: [] })).toBe(true)
  expect(await put(first, 'later')).toBe(true)
  await closeAll()

  const alone = await startRestored(2)
  await expect.poll(() => put(alone, 'its data was kept'), works).toBe(true)
  const returned = await startRestored(1)
  await expect.poll(() => put(returned, 'again'), works).toBe(true)
  await expect.poll(() => lines.join('\n'), works).toMatch(/two clusters have replaced/)
  expect([alone.error, returned.error]).toEqual([undefined, undefined])
})

it.each(['lower', 'higher'])(
  'of two restored nodes that are asking, the lower id continues; the %s starts first',
  async (order) => {
    const { ports, startRestored } = await restoredEverywhere()
    const byId = [1, 2].sort((a, b) => (identityOf(`saved${a}`).clusterId < identityOf(`saved${b}`).clusterId ? -1 : 1))
    // The third machine keeps both nodes asking until the test lets go.
    const calls = []
    const silent = createServer((socket) => calls.push(socket)).listen(ports[3], '127.0.0.1')
    onTestFinished(() => silent.close())
    const nodes = new Map()
    for (const at of order === 'lower' ? byId : byId.toReversed()) {
      nodes.set(at, await startRestored(at))
      await expect.poll(() => calls.length, { interval: 10 }).toBe(nodes.size)
    }
    const [lower, higher] = byId.map((at) => nodes.get(at))
    calls[1].destroy()
    // The second node has its result only after it has asked the first.
    await expect
      .poll(async () => (order === 'lower' ? higher.error !== undefined : await put(lower, 'after')), works)
      .toBe(true)
    calls[0].destroy()
    expect((await higher.failed).code).toBe('RESTORED_TWICE')
    await expect.poll(() => put(lower, 'after'), works).toBe(true)
  },
)

const quorate = async ({ url }, ...args) =>
  expect(await run([...args, '--endpoints', url, '--timeout', '30s'])).toMatchObject({ exitCode: 0 })

it.each([
  ['keeps its retired data until the next purge', false],
  ['erases its retired data if it has missed a purge', true],
])('a machine that joins the restored cluster %s', async (_, isPurgedFirst) => {
  const [first, second] = await freePorts(2)
  const old = await start('n2', 'n2', second, { 'initial-cluster': `n2=127.0.0.1:${second}` })
  await quorate(old, 'put', 'a', 'secret')
  await quorate(old, 'purge', 'inherited', '--force')
  await quorate(old, 'backup', join(root, 'backup'))
  // The lost cluster completes a purge at an index that the restored one does not reach.
  for (let count = 0; count < 50; count++) expect(await put(old, 'not in the backup')).toBe(true)
  await quorate(old, 'purge', 'later', '--force')
  await closeAll()
  const retired = await retireDirectory(join(root, 'n2'))
  await restore('backup', 'n1', first, 'n2')
  const restored = await start('n1', 'n1', first, { 'initial-cluster': `n1=127.0.0.1:${first}` })
  if (isPurgedFirst) await quorate(restored, 'purge', 'a')
  await start('n2', 'n2', second, { join: `127.0.0.1:${first}` })
  const states = async () => (await (await fetch(`${restored.url}/v1/purge`)).json()).members?.map(({ state }) => state)
  await expect.poll(states, works).toEqual(['erased', 'erased'])
  expect(existsSync(retired)).toBe(!isPurgedFirst)
  await quorate(restored, 'purge', 'a')
  expect(existsSync(retired)).toBe(false)
})
