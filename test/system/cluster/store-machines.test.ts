// Moves stores, and loses, replaces and removes the machines that host them. The tests run in order on one cluster.
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { run } from '../../cli/data-harness.ts'
import { until } from '../../support/real-cluster.ts'
import { call, callWhenAvailable, StoreCluster } from '../../support/store-cluster.ts'
import { WriteLoad } from '../../support/write-load.ts'

let cluster: StoreCluster
let orders
beforeAll(async () => {
  cluster = await StoreCluster.start({ nodes: 5 })
  orders = await cluster.createStore('orders', { on: ['n1', 'n2', 'n3'] })
  await cluster.put(orders, 'n1', 'kept', 'yes')
})
afterAll(() => cluster?.close())

function quorate(...args: string[]) {
  return run([...args, '--endpoints', cluster.responsive.map(({ url }) => url).join(), '--timeout', '30s'])
}

/** Waits until a machine has set its copy aside, and relays to the machines that host the store. */
async function hasLeft(store, machine: string): Promise<void> {
  await until(`${machine} has set its copy aside`, () => cluster.previousCopies(store, machine).length > 0)
  const { headers, text } = await callWhenAvailable('GET', `${cluster.url(store, machine)}/v1/kv/kept`)
  expect([text, headers['quorate-node']]).toEqual(['yes', expect.not.stringContaining(machine)])
  expect(cluster.children({ store: store.name, machine })).toEqual([])
  expect(existsSync(`${cluster.directory(store, machine)}/node`)).toBe(false)
}

it('a store moves away from its leader under load, and the old machine keeps its copy and relays', async () => {
  await cluster.hasLed('orders', 'n1')
  const load = new WriteLoad(cluster.urls(orders), 2, 10, { timeoutMs: 30_000 })
  onTestFinished(() => load.stop())
  const moved = await cluster.moveStore('orders', 'n1', 'n4')
  await hasLeft(orders, 'n1')
  await cluster.hasLed('orders', 'n4')
  await load.stop()
  expect(moved).toMatchObject({ id: orders.id, offset: orders.offset, machines: ['n4', 'n2', 'n3'] })
  expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])
  expect(await load.contradictions([cluster.url(orders, 'n4')])).toEqual([])
  // Repeating the request has no effect.
  const repeated = await cluster.moveStore('orders', 'n1', 'n4')
  expect(new Set(repeated.nodes.map(({ pid }) => pid))).toEqual(new Set(moved.nodes.map(({ pid }) => pid)))
})

it('a machine that was down while a store moved away sets its copy aside when it returns', async () => {
  await cluster.kill('n2')
  await cluster.moveStore('orders', 'n2', 'n1')
  await cluster.put(orders, 'n1', 'later', 'yes')
  await cluster.startAll()
  await hasLeft(orders, 'n2')
  expect(await cluster.get(orders, 'n2', 'later')).toBe('yes')
})

it('a machine that learns of the move from the store first waits for the catalog', async () => {
  await cluster.kill('n3')
  await cluster.moveStore('orders', 'n3', 'n5')
  // The store keeps running, but no member of main can send the new row.
  const others = cluster.responsive
  for (const machine of others) machine.signal('SIGSTOP')
  const n3 = cluster.machine('n3')
  const logged = n3.output.length
  n3.start()
  await until('the store has rejected the old copy', () => /"node":"orders.n3".*REMOVED/.test(n3.output.slice(logged)))
  await until('the child has exited', () => cluster.children({ machine: 'n3' }).length === 0)
  expect((await cluster.list(n3)).current).toBe(false)
  expect(cluster.previousCopies(orders, 'n3')).toEqual([])
  await cluster.startAll()
  await hasLeft(orders, 'n3')
  // A node that was removed is not started again.
  expect(n3.output.slice(logged).match(/"node":"orders.n3".*REMOVED/g)).toHaveLength(1)
})

it('a machine that was down while a store was dropped deletes its copy when it returns', async () => {
  const store = await cluster.createStore('brief', { on: ['n2'] })
  await cluster.kill('n2')
  await cluster.dropStore('brief')
  await cluster.startAll()
  await until('the copy is deleted', () => !existsSync(cluster.directory(store, 'n2')))
  expect(cluster.children({ store: 'brief' })).toEqual([])
})

it('a store stays in the phase bootstrapping until a machine that died during its creation returns', async () => {
  const created = await cluster.succeed('PUT', '/v1/stores/late', { on: ['n1', 'n2', 'n3'] })
  await cluster.kill('n3')
  const { phase, health } = await cluster.waitFor(
    'late',
    ({ nodes, authMode }) => nodes.length === 2 && authMode !== null,
  )
  expect([phase, health]).toEqual(['bootstrapping', 'starting'])
  for (const machine of ['n1', 'n2', 'n4']) {
    const write = await call('PUT', `${cluster.url(created, machine)}/v1/kv/a`, { body: 'x' }).catch(() => undefined)
    expect([undefined, 503]).toContain(write?.status)
  }
  await cluster.startAll()
  await cluster.ready('late')
  expect(await cluster.get(created, 'n3', 'a')).toBeUndefined()
})

it('a store whose directories are all lost waits for a restore instead of starting empty', async () => {
  const stores = [await cluster.waitFor('late'), await cluster.createStore('lone', { on: ['n1'] })]
  for (const store of stores) await cluster.put(store, 'n1', 'a', 'acknowledged')
  const hosts = ['n1', 'n2', 'n3']
  await Promise.all(hosts.map((machine) => cluster.kill(machine)))
  for (const store of stores)
    for (const machine of hosts) await rm(cluster.directory(store, machine), { recursive: true, force: true })
  await cluster.startAll()
  for (const store of stores) {
    const { problems } = await cluster.waitFor(store.name, ({ problems }) => /restore/.test(problems.join()))
    expect(await cluster.waitFor(store.name, () => true), problems.join()).toMatchObject({ health: 'unavailable' })
  }
  // A second bootstrap would take no longer than this first one.
  await cluster.createStore('control', { on: hosts })
  for (const url of stores.flatMap((store) => cluster.urls(store))) {
    const read = await call('GET', `${url}/v1/kv/a?timeout=1s`).catch(() => undefined)
    expect([undefined, 503, 504]).toContain(read?.status)
  }
  for (const name of ['late', 'lone', 'control']) await cluster.dropStore(name)
})

it('a machine that is replaced under its own name gets its stores back', async () => {
  await cluster.ready('orders')
  await cluster.kill('n4')
  await rm(cluster.machine('n4').dataDir, { recursive: true })
  await until('the replacement is accepted', async () => (await quorate('member', 'replace', 'n4')).exitCode === 0)
  await cluster.startAll()
  // The store admits the new node 30 s after the old one fell silent, and promotes it 10 s later.
  await cluster.waitFor('orders', ({ health }) => health === 'moving' || health === 'healthy')
  const { machines } = await cluster.ready('orders')
  expect(machines).toEqual(['n4', 'n1', 'n5'])
  const { headers, text } = await callWhenAvailable('GET', `${cluster.url(orders, 'n4')}/v1/kv/kept?consistency=stale`)
  expect([text, headers['quorate-node']]).toEqual(['yes', 'orders.n4'])
})

it('a machine that is replaced by another one passes its stores to it', async () => {
  await cluster.kill('n5')
  await until(
    'the replacement is accepted',
    async () => (await quorate('member', 'replace', 'n5', '--by', 'n6')).exitCode === 0,
  )
  await (await cluster.newcomer('n6')).start().ready()
  await cluster.waitFor('orders', ({ machines }) => machines.includes('n6'))
  expect((await cluster.ready('orders')).machines).toEqual(['n4', 'n1', 'n6'])
  expect(await cluster.get(orders, 'n6', 'kept')).toBe('yes')
})

it('a member cannot be removed until its stores have moved', async () => {
  const rejected = await quorate('member', 'remove', 'n3', 'n4')
  expect(rejected).toMatchObject({ exitCode: 1, stderr: expect.stringMatching(/n4.*orders/) })
  const etcd = (method, request) =>
    fetch(`${cluster.machine('n2').url}/v3/cluster/member/${method}`, {
      method: 'POST',
      body: JSON.stringify(request),
    }).then((response) => response.json())
  const { ID } = (await etcd('list', {})).members.find(({ name }) => name === 'n4')
  expect(await etcd('remove', { ID })).toMatchObject({ code: 9, message: expect.stringContaining('n4 hosts orders') })
  expect((await cluster.list()).machines.map(({ name }) => name)).toEqual(expect.arrayContaining(['n3', 'n4']))
  await cluster.moveStore('orders', 'n4', 'n2')
  expect(await quorate('member', 'remove', 'n3', 'n4')).toMatchObject({ exitCode: 0 })
  expect(await Promise.all(['n3', 'n4'].map((name) => cluster.machine(name).exit()))).toEqual([7, 7])
  expect(await cluster.get(orders, 'n2', 'kept')).toBe('yes')
})
