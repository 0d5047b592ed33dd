// Runs the recipes that keep an invariant in the store. In each, a worker dies and the leader is killed.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { op } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { compileRecipe, definitionsOf } from '../support/docs/recipes.ts'

let cluster, admin, prng, stop
beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['Date', 'setTimeout'] })
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  prng = new Prng('recipes')
  vi.spyOn(Math, 'random').mockImplementation(() => prng.uint32() / 2 ** 32)
  vi.spyOn(crypto, 'randomUUID').mockImplementation(() => `id-${prng.uint32()}`)
  cluster = await testCluster({ seed: 1, realTime: false })
  admin = cluster.client()
  stop = new AbortController()
})
afterEach(async () => {
  stop.abort()
  await cluster.close()
  vi.restoreAllMocks()
  vi.useRealTimers()
})

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
const forever = () => new Promise(() => {})
const range = (length) => Array.from({ length }, (_, nth) => nth)

/** Runs a recipe in a new process, which `die` disconnects permanently. */
async function start(recipe) {
  const client = cluster.client()
  return { client, die: () => cluster.isolate(client), ...(await recipe({ client })) }
}

/** Advances time until the condition holds, for at most ten minutes. */
async function until(condition, stepMs = 100) {
  for (let ms = 0; !(await condition()); ms += stepMs) {
    if (ms > 600_000) throw new Error(`still not true: ${condition}`)
    await cluster.advance(stepMs)
  }
}

async function finish(promise) {
  let isSettled = false
  const settled = promise.finally(() => (isSettled = true))
  await cluster.settled()
  await until(() => isSettled)
  return settled
}

const entriesOf = (prefix) => finish(Array.fromAsync(admin.list({ prefix })))
const countOf = (prefix) => finish(admin.count(prefix))

describe('the work queue', () => {
  const recipe = compileRecipe('work-queue', 'submit, work')

  test('stores one result for each job when a worker dies and the leader is killed', async () => {
    const [anna, ben] = [await start(recipe), await start(recipe)]
    const ids = await Promise.all(range(40).map((nth) => ben.submit(`job ${nth}`)))
    const lost = vi.fn(forever)
    void anna.work(lost, stop.signal)
    void ben.work((job) => sleep(100).then(() => job.body), stop.signal)
    await cluster.advance('1s')
    await anna.die()
    await cluster.kill('leader')
    await until(async () => (await countOf('queue/')) === 0, 1_000)
    const results = await admin.getMany(ids.map((id) => `results/${id}`))
    expect(results.map((entry) => [entry.text(), entry.version])).toEqual(range(40).map((nth) => [`job ${nth}`, 1]))
    expect([lost.mock.calls.length, await countOf('dead/')]).toEqual([1, 0])
  })

  test('discards the result of a worker whose claim has expired', async () => {
    const { submit, work } = await start(recipe)
    const id = await submit('job')
    for (const _ of range(2))
      void work(({ attempts }) => sleep(attempts === 1 ? 70_000 : 20_000).then(() => `${attempts}`), stop.signal)
    await cluster.advance('100s')
    expect(await admin.get(`results/${id}`)).toMatchObject({ version: 1, value: Buffer.from('2') })
  })

  test('delays a job, retries it ever later, and then keeps it as a dead letter', async () => {
    const { submit, work } = await start(recipe)
    const submittedAt = Date.now()
    const id = await submit('job', 10_000.5)
    const seconds = []
    void work(() => {
      seconds.push(Math.floor((Date.now() - submittedAt) / 1_000))
      throw new Error('no luck')
    }, stop.signal)
    await cluster.advance('1m')
    expect(seconds).toEqual([10, 12, 16, 24, 40])
    expect(await admin.getJson(`dead/${id}`)).toEqual({ id, body: 'job', attempts: 5, error: 'Error: no luck' })
    expect(await countOf('queue/')).toBe(0)
  })

  test('gives up on a job that crashes every worker', async () => {
    const { submit, work } = await start(recipe)
    const id = await submit('job')
    const run = vi.fn(forever)
    for (const _ of range(6)) void work(run, stop.signal)
    await until(async () => (await countOf('queue/')) === 0, 10_000)
    expect(run).toHaveBeenCalledTimes(5)
    expect(await admin.getJson(`dead/${id}`)).toMatchObject({ error: 'the last attempt did not finish' })
  })

  test('twelve workers run at least eight times as many jobs as one', async () => {
    const { submit } = await start(recipe)
    await Promise.all(range(700).map(() => submit('job')))
    for (const node of ['n1', 'n2', 'n3']) cluster.slow(node, 2)
    async function jobsOf(count) {
      const done = new AbortController()
      const run = vi.fn(() => sleep(20).then(() => 'done'))
      const working = await Promise.all(range(count).map(() => start(recipe)))
      const stopped = Promise.all(working.map(({ work }) => work(run, done.signal)))
      await cluster.advance('1s')
      done.abort()
      await finish(stopped)
      return run.mock.calls.length
    }
    const one = await jobsOf(1)
    expect(one).toBeGreaterThan(10)
    expect(await jobsOf(12)).toBeGreaterThanOrEqual(8 * one)
  })
})

const balances = async () => (await entriesOf('balances/')).map((entry) => entry.json())
const pay = (instance, nth) => instance.pay(`r${nth}`, 'anna', 'ben', 100)

describe('idempotent requests', () => {
  const recipe = compileRecipe('idempotent-requests', 'pay', definitionsOf)

  test('are executed once when an instance dies, the leader is killed, and the callers repeat them', async () => {
    await admin.put('balances/anna', '1000')
    const [dying, ...others] = await Promise.all(range(3).map(() => start(recipe)))
    // The instance dies after one payment, before it can respond to its caller, and during another.
    await pay(dying, 0)
    const interrupted = pay(dying, 1).catch(() => 'failed')
    await dying.die()
    const repeated = others.flatMap((instance) => range(12).map((nth) => pay(instance, nth)))
    await cluster.kill('leader')
    const responses = await finish(Promise.all(repeated))
    expect(responses.slice(0, 12)).toEqual(responses.slice(12))
    expect(responses.filter((response) => response === 'paid')).toHaveLength(20)
    expect([await balances(), await finish(interrupted)]).toEqual([[0, 1_000], 'failed'])
  })

  test('repeat a rejection, and reject a reused ID and an invalid amount', async () => {
    const { pay } = await start(recipe)
    expect(await pay('r', 'anna', 'ben', 5)).toBe('insufficient funds')
    await admin.put('balances/anna', '5')
    expect(await pay('r', 'anna', 'ben', 5)).toBe('insufficient funds')
    expect(await pay('r', 'anna', 'cyd', 5)).toBe('request ID already used')
    for (const cents of [-1, 0, 0.5]) expect(await pay('s', 'anna', 'ben', cents)).toBe('invalid amount')
    expect(await balances()).toEqual([5])
  })
})

const emailOf = ({ email }) => email.toLowerCase()

test('the unique index matches the users when a writer dies and the leader is killed', async () => {
  const recipe = compileRecipe('unique-index', 'saveUser, listUsers', definitionsOf)
  const writers = await Promise.all(range(4).map(() => start(recipe)))
  for (const node of ['n1', 'n2', 'n3']) cluster.slow(node, 2)
  const outcomes = new Set()
  const writing = writers.map(async ({ saveUser }) => {
    for (const _ of range(60)) {
      const user = { id: String(prng.below(12)), email: `${prng.pick(['u', 'U'])}${prng.below(20)}@example.com` }
      outcomes.add(await saveUser(user).catch(() => 'failed'))
    }
  })
  await cluster.advance(200)
  await writers[0].die()
  await cluster.kill('leader')
  await finish(Promise.all(writing.slice(1)))
  expect([...outcomes]).toEqual(expect.arrayContaining([true, false]))

  const users = (await entriesOf('users/')).map((entry) => entry.json())
  users.sort((a, b) => (emailOf(a) < emailOf(b) ? -1 : 1))
  const index = (await entriesOf('users-by-email/')).map((entry) => [entry.keyText, entry.text()])
  expect(index).toEqual(users.map((user) => [`users-by-email/${emailOf(user)}`, user.id]))
  const listed = []
  for (let next = ''; next !== undefined;) {
    const page = await finish(writers[1].listUsers(5, next))
    listed.push(...page.users)
    next = page.next
  }
  expect([listed.length, listed]).toEqual([12, users])
  expect(await finish(writers[1].listUsers(5, 'z'))).toEqual({ users: [], next: undefined })
})

const publish = (...events) =>
  finish(
    admin
      .txn()
      .then(...events.map((event) => op.put(`outbox/${crypto.randomUUID()}`, event)))
      .commit(),
  )

describe('the outbox', () => {
  const recipe = compileRecipe('outbox', 'consume', undefined, 1)
  async function startConsumer(handle) {
    const { client, consume, die } = await start(recipe)
    const run = (leadership) => consume('mailer', leadership, (entry) => handle(entry.text()))
    return { die, candidacy: client.election('mailer').lead('', run) }
  }

  test('loses nothing when its consumer dies within a transaction and the leader is killed', async () => {
    await publish('a1', 'a2')
    await publish('b1', 'b2', 'b3')
    const [first, second] = [[], []]
    const dying = await startConsumer((event) => (event === 'b2' ? forever() : first.push(event)))
    await until(() => first.length === 3)
    await startConsumer((event) => second.push(event))
    await dying.die()
    await cluster.kill('leader')
    await publish('c1')
    await until(() => second.includes('c1'))
    expect([first, second]).toEqual([
      ['a1', 'a2', 'b1'],
      ['b1', 'b2', 'b3', 'c1'],
    ])
  })

  test('continues in order, and repeats nothing, when its position has been compacted', async () => {
    const handled = []
    const handle = (event) => handled.push(event)
    await publish('0')
    const { candidacy } = await startConsumer(handle)
    await cluster.advance('1s')
    await finish(candidacy.close())
    for (const nth of range(8)) await publish(String(nth + 1))
    await admin.compact((await admin.put('other', '')).revision)
    await startConsumer(handle)
    await cluster.advance('1s')
    await publish('9')
    await cluster.advance('1s')
    expect(handled).toEqual(range(10).map(String))
  })
})

test('each partition has one worker while workers join and die, and the leader is killed', async () => {
  const recipe = compileRecipe('partitions', 'sharePartitions', definitionsOf)
  const holders = new Map()
  const overlaps = []
  async function join(name) {
    const worker = await start(recipe)
    const serve = (partition, { signal }) => {
      if (holders.get(partition)?.signal.aborted === false) overlaps.push(partition)
      holders.set(partition, { name, signal })
    }
    await finish(worker.sharePartitions(serve))
    await cluster.advance('1s')
    return worker
  }
  const owners = () =>
    range(32).map((partition) => (holders.get(partition).signal.aborted ? undefined : holders.get(partition).name))
  const movesSince = (before) => owners().flatMap((name, at) => (name === before[at] ? [] : [[before[at], name]]))

  const anna = await join('anna')
  const ben = await join('ben')
  let before = owners()
  await join('cyd')
  expect(new Set(owners())).toEqual(new Set(['anna', 'ben', 'cyd']))
  expect(new Set(movesSince(before).map(([, to]) => to))).toEqual(new Set(['cyd']))

  before = owners()
  await anna.die()
  await cluster.kill('leader')
  await cluster.advance('17s')
  expect(new Set(owners())).toEqual(new Set(['ben', 'cyd']))
  expect(new Set(movesSince(before).map(([from]) => from))).toEqual(new Set(['anna']))

  await finish(ben.client.shutdown())
  await cluster.advance('1s')
  expect([new Set(owners()), overlaps]).toEqual([new Set(['cyd']), []])
})
