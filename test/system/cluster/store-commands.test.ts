// Operates stores through the CLI and the client, on one cluster of four machines that enforces accounts. The tests
// build on each other.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { run, type RunOptions } from '../../cli/data-harness.ts'
import { call, StoreCluster } from '../../support/store-cluster.ts'

const TOKEN = 'the-admin-token-of-main-0123456789abcdef'
const directory = mkdtempSync(join(tmpdir(), 'quorate-store-commands-'))
const file = (name: string): string => join(directory, name)
let cluster: StoreCluster

beforeAll(async () => {
  writeFileSync(file('main'), TOKEN)
  writeFileSync(file('secret'), 'a-secret-that-the-nodes-share-0123456789')
  const flags = ['--admin-token-file', file('main'), '--peer-secret-file', file('secret')]
  cluster = await StoreCluster.start({ nodes: 4, flags, token: TOKEN })
})

afterAll(async () => {
  await cluster.close()
  rmSync(directory, { recursive: true })
})

const endpoints = (): string => cluster.machines.map(({ url }) => url).join()

const peerOf = (args: readonly string[]): string => args[args.indexOf('--peer-listen') + 1]!

/** Runs a command with the token in the named file. */
async function quorate(tokenFile: string, line: string, options?: RunOptions) {
  const common = ['--endpoints', endpoints(), '--token-file', file(tokenFile), '--timeout', '30s']
  const { stdout, stderr, exitCode } = await run([...line.split(' '), ...common], options)
  return { stdout: stdout.toString(), stderr, exitCode }
}

async function succeed(tokenFile: string, line: string): Promise<string> {
  const { stdout, stderr, exitCode } = await quorate(tokenFile, line)
  expect(exitCode, `${line}: ${stderr}`).toBe(0)
  return stdout
}

test('create returns a store that can be used immediately, and only with its own token', async () => {
  expect(await succeed('main', `store create orders --on n1,n2,n3 --output ${file('orders')}`)).toMatch(
    /^orders: port \d+, on n1, n2, n3\n$/,
  )
  expect(statSync(file('orders')).mode & 0o777).toBe(0o600)
  await succeed('orders', 'put a 1 --store orders')
  expect(await succeed('orders', 'get a --store orders')).toBe('1')
  expect(await quorate('main', 'get a --store orders')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('its own accounts'),
  })
  expect((await quorate('main', 'get a')).exitCode).toBe(3)
  expect((await quorate('main', 'get a --store missing')).exitCode).toBe(3)
  expect((await quorate('main', 'store create orders')).exitCode).toBe(1)
})

test('commands with their own clients and endpoints use the store', async () => {
  writeFileSync(file('export.jsonl'), await succeed('orders', 'export --store orders'))
  await succeed('orders', 'del a --store orders')
  await succeed('orders', `import ${file('export.jsonl')} --store orders`)
  expect(await succeed('orders', 'get a --store orders')).toBe('1')
  await succeed('orders', `backup ${file('orders.backup')} --store orders`)
  expect(await succeed('orders', 'member list --store orders')).toContain('orders.n2')
  expect(await succeed('orders', 'status --store orders')).toContain('orders.n2')
  expect((await quorate('main', 'status')).stderr).toContain('stores: 1 of 1 healthy')
  await succeed('main', 'status --check')
  await succeed('main', 'status --check --store orders')
  expect(await succeed('main', 'upgrade status')).toMatch(/^orders +\d+ +-$/m)
})

test('one new token works on all shards, also after a rescue', async () => {
  writeFileSync(file('events'), await succeed('main', 'store create events --shards 2 --on n1'))
  await succeed('events', 'auth role writer --write seen/ --read seen/ --store events')
  await succeed('events', 'auth account app writer --store events')
  await succeed('events', `auth token app --store events --output ${file('app')}`)
  await using client = new Client({ endpoints: endpoints(), timeoutMs: 30_000 })
  const events = await client.shards('events', { token: readFileSync(file('app'), 'utf8').trim() })
  for (const user of ['a', 'b', 'c', 'd', 'e']) await events.for(user).put(`seen/${user}`, '')
  expect(await Promise.all(events.all.map((shard) => shard.count({ prefix: 'seen/' })))).toEqual([2, 3])

  const peers = ['n4', 'n1'].map((name) => peerOf(cluster.machine(name).args)).join()
  const rescue = `auth rescue --store events --peer ${peers} --peer-secret-file ${file('secret')}`
  writeFileSync(file('rescued'), (await run([...rescue.split(' '), '--endpoints', endpoints()])).stdout)
  for (const shard of ['events.0', 'events.1'])
    expect(await succeed('rescued', `auth self --store ${shard}`)).toBe('admin: admin\n')
})

test.each([
  ['main', 'main', '', ''],
  ['main', 'main', '--store main', 'orders'],
  ['orders', 'orders', '--store orders', 'events.0'],
  ['orders', 'orders', '', 'orders'],
  ['events.1', 'rescued', '--store events.1', ''],
])(
  'the command that an import prints undoes it in %s (token %s, "%s", QUORATE_STORE=%s)',
  async (store, token, flag, variable) => {
    vi.stubEnv('QUORATE_STORE', variable)
    onTestFinished(() => void vi.unstubAllEnvs())
    writeFileSync(file('import.json'), '{"p/a":1}')
    const count = () => succeed(token, `get --prefix= --count --store ${store}`)
    const before = await count()
    for (const target of [
      '--prefix p/ --prune p/',
      "--nested --from-prefix p/ --to-prefix -it's$é*/ --prune -it's$é*/",
      '--key64 --from-prefix= --to-prefix _y8 --prune _y8',
    ]) {
      const printed = (await succeed(token, `import ${file('import.json')} ${target} ${flag}`.trim()))
        .trim()
        .split('\n')
        .at(-1)
      expect(await count()).not.toBe(before)
      const words = execFileSync('sh', ['-c', `printf '%s\\n' ${printed}`], { encoding: 'utf8' })
        .trim()
        .split('\n')
      expect(await run([...words.slice(1), '--yes', '--token-file', file(token)])).toMatchObject({ exitCode: 0 })
      expect(await count()).toBe(before)
    }
  },
)

test('balance prints a plan, and moves the stores only with --apply', async () => {
  const plan = await succeed('main', 'store balance')
  expect(plan).toMatch(/^move events\.\d from n1 to n4\n$/)
  expect(await succeed('main', 'store balance --apply')).toBe(plan)
  expect(await succeed('main', 'store balance')).toBe('no move would improve the balance\n')
  expect(await succeed('main', 'store move orders n3 n4')).toMatch(/on n1, n2, n4\n$/)
  expect(await succeed('orders', 'get a --store orders')).toBe('1')
})

test('restore --wait returns when every machine serves the restored data, also to an open client', async () => {
  await using client = new Client({ endpoints: endpoints(), timeoutMs: 30_000 })
  const orders = await client.store('orders', { tokenFile: file('orders') })
  await orders.put('a', 'after the backup')
  const { dataDir } = cluster.machine('n1')
  const restore = `restore ${file('orders.backup')} --store orders --data-dir ${dataDir} --name n1 --replace --wait`
  expect(await quorate('orders', restore)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/the token in \S+orders is not valid[^]*a token of main/),
  })
  expect(await succeed('main', restore)).toMatch(/\norders: port \d+, on n1, n2, n4\n$/)
  const token = readFileSync(file('orders'), 'utf8').trim()
  for (const url of cluster.urls((await cluster.list()).stores.find(({ name }) => name === 'orders')!))
    expect((await call('GET', `${url}/v1/kv/a`, { token })).text).toBe('1')
  expect((await orders.get('a'))?.text()).toBe('1')
  await orders.put('b', '1')
})

test('doctor reports an open store, and drop deletes it only after confirmation', async () => {
  await succeed('events', 'auth mode permissive --store events')
  const { stdout, exitCode } = await quorate('main', 'doctor')
  expect([stdout, exitCode]).toEqual([expect.stringContaining('the store events.1 does not enforce accounts'), 1])
  expect((await quorate('main', 'store drop events', { isTTY: true, stdin: '\n' })).exitCode).toBe(1)
  expect((await quorate('main', 'store drop events', { isTTY: true, stdin: 'y\n' })).stdout).toBe(
    'dropped events.0, events.1\n',
  )
  expect(await succeed('main', 'store list')).not.toContain('events')
})

test('member replace --wait returns when the stores of the lost machine are healthy again', async () => {
  await cluster.kill('n2')
  await cluster.waitFor('orders', ({ health }) => health === 'degraded')
  expect((await quorate('main', 'store list')).stderr).toContain('n2 cannot be reached')
  await succeed('main', 'member demote n3')
  expect(await succeed('main', 'member replace n2 --by n3 --wait')).toContain('healthy stores: orders')
  expect((await cluster.list()).stores).toMatchObject([{ health: 'healthy', machines: ['n1', 'n3', 'n4'] }])
})

test('a store can be opened while main has no majority', async () => {
  await succeed('main', `store create single --on n1 --output ${file('single')}`)
  await Promise.all(['n3', 'n4'].map((name) => cluster.kill(name)))
  await succeed('single', 'put a 1 --store single')
  expect((await quorate('main', 'store list')).stderr).toContain('main has no majority')
})
