// Tests the parts of the CLI that concern stores and need no cluster. test/system/cluster/store-commands.test.ts runs
// the commands against real processes.
import * as fc from 'fast-check'
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { StoreStatus } from '../../src/api/json/stores.ts'
import { zoneRisk, withZones } from '../../src/api/zones.ts'
import { stores as checkStores } from '../../src/cli/doctor/checks/stores.ts'
import { MetricSamples } from '../../src/cli/doctor/samples.ts'
import { planBalance } from '../../src/cli/stores/balance.ts'
import { invalidToken, unauthenticated } from '../../src/node/errors.ts'
import { json, ok, problem, ScriptedCluster, type Step } from '../support/scripted-node.ts'
import { inZones } from '../support/zones.ts'
import { run } from './data-harness.ts'

const store = (name: string, machines: readonly string[], facts: Partial<StoreStatus> = {}): StoreStatus => ({
  name,
  id: 'a',
  phase: 'running',
  offset: 100,
  port: 7800,
  shards: 0,
  health: 'healthy',
  machines,
  voters: machines,
  leader: machines[0]!,
  tolerance: 1,
  revision: 1,
  dbBytes: 1_000,
  clusterVersion: 6,
  authMode: 'enforce',
  backup: { baseAgeMs: 1_000, logAgeMs: 1_000 },
  nodes: [],
  problems: [],
  ...facts,
})
const machines = (count: number) => Array.from({ length: count }, (_, at) => ({ name: `n${at + 1}`, available: true }))
const FIRST = ['n1', 'n2', 'n3']

afterEach(() => void vi.restoreAllMocks())

const moved = (...stores: StoreStatus[]) => planBalance({ machines: machines(2), stores }).map((one) => one.store)

describe('planBalance', () => {
  test('evens out any placement with valid moves, and then has nothing to do', async () => {
    const names = machines(7).map(({ name }) => name)
    const placements = fc.array(fc.shuffledSubarray(names, { minLength: 3, maxLength: 3 }), { maxLength: 12 })
    await fc.assert(
      fc.property(placements, (before) => {
        const after = before.map((placement) => [...placement])
        const listOf = () => ({ machines: machines(7), stores: after.map((on, at) => store(`s${at}`, on)) })
        for (const { store: name, from, to } of planBalance(listOf())) {
          const placement = after[Number(name.slice(1))]!
          expect([placement.includes(from), placement.includes(to)]).toEqual([true, false])
          placement[placement.indexOf(from)] = to
        }
        const counts = names.map((name) => after.filter((on) => on.includes(name)).length)
        expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1)
        expect(planBalance(listOf())).toEqual([])
      }),
    )
  })

  test('never makes a safe store unsafe, whatever the zones', async () => {
    const names = machines(7).map(({ name }) => name)
    const placement = fc
      .constantFrom(1, 3, 5)
      .chain((size) => fc.shuffledSubarray(names, { minLength: size, maxLength: size }))
    await fc.assert(
      fc.property(fc.stringMatching(/^[abcd?]{7}$/), fc.array(placement, { maxLength: 8 }), (zones, placements) => {
        const all = inZones(zones, { available: true })
        const isSafe = (on) => zoneRisk(withZones(on, all)).isSafe
        const after = placements.map((on) => [...on])
        const stores = placements.map((on, at) => store(`s${at}`, on))
        for (const { store: name, from, to } of planBalance({ machines: all, stores })) {
          const on = after[Number(name.slice(1))]!
          const wasSafe = isSafe(on)
          on[on.indexOf(from)] = to
          expect(isSafe(on) || !wasSafe).toBe(true)
        }
      }),
    )
  })

  test('moves stores within a zone, and leaves them on the only machine of another', () => {
    const stores = ['a', 'b'].map((name) => store(name, ['n1', 'n3', 'n5']))
    const plan = planBalance({ machines: inZones('aabbc', { available: true }), stores })
    expect(plan.map(({ from, to }) => `${from} ${to}`)).toEqual(['n1 n2', 'n3 n4'])
  })

  test('prefers a move that makes a store safe', () => {
    const stores = [store('a', ['n1', 'n3', 'n5']), store('b', ['n2', 'n4', 'n5']), store('bad', ['n3', 'n4', 'n5'])]
    const [first] = planBalance({
      machines: inZones('aabbc', { available: true }),
      stores: [...stores, store('c', ['n4'])],
    })
    expect(first).toEqual({ store: 'bad', from: 'n4', to: 'n1' })
  })

  test('separates shards first, and otherwise moves the smallest store', () => {
    const small = store('small', ['n1'], { dbBytes: 1 })
    expect(moved(store('large', ['n1']), small)).toEqual(['small'])
    expect(moved(small, store('events.0', ['n1']), store('events.1', ['n1']))).toEqual(['events.0'])
  })

  test('uses neither unhealthy stores nor unavailable machines', () => {
    const stores = [store('a', FIRST), store('b', FIRST)]
    expect(planBalance({ machines: [...machines(3), { name: 'n4', available: false }], stores })).toEqual([])
    const degraded = ['a', 'b'].map((name) => store(name, FIRST, { health: 'degraded' }))
    expect(planBalance({ machines: machines(4), stores: degraded })).toEqual([])
  })
})

test.each<[Partial<StoreStatus>, readonly string[]]>([
  [{}, []],
  [{ health: 'moving' }, ['note: the store a is moving']],
  [{ health: 'moving', problems: ['n4 cannot be reached.'] }, ['problem: the store a is moving']],
  [{ health: 'unregistered' }, ['problem: the store a is unregistered']],
  [
    { health: 'unavailable', leader: null, clusterVersion: null, backup: null },
    ['problem: the store a is unavailable'],
  ],
  [{ authMode: 'permissive' }, ['problem: the store a does not enforce accounts']],
  [{ clusterVersion: 5 }, ['note: the store a is at cluster version 5, and main is at 6']],
  [
    { backup: { baseAgeMs: null, logAgeMs: null, conflict: 'x' } },
    ['problem: the backups of the store a have stopped'],
  ],
  [{ backup: null }, ['problem: the age of the last backup of the store a is unknown']],
  [
    { backup: { baseAgeMs: 0, logAgeMs: null, gapAgeMs: 0 } },
    ['problem: a part of the backups of the store a was missing or damaged'],
  ],
  [
    { backup: { baseAgeMs: 0, logAgeMs: 0, gapAgeMs: 0 } },
    ['note: a part of the backups of the store a was missing or damaged'],
  ],
  [{ backup: { baseAgeMs: 7_200_000, logAgeMs: 0 } }, ['problem: the last backup of the store a is too old']],
])('doctor diagnoses a store with %j', (facts, expected) => {
  const samples = new MetricSamples('quorate_backup_interval_seconds 3600\nprocess_start_time_seconds 1')
  const nodes = [{ endpoint: 'http://n1:7700', samples }]
  const catalog = { stores: [store('a', FIRST, facts)], isEnforced: true }
  const findings = checkStores({
    nodes,
    answering: nodes,
    cluster: { clusterVersion: 6 } as never,
    nowMs: 1e9,
    catalog,
  })
  expect(findings.map(({ level, what }) => `${level}: ${what}`)).toEqual(expected)
})

const portOf = ({ url }: { url: string }): number => Number(new URL(url).port)

/** Starts a scripted `main` and two more nodes that act as stores. Requests for other paths succeed. */
async function scripted(routes: Readonly<Record<string, Step>>) {
  const cluster = await ScriptedCluster.start(['n1', 'n2', 'n3'])
  onTestFinished(() => cluster[Symbol.asyncDispose]())
  const [main, ...others] = cluster.nodes.toSorted((a, b) => portOf(a) - portOf(b))
  const shards = others.map((node, at) => ({
    name: `events.${at}`,
    id: `events.${at}`,
    phase: 'running',
    port: portOf(node),
    offset: portOf(node) - portOf(main!),
  }))
  for (const [at, node] of others.entries()) node.store = shards[at]!.name
  const all = { '/v1/stores/events': json(200, { name: 'events', shards }), ...routes }
  main!.step = (request, ...rest) => (all[request.url.split('?')[0]!] ?? ok())(request, ...rest)
  return {
    cluster,
    main: main!,
    others,
    shards,
    quorate: (...args: string[]) => run([...args, '--endpoints', main!.url]),
  }
}

const listOf = (...stores: StoreStatus[]): Step =>
  json(200, { self: { name: 'main', offset: 0 }, current: true, machines: machines(3), stores })

describe('a sharded store', () => {
  test('is rejected by commands that need one shard', async () => {
    const { quorate } = await scripted({})
    expect(await quorate('get', 'a', '--store', 'events')).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining('use --store events.0 to events.1'),
    })
  })

  test('auth exits with 1 and names the shards that failed, and main never sees the token', async () => {
    vi.stubEnv('QUORATE_TOKEN', 'of-events')
    onTestFinished(() => void vi.unstubAllEnvs())
    const { cluster, main, others, quorate } = await scripted({})
    others[0]!.step = json(200, {})
    others[1]!.step = problem('PERMISSION_DENIED')
    expect(await quorate('auth', 'mode', 'enforce', '--store', 'events')).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/applied to events\.0, but failed for events\.1 /),
    })
    for (const { node, headers } of cluster.requests)
      expect(headers.authorization).toBe(node === main.name ? undefined : 'Bearer of-events')
  })

  test('auth revoke succeeds for a token that only some shards have, but not for an unknown one', async () => {
    const { others, quorate } = await scripted({})
    others[0]!.step = json(200, {})
    others[1]!.step = problem('NOT_FOUND')
    expect((await quorate('auth', 'revoke', 'a', '--store', 'events')).exitCode).toBe(0)
    expect((await quorate('auth', 'revoke', 'a', 'b', '--store', 'events')).exitCode).toBe(1)
    others[0]!.step = problem('NOT_FOUND')
    expect((await quorate('auth', 'revoke', 'a', '--store', 'events')).exitCode).toBe(3)
  })
})

test('status is silent about stores on a release that has none', async () => {
  const { quorate } = await scripted({ '/v1/stores': problem('NOT_FOUND') })
  expect(await quorate('status')).toMatchObject({ exitCode: 0, stderr: '' })
})

test('status --check fails while a store on the machine is not ready, unless only main is checked', async () => {
  const { main, others, shards, quorate } = await scripted({})
  main.step = json(200, { ok: true, checks: {}, stores: shards.slice(0, 1) })
  const respondAs = (name: string, status: number, report: object): void => {
    others[0]!.step = (request, response, socket) =>
      json(status, report)(request, response.setHeader('quorate-node', name), socket)
  }
  respondAs(`events.0.${main.name}`, 503, { ok: false, checks: { leader: 'none is known' } })
  expect(await quorate('status', '--check')).toMatchObject({
    exitCode: 5,
    stderr: expect.stringContaining('store events.0: leader: none is known'),
  })
  expect((await quorate('status', '--check', '--store', 'main')).exitCode).toBe(0)
  respondAs('events.0.another-machine', 200, { ok: true })
  expect((await quorate('status', '--check')).exitCode).toBe(5)
  respondAs(`events.0.${main.name}`, 200, { ok: true })
  expect((await quorate('status', '--check')).exitCode).toBe(0)
})

test('upgrade finish waits until the stores have followed main', async () => {
  let polls = 0
  const { quorate } = await scripted({
    '/v1/cluster/version': json(200, { clusterVersion: 7 }),
    '/v1/stores': (...args) => listOf(store('a', FIRST, { clusterVersion: ++polls < 3 ? 6 : 7 }))(...args),
  })
  expect((await quorate('upgrade', 'finish')).exitCode).toBe(0)
  expect(polls).toBe(3)
})

test('create prints the token before it waits, and gives up with exit code 6 if the store does not start', async () => {
  const now = performance.now.bind(performance)
  let polls = 0
  const starting = store('a', FIRST, { health: 'starting', leader: null, problems: ['n3 cannot be reached.'] })
  const { quorate } = await scripted({
    '/v1/stores/a': json(201, {
      name: 'a',
      id: 'a',
      phase: 'bootstrapping',
      offset: 100,
      port: 7800,
      token: 'qt_secret',
    }),
    '/v1/stores': (...args) => {
      if (++polls === 2) vi.spyOn(performance, 'now').mockImplementation(() => now() + 61_000)
      listOf(starting)(...args)
    },
  })
  const { stdout, stderr, exitCode } = await quorate('store', 'create', 'a')
  expect([stdout.toString(), exitCode]).toEqual(['qt_secret\n', 6])
  expect(stderr).toMatch(/gave up waiting for a \(starting\).*n3 cannot be reached/)
})

test('create is not satisfied by another store of the same name', async () => {
  const { quorate } = await scripted({
    '/v1/stores/a': json(201, {
      name: 'a',
      id: 'dropped',
      phase: 'bootstrapping',
      offset: 100,
      port: 7800,
      token: null,
    }),
    '/v1/stores': listOf(store('a', FIRST)),
  })
  expect(await quorate('store', 'create', 'a')).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('was replaced'),
  })
})

/** Makes each listing take this long on the clock of the command. */
function slowListings(stepMs: number, storeAt: (nth: number) => readonly StoreStatus[]): Step {
  const now = performance.now.bind(performance)
  let listings = 0
  vi.spyOn(performance, 'now').mockImplementation(() => now() + listings * stepMs)
  return (...args) => listOf(...storeAt(++listings))(...args)
}

const on = (...names: string[]) => names.map((machine) => ({ machine, pid: 1 }))
const moving = (facts: Partial<StoreStatus>) => store('a', ['n2'], { health: 'moving', voters: ['n1'], ...facts })
const copying = (progress: object) => moving({ nodes: [...on('n1'), { machine: 'n2', pid: 2, ...progress }] })
const move = async (listing: Step) => {
  const { quorate } = await scripted({ '/v1/stores/a/move': json(200, store('a', ['n2'])), '/v1/stores': listing })
  return quorate('store', 'move', 'a', 'n1', 'n2', '--timeout', '60s')
}

describe('store move', () => {
  test('logs each step without a terminal, and waits while data is copied', async () => {
    const steps = [
      store('a', ['n1']),
      moving({ nodes: on('n1') }),
      ...[1, 2, 3].map((snapshotBytes) => copying({ snapshotBytes, lagEntries: 10 * snapshotBytes })),
      ...[9, 8, 7].map((lagEntries) => copying({ snapshotBytes: 3, lagEntries })),
      moving({ nodes: on('n1', 'n2'), voters: ['n2'] }),
      store('a', ['n2']),
    ]
    const { exitCode, stderr } = await move(slowListings(25_000, (nth) => [steps[nth - 1]!]))
    const lines = ['starting on n2', 'copying to n2', 'leaving n1'].map(
      (step) => `waiting for a (${step}) to move to n2\n`,
    )
    expect([exitCode, stderr]).toEqual([0, lines.join('')])
  })

  test('gives up if the new node does not run, although its machine does', async () => {
    const failed = moving({ nodes: on('n1'), problems: ['On n2: the node exited and is not restarted.'] })
    expect(await move(slowListings(40_000, () => [failed]))).toMatchObject({
      exitCode: 6,
      stderr: expect.stringMatching(/gave up .* is not restarted/),
    })
  })

  test.each<[string, (nth: number) => object]>([
    ['copies nothing', () => ({})],
    ['starts its copy again and again', (nth) => ({ snapshotBytes: 1 + (nth % 2) })],
    ['falls further behind', (nth) => ({ lagEntries: nth })],
  ])('gives up if the new node runs but %s', async (_, progressAt) => {
    expect((await move(slowListings(40_000, (nth) => [copying(progressAt(nth))]))).exitCode).toBe(6)
  })

  test('fails if another command moves the store back', async () => {
    expect(await move(slowListings(0, (nth) => [nth === 2 ? copying({}) : store('a', ['n1'])]))).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining('superseded this move'),
    })
  })

  test('says so if the store is dropped in the meantime', async () => {
    expect(await move(slowListings(0, (nth) => (nth === 1 ? [store('a', ['n1'])] : [])))).toMatchObject({
      exitCode: 3,
      stderr: expect.stringContaining('a was dropped while'),
    })
  })
})

test.each([
  [2, 0],
  [9, 6],
])('drop, if the store runs for %i more listings of 25 s, exits with %i', async (count, exitCode) => {
  const now = performance.now.bind(performance)
  let listings = 0
  vi.spyOn(performance, 'now').mockImplementation(() => now() + listings * 25_000)
  const list = { self: { name: 'main', offset: 0 }, current: true, machines: [], stores: [] }
  const { quorate } = await scripted({
    '/v1/stores/a': json(200, { dropped: ['a'] }),
    '/v1/stores': (...args) =>
      json(200, { ...list, stopping: [{ name: ++listings > count ? 'b' : 'a', machine: 'n2' }] })(...args),
  })
  const result = await quorate('store', 'drop', 'a', '--yes', '--timeout', '60s')
  expect(result).toMatchObject({ exitCode, stderr: expect.stringContaining('dropped store a to stop on n2') })
  expect(result.stdout.toString()).toBe('dropped a\n')
})

test.each(['list', 'balance'])('store %s rejects the endpoints of another store', async (command) => {
  const list = { self: { name: 'a', offset: 100 }, current: true, machines: [], stores: [] }
  const { quorate } = await scripted({ '/v1/stores': json(200, list) })
  expect(await quorate('store', command)).toMatchObject({
    exitCode: 2,
    stderr: expect.stringContaining('--endpoints names the store a'),
  })
})

test.each([['get', 'a'], ['status'], ['store', 'list']])('%s tells an invalid token from none', async (...args) => {
  const { main, quorate } = await scripted({})
  main.step = problem('UNAUTHENTICATED', { detail: unauthenticated().message })
  expect((await quorate(...args)).stderr).toContain('pass --token-file')
  main.step = problem('UNAUTHENTICATED', { detail: invalidToken().message })
  vi.stubEnv('QUORATE_TOKEN', 'of-events')
  onTestFinished(() => void vi.unstubAllEnvs())
  const { stderr, exitCode } = await quorate(...args)
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining('the token in QUORATE_TOKEN is not valid')])
  expect(stderr).not.toMatch(/pass --token-file|of-events/)
})

test.each([
  [['store', 'create', 'Orders'], /lowercase letters/],
  [['store', 'create', 'main'], /cannot be created or dropped/],
  [['store', 'drop', 'events.1'], /use the name events/],
  [['store', 'drop', 'events'], /add --yes/],
  [['member', 'remove', 'n1', '--store', 'a'], /applies to the whole cluster/],
  [['upgrade', 'finish', '--store', 'a'], /applies to the whole cluster/],
])('%j is invalid usage, and sends nothing', async (args, expected) => {
  const { cluster, quorate } = await scripted({})
  expect(await quorate(...args)).toMatchObject({ exitCode: 2, stderr: expect.stringMatching(expected) })
  expect(cluster.requests).toEqual([])
})
