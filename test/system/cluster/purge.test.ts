// `quorate purge` on real processes: the secret is searched in every file of the data directories and of the backups.
import { createHash } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { filesWith } from '../../support/find-in-files.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { run } from '../../support/releases.ts'
import { SEED } from '../../support/seed.ts'

const PATH = '/v1/kv/app/password'
/** Incompressible, so that LevelDB's compression cannot hide it. */
const secretOf = (name) => createHash('sha256').update(`${SEED} ${name}`).digest('base64url')

let cluster
afterEach(() => cluster?.close())

const quorate = (...args) =>
  run(process.execPath, [BIN, ...args], { env: { ...process.env, QUORATE_ENDPOINTS: cluster.urls.join(',') } }).then(
    ({ stdout }) => ({ code: 0, stdout }),
    ({ code, stdout, stderr }) => ({ code, stdout, stderr }),
  )

const leftovers = (secret, nodes = cluster.nodes) =>
  nodes.flatMap(({ name, dataDir }) => filesWith(dataDir, secret).map((path) => `${name}/${path}`))

const raised = () =>
  until('the cluster version is raised', async () => {
    const { text } = await (await cluster.leader()).http('GET', '/v1/cluster')
    return JSON.parse(text).clusterVersion >= 6
  })

async function expectEqualReplicas() {
  await until('all replicas have the same digest', async () => {
    const digests = await Promise.all(cluster.nodes.map((node) => node.http('GET', '/v1/digest')))
    return new Set(digests.map(({ text }) => text)).size === 1
  })
}

it('erases a secret from all files, names the member that is down, and that member finishes when it returns', async () => {
  cluster = await RealCluster.start({ flags: ['--log-segment-size', '4MiB'] })
  await raised()
  const secret = secretOf('down')
  const leader = await cluster.leader()
  const [down, follower] = await cluster.followers()
  await leader.http('PUT', '/v1/kv/other', 'old')
  const revision = Number((await leader.http('PUT', PATH, secret)).headers['quorate-revision'])
  const replace = () =>
    fetch(`${leader.url}${PATH}?prev`, { method: 'PUT', body: 'safe', headers: { 'idempotency-key': 'replace' } })
  expect(await (await replace()).text()).toContain(secret)
  await leader.http('PUT', '/v1/kv/other', 'new')
  await cluster.converged()
  // A restart moves LevelDB's logs into tables.
  await follower.stop('SIGTERM')
  await follower.start().ready()
  await down.stop('SIGTERM')
  expect(
    leftovers(secret, [follower])
      .map((path) => path.replace(/\/\w+\./, '/*.'))
      .sort(),
  ).toEqual(
    ['log/*.log', 'state/1/*.ldb', 'state/1/records/0-0/*.ldb'].map((path) => `${follower.name}/groups/0/${path}`),
  )

  const purged = await quorate('purge', 'app/password')
  expect(purged.code).toBe(5)
  expect(purged.stdout).toContain(`${down.name} is down`)
  expect(purged.stdout).toContain(`the current value (revision ${revision + 1}) stays`)
  expect(purged.stdout).toContain('existing backups still contain')
  expect(leftovers(secret, [leader, follower])).toEqual([])
  expect(leftovers(secret, [down])).not.toEqual([])

  const retried = await replace()
  expect([retried.status, (await retried.json()).code]).toEqual([410, 'RESPONSE_PURGED'])
  const current = await follower.http('GET', PATH)
  expect([current.text, current.headers['etag']]).toEqual(['safe', `"${revision + 1}"`])
  expect((await follower.http('GET', `${PATH}?revision=${revision}`)).status).toBe(410)
  expect((await follower.http('GET', `/v1/kv/other?revision=${revision}`)).text).toBe('old')
  const history = JSON.parse((await follower.http('GET', '/v1/history?key=app/password&values')).text)
  expect(history.changes).toMatchObject([{ value: 'safe' }, { revision, erased: true }])
  expect(history.changes[1]).not.toHaveProperty('value')

  await down.start().ready()
  await until('all members have finished', async () => (await quorate('purge', '--status')).code === 0)
  expect(leftovers(secret)).toEqual([])
  await expectEqualReplicas()
})

it('finishes after kills in the middle, and loses no write', async () => {
  cluster = await RealCluster.start({ flags: ['--log-segment-size', '4MiB'] })
  await raised()
  const prng = new Prng(`purge ${SEED}`)
  const client = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
  const load = { isOver: false, count: 0 }
  for (let nth = 0; nth < 40; nth++) await client.put(`large/${nth}`, Buffer.alloc(200_000, nth))
  const writing = (async () => {
    while (!load.isOver) load.count = Number((await client.add('counter', 1)).value)
  })()
  for (let round = 0; round < 4; round++) {
    const secret = secretOf(`kill ${round}`)
    await client.put('app/password', secret)
    await client.delete('app/password', { prev: true })
    const victim = cluster.nodes[prng.below(3)]
    const states = () => readdirSync(join(victim.dataDir, 'groups/0/state'))
    const [before] = states()
    const purging = client.purge('app/password')
    await until('the member rewrites its state', () => states().some((number) => number !== before))
    await victim.stop('SIGKILL')
    await victim.start().ready()
    await purging
    await until('all members have finished', async () => (await client.purgeStatus()).complete)
    expect(leftovers(secret), `round ${round}`).toEqual([])
  }
  load.isOver = true
  await writing
  await Promise.all(cluster.nodes.map((node) => node.stop('SIGKILL')))
  await cluster.whole()
  expect((await client.get('counter')).text()).toBe(String(load.count))
  await client.close()
  await expectEqualReplicas()
  for (const { output } of cluster.nodes) expect(output).not.toMatch(/cannot be trusted|erasing purged values failed/)
})

it('continues scheduled backups from a new base, from which a cluster without the secret is restored', async () => {
  const backups = temporaryDirectory()
  cluster = await RealCluster.start({ nodes: 1, flags: ['--backup-to', backups, '--backup-log-every', '1s'] })
  const [node] = cluster.nodes
  const secret = secretOf('backup')
  const bases = () => readdirSync(backups, { recursive: true }).filter((name) => name.endsWith('/done'))
  const backedUp = async () => {
    const sinceMs = Date.now()
    await until(
      'the writes are in the backups',
      async () => Date.now() - ((await node.status())?.backup?.logAgeMs ?? Infinity) > sinceMs + 500,
    )
  }
  await until('there is a base', () => bases().length === 1)
  await node.http('PUT', PATH, secret)
  await backedUp()
  await node.http('DELETE', PATH)
  const response = await fetch(`${node.url}/v1/purge?timeout=60s`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ key: 'app/password' }),
  })
  expect(response.status).toBe(200)
  expect(await response.json()).toMatchObject({
    currentRevision: null,
    complete: true,
    members: [{ name: 'n1', state: 'erased' }],
  })
  expect(leftovers(secret)).toEqual([])
  await until('there is a new base', () => bases().length === 2)
  await node.http('PUT', '/v1/kv/later', 'written')
  await backedUp()
  expect(node.output).not.toMatch(/log was compacted before|backup failed/)
  await node.stop()

  const restored = join(temporaryDirectory(), 'restored')
  const outcome = await quorate('restore', backups, '--data-dir', restored, '--name', 'n1', '--dead', 'n1', '--json')
  expect(outcome).toMatchObject({ code: 0 })
  expect(JSON.parse(outcome.stdout).keys).toBe(1)
  expect(filesWith(restored, secret)).toEqual([])
})
