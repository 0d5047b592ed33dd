// Kills, freezes and stops the processes of a cluster with stores. Each failure must affect only what depends on the
// failed process.
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { until } from '../../support/real-cluster.ts'
import { call, StoreCluster } from '../../support/store-cluster.ts'
import { signalAll } from '../../support/store-processes.ts'
import { WriteLoad } from '../../support/write-load.ts'

let cluster: StoreCluster
/** Two stores on all three machines, and one on n3 alone. */
let first, second, single
beforeAll(async () => {
  cluster = await StoreCluster.start()
  first = await cluster.createStore('first')
  second = await cluster.createStore('second')
  single = await cluster.createStore('third', { on: ['n3'] })
  for (const store of [first, second, single]) await cluster.put(store, 'n1', 'name', store.name)
})
beforeEach(async () => {
  await cluster.startAll()
  for (const { name } of [first, second, single]) await cluster.ready(name)
})
afterAll(() => cluster?.close())

const pidsOf = (filter) => cluster.children(filter).map(({ pid }) => pid)

async function makesProgress(load: WriteLoad): Promise<void> {
  const before = load.acknowledgedCount
  await until('writes are acknowledged', () => load.acknowledgedCount > before + 10)
}

it('a child that dies is restarted, its store fails over, and no other process restarts', async () => {
  const { leader } = await cluster.waitFor('first')
  const [victim] = cluster.children({ store: 'first', machine: leader })
  const others = pidsOf({}).filter((pid) => pid !== victim.pid)
  const load = new WriteLoad(cluster.urls(first), 2, 10)
  await makesProgress(load)
  signalAll([victim], 'SIGKILL')
  await makesProgress(load)
  await load.stop()
  await cluster.waitFor('first', ({ nodes }) => nodes.length === 3 && nodes.every(({ pid }) => pid !== victim.pid))
  await cluster.ready('first')
  expect(await load.contradictions([cluster.url(first, leader)])).toEqual([])
  expect(pidsOf({})).toEqual(expect.arrayContaining(others))
})

it.each(['kill', 'freeze'])('each store fails over when a whole machine fails: %s', async (fault) => {
  const loads = [first, second].map((store) => new WriteLoad(cluster.urls(store), 2, 10))
  await Promise.all(loads.map(makesProgress))
  const { leader } = await cluster.waitFor('first')
  await cluster[fault](leader)
  await Promise.all(loads.map(makesProgress))
  for (const name of ['first', 'second']) {
    const store = await cluster.waitFor(name, ({ health, tolerance }) => health === 'degraded' && tolerance === 0)
    expect(store.leader).not.toBe(leader)
    expect(store.problems.join()).toContain(leader)
  }
  cluster.resume(leader)
  await Promise.all(loads.map((load) => load.stop()))
  await Promise.all([cluster.ready('first'), cluster.ready('second')])
  expect(await loads[0].contradictions([cluster.url(first, leader)])).toEqual([])
  expect(await loads[1].contradictions([cluster.url(second, leader)])).toEqual([])
})

it('the relay continues with a store after its only node has restarted', async () => {
  signalAll(cluster.children({ store: 'third' }), 'SIGKILL')
  expect(await cluster.get(single, 'n1', 'name')).toBe('third')
})

it('a store that loses its majority stops alone', async () => {
  const frozen = cluster.children({ store: 'first' }).filter(({ machine }) => machine !== 'n1')
  signalAll(frozen, 'SIGSTOP')
  await cluster.waitFor('first', ({ health }) => health === 'unavailable')
  const write = await call('PUT', `${cluster.url(first, 'n1')}/v1/kv/a?timeout=1s`, { body: 'x' })
  expect([503, 504]).toContain(write.status)
  for (const store of [{ offset: 0 }, second, single]) await cluster.put(store, 'n2', 'a', 'x')
  signalAll(frozen, 'SIGCONT')
  expect(await cluster.get(first, 'n1', 'name')).toBe('first')
})

it('stores keep serving while main has no majority, and the catalog cannot change', async () => {
  for (const name of ['n1', 'n2']) cluster.machine(name).signal('SIGSTOP')
  const n3 = cluster.machine('n3')
  await until('the list is marked as possibly outdated', async () => !(await cluster.list(n3)).current)
  for (const store of [first, second, single]) await cluster.put(store, 'n3', 'a', 'without main')
  expect(await cluster.succeed('GET', '/v1/stores/first', undefined, n3)).toMatchObject({ offset: first.offset })
  const responses = await Promise.all([
    cluster.admin('PUT', '/v1/stores/new', { on: ['n3'] }, n3),
    cluster.admin('POST', '/v1/stores/third/move', { from: 'n3', to: 'n1' }, n3),
    cluster.admin('DELETE', '/v1/stores/third', undefined, n3),
  ])
  for (const { json } of responses) expect(json).toMatchObject({ outcome: 'not-applied', retryable: true })
  await cluster.startAll()
  expect((await cluster.list()).stores).toMatchObject([{ name: 'first' }, { name: 'second' }, { machines: ['n3'] }])
})

it('after all machines have crashed, a store restarts although main has no majority', async () => {
  await Promise.all(cluster.machines.map(({ name }) => cluster.kill(name)))
  cluster.resume('n3')
  expect(await cluster.get(single, 'n3', 'name')).toBe('third')
  await cluster.put(single, 'n3', 'a', 'after the restart')
  expect(await cluster.list()).toMatchObject({ current: false })
})

it('children exit when their parent is killed', async () => {
  expect(pidsOf({ machine: 'n3' })).toHaveLength(3)
  cluster.machine('n3').signal('SIGKILL')
  await until('no child remains', () => pidsOf({ machine: 'n3' }).length === 0)
})

it('a machine that restarts while an orphan still has a directory takes over when the orphan exits', async () => {
  const n3 = cluster.machine('n3')
  const orphans = cluster.children({ store: 'third' })
  signalAll(orphans, 'SIGSTOP')
  n3.signal('SIGKILL')
  await until('the node has exited', () => !n3.isRunning)
  n3.start()
  await cluster.waitFor('third', ({ problems }) => problems.join().includes('is being restarted'))
  signalAll(orphans, 'SIGCONT')
  await until('no orphan remains', () => cluster.children().every(({ isOrphan }) => !isOrphan))
  await cluster.ready('third')
  expect(await cluster.get(single, 'n3', 'name')).toBe('third')
  expect(cluster.previousCopies(single, 'n3')).toEqual([])
})

it('SIGTERM stops a machine and its children without failing a write', async () => {
  const { leader } = await cluster.waitFor('first')
  const load = new WriteLoad(cluster.urls(first), 2, 10, { timeoutMs: 30_000 })
  await makesProgress(load)
  expect(await cluster.machine(leader).stop('SIGTERM')).toBe(0)
  expect(pidsOf({ machine: leader })).toEqual([])
  await makesProgress(load)
  await load.stop()
  expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])
})

it('children stop in parallel, and one that hangs is killed', async () => {
  // In a sequential shutdown by name or by age, one of these would delay the second store.
  const hanging = cluster.children({ machine: 'n3' }).filter(({ store }) => store !== 'second')
  signalAll(hanging, 'SIGSTOP')
  cluster.machine('n3').signal('SIGTERM')
  await until('the second store has stopped', () => pidsOf({ machine: 'n3', store: 'second' }).length === 0)
  expect(cluster.children({ machine: 'n3' })).toEqual(hanging)
  await until('the node has exited', () => !cluster.machine('n3').isRunning)
  await until('no child remains', () => pidsOf({ machine: 'n3' }).length === 0)
})
