// Injects random faults into three stores on five machines under load, also during each step of a move. SEED selects
// the faults, and CASES sets their number.
import { env } from 'node:process'
import { afterAll, beforeAll, expect, it, onTestFailed, onTestFinished } from 'vitest'
import type { ClusterStatus } from '../../../src/api/json/status.ts'
import type { StoreStatus } from '../../../src/api/json/stores.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { until } from '../../support/real-cluster.ts'
import { RegisterLoad } from '../../support/register-load.ts'
import { pauseFor, printResult } from '../../support/scale.ts'
import { SEED } from '../../support/seed.ts'
import { call, callWhenAvailable, isSettled, StoreCluster } from '../../support/store-cluster.ts'
import { signalAll } from '../../support/store-processes.ts'
import { WriteLoad } from '../../support/write-load.ts'

const FAULTS = Number(env['CASES'] ?? 20)
if (!Number.isInteger(FAULTS) || FAULTS < 1) throw new Error('CASES must be a positive integer')
/** Only detects a hang. A fault takes a few seconds. */
const TIMEOUT_MS = 300_000 + 30_000 * FAULTS
const POLL_MS = 30
const STORES = ['a', 'b', 'c']
const MACHINES = ['n1', 'n2', 'n3', 'n4', 'n5']
const STEPS = ['row changed', 'learner joined', 'promoted', 'old member removed', 'copy set aside']

const prng = new Prng(SEED)
const pick = (items: readonly string[]): string => items[prng.below(items.length)]
const sum = (counts: readonly number[]): number => counts.reduce((a, b) => a + b)
const list = (entries): string => entries.map(([what, count]) => `${what} ${count}`).join(', ')
/** What has been done so far, for the report of a failure. */
const trace: string[] = []

let cluster: StoreCluster
beforeAll(async () => {
  cluster = await StoreCluster.start({ nodes: MACHINES.length })
})
afterAll(() => cluster?.close())

/** The machine and the two after it, which are a majority of `main`. */
const majorityWith = (machine: string): string[] =>
  [0, 1, 2].map((step) => MACHINES[(MACHINES.indexOf(machine) + step) % MACHINES.length])

/** Each fault concerns one machine and, if it affects only a child, one store. */
const KINDS: Record<string, (machine: string, store: string) => unknown> = {
  'child killed': (machine, store) => signalAll(cluster.children({ machine, store }), 'SIGKILL'),
  'child frozen': (machine, store) => signalAll(cluster.children({ machine, store }), 'SIGSTOP'),
  'machine killed': (machine) => cluster.kill(machine),
  'machine frozen': (machine) => cluster.freeze(machine),
  'parent killed': async (machine) => {
    cluster.machine(machine).signal('SIGKILL')
    await until(`${machine} has exited`, () => !cluster.machine(machine).isRunning)
  },
  'majority of main frozen': (machine) => {
    for (const name of majorityWith(machine)) cluster.machine(name).signal('SIGSTOP')
  },
  'majority of machines killed': (machine) => Promise.all(majorityWith(machine).map((name) => cluster.kill(name))),
}

const kindCounts = Object.fromEntries(Object.keys(KINDS).map((kind) => [kind, 0]))
const stepCounts = STEPS.map(() => 0)
const remainingKinds: string[] = []

/** Injects a fault, lets it last, and ends it without waiting for the recovery. Each kind occurs equally often. */
async function inject(machine: string, store: string): Promise<void> {
  if (remainingKinds.length === 0) remainingKinds.push(...Object.keys(KINDS))
  const [kind] = remainingKinds.splice(prng.below(remainingKinds.length), 1)
  const durationMs = prng.between(100, 2_500)
  trace.push(`${kind}: ${store}.${machine} for ${durationMs} ms`)
  kindCounts[kind]++
  if (env['CASES'] !== undefined) printResult(`${sum(Object.values(kindCounts))}. ${trace.at(-1)}`)
  await KINDS[kind](machine, store)
  await pauseFor(durationMs)
  // A killed machine is restarted below, so an exit that nobody caused would otherwise go unnoticed.
  const killed = kind.includes('killed') ? (kind.startsWith('majority') ? majorityWith(machine) : [machine]) : []
  expect(MACHINES.filter((name) => !cluster.machine(name).isRunning && !killed.includes(name))).toEqual([])
  for (const name of MACHINES) cluster.resume(name)
}

/** Returns a function that finds the index in `STEPS` of the last step that a move has completed. */
function progressOf(store: StoreStatus, from: string, to: string): () => Promise<number> {
  const copies = cluster.previousCopies(store, from).length
  const staying = store.machines.find((machine) => machine !== from)
  return async () => {
    await pauseFor(POLL_MS)
    const response = await call<ClusterStatus>('GET', `${cluster.url(store, staying)}/v1/cluster`)
    const kindOf = (machine) => response.json.members.find(({ name }) => name === `${store.name}.${machine}`)?.kind
    if (cluster.previousCopies(store, from).length > copies) return 4
    if (kindOf(from) === undefined) return 3
    return [undefined, 'learner', 'voter'].indexOf(kindOf(to))
  }
}

/** Starts a move, and injects a fault into its source, its target or the leader. Returns the store's new machines. */
async function interruptMove(store: StoreStatus): Promise<string[]> {
  const from = pick(store.machines)
  const to = pick(MACHINES.filter((machine) => !store.machines.includes(machine)))
  const victim = pick([from, to, store.leader])
  const wanted = stepCounts.indexOf(Math.min(...stepCounts))
  const progress = progressOf(store, from, to)
  await cluster.succeed('POST', `/v1/stores/${store.name}/move`, { from, to })
  // A move can pass a step between two polls, so the step that was observed is counted.
  let step = 0
  await until(`the move has reached "${STEPS[wanted]}"`, async () => (step = await progress()) >= wanted)
  stepCounts[step]++
  trace.push(`moving ${store.name} from ${from} to ${to}: ${STEPS[step]}`)
  await inject(victim, store.name)
  return store.machines.map((machine) => (machine === from ? to : machine))
}

/** Chooses the store's leader or any of its machines, and waits until a child runs there. */
async function chooseVictim(store: string, machines: readonly string[]): Promise<string> {
  const [prefersLeader, other] = [prng.chance(1, 2), pick(machines)]
  const victim = ({ leader }: StoreStatus): string => (prefersLeader ? leader : other)
  const hasVictim = (status: StoreStatus): boolean =>
    status.leader !== null && status.nodes.some(({ machine }) => machine === victim(status))
  return victim(await cluster.waitFor(store, hasVictim))
}

async function identityOf(store: StoreStatus, machine: string) {
  const { clusterId, life } = (await callWhenAvailable('GET', `${cluster.url(store, machine)}/version`)).json
  return { clusterId, life }
}

it(
  `${FAULTS} faults lose no acknowledged write, bootstrap no store twice and leave no process behind`,
  async () => {
    onTestFailed(() => printResult(`SEED=${SEED} CASES=${FAULTS}\n${trace.join('\n')}`))
    const startMs = performance.now()
    const created = await Promise.all(
      STORES.map((name, at) => cluster.createStore(name, { on: majorityWith(MACHINES[2 * at]) })),
    )
    const placement = created.map(({ machines }) => machines)
    const identities = await Promise.all(created.map((store) => identityOf(store, store.leader)))
    for (const { life } of identities) expect(life).toMatch(/^[0-9a-f]{16}$/)
    const registers = created.map((store) => new RegisterLoad(cluster.urls(store), prng.fork('load')))
    const writers = created.map((store) => new WriteLoad(cluster.urls(store), 2, 100))
    onTestFinished(async () => {
      await Promise.all([...registers.map((load) => load.close()), ...writers.map((load) => load.stop())])
    })

    /** Waits until every store is on its machines and accepts writes, and checks that it is still the same store. */
    async function recover(): Promise<readonly StoreStatus[]> {
      const acknowledged = writers.map((load) => load.acknowledgedCount)
      await Promise.all(cluster.machines.map((machine) => machine.ready()))
      const stores = await cluster.untilList(
        'all stores have recovered',
        ({ current, stores }) => current && stores.every(isSettled) && stores,
      )
      expect(stores.map(({ machines }) => machines)).toEqual(placement)
      for (const [at, store] of stores.entries()) {
        for (const machine of store.machines) expect(await identityOf(store, machine)).toEqual(identities[at])
        await until(`${store.name} acknowledges writes`, () => writers[at].acknowledgedCount > acknowledged[at])
      }
      const expected = stores.flatMap(({ nodes }) => nodes.map(({ pid }) => pid))
      await until(
        () => `only the processes ${expected.join()} run stores: ${JSON.stringify(cluster.children())}`,
        () => cluster.children().every(({ pid }) => expected.includes(pid)),
      )
      return stores
    }

    let faults = 0
    // A step that was missed is tried again, even beyond the requested number of faults.
    const isIncomplete = (): boolean => stepCounts.includes(0) && faults < FAULTS + 20
    for (; faults < FAULTS || isIncomplete(); faults++) {
      const at = prng.below(STORES.length)
      // Every fifth fault interrupts a move. The others hit a cluster that is still recovering or moving.
      if (faults % 5 === 0 || faults >= FAULTS) placement[at] = await interruptMove((await recover())[at])
      else await inject(await chooseVictim(STORES[at], placement[at]), STORES[at])
      for (const load of registers) load.nextKey()
    }
    await recover()
    await Promise.all([...registers, ...writers].map((load) => load.stop()))

    const histories = await Promise.all(registers.map((load) => load.check()))
    for (const [at, store] of created.entries()) {
      expect(await writers[at].contradictions(cluster.urls(store))).toEqual([])
      expect(histories[at].completed).toBeGreaterThan(10 * faults)
      for (const { name, output } of cluster.machines) {
        const bootstraps = output.split(`bootstrapping the store ${store.name}"`).length - 1
        expect(bootstraps, `bootstraps of ${store.name} on ${name}`).toBe(store.machines.includes(name) ? 1 : 0)
      }
    }
    expect(stepCounts).not.toContain(0)
    for (const { output } of cluster.machines) expect(output.match(/^.*(?:uncaught|unhandled).*$/gm)).toBeNull()
    await Promise.all(cluster.machines.map((machine) => machine.stop('SIGTERM')))
    expect(cluster.children()).toEqual([])

    printResult(`seed ${SEED}: ${faults} faults in ${Math.round((performance.now() - startMs) / 1_000)} s`)
    printResult(`faults: ${list(Object.entries(kindCounts))}`)
    printResult(`moves interrupted: ${list(STEPS.map((step, at) => [step, stepCounts[at]]))}`)
    printResult(
      `${sum(histories.map(({ completed }) => completed))} linearizable operations, ` +
        `${sum(histories.map(({ unknownWrites }) => unknownWrites))} writes with an unknown outcome, ` +
        `${sum(writers.map((load) => load.acknowledgedCount))} client writes applied exactly once`,
    )
  },
  TIMEOUT_MS,
)
