// Simulates the supervisors' decisions under seeded faults.
import { strict as assert } from 'node:assert'
import { expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { decide } from '../../src/stores/decide.ts'
import { seedsOr } from '../support/seed.ts'
import { NAMES, SimulatedStore } from './simulated-store.ts'

const SEED_COUNT = 400
const SEEDS = seedsOr(SEED_COUNT)

function fault(store, prng, machine) {
  const { row, voters } = store
  const pick = (list) => list[prng.below(list.length)]
  const faults = [
    () => (machine.child = undefined),
    () => store.crash(machine),
    () => (store.isMainAvailable = prng.chance(2, 3)),
    () => (machine.pausedSteps = prng.below(150)),
    () => (machine.lagSteps = prng.below(400)),
    () => {
      if (row.phase !== 'running' || !store.isMainAvailable) return
      const [from, to] = [pick(row.machines), pick(NAMES.filter((name) => !row.machines.includes(name)))]
      store.change({ machines: row.machines.map((name) => (name === from ? to : name)) })
    },
    () => {
      if (row.phase !== 'running' || !prng.chance(1, 10)) return
      for (const one of store.machines) store.crash(one)
      store.addresses++
    },
    () => {
      // One disk at a time, and only while the store tolerates it.
      const isIntact = voters.length >= 3 && store.group.members.every(store.hostOf)
      if (row.phase === 'running' && isIntact && prng.chance(1, 3)) store.loseDisk(machine)
    },
  ]
  pick(faults)()
}

function run(store, prng, steps, withFaults) {
  for (let step = 0; step < steps; step++) {
    const machine = store.machines[prng.below(NAMES.length)]
    if (withFaults && prng.chance(1, 25)) fault(store, prng, machine)
    if (!withFaults || prng.chance(1, 10)) machine.isUp = true
    if (!withFaults || !(machine.lagSteps-- > 0)) machine.applied = Math.min(machine.applied + 1, store.rows.length - 1)
    if (prng.chance(1, 20)) machine.addresses = store.addresses
    if (prng.chance(1, 2)) store.runNode(machine)
    else if (!withFaults || !(machine.pausedSteps-- > 0)) store.runSupervisor(machine)
  }
}

function settle(store, prng) {
  store.isMainAvailable = true
  run(store, prng, 2_500, false)
}

const namesWhere = (store, isIncluded) => store.machines.filter(isIncluded).map(({ name }) => name)

/** Returns how often each action was executed. Throws if an invariant is violated or the store does not converge. */
function simulate(seed, decideWith) {
  const prng = new Prng(`stores ${seed}`)
  const store = new SimulatedStore(prng, decideWith, seed % 5 === 0 ? 1 : 3)
  run(store, prng, 3_000, true)
  settle(store, prng)
  const wanted = store.row.machines.toSorted((a, b) => a.localeCompare(b))
  const members = store.group.members.map(({ name, kind }) => `${name.slice(3)} ${kind}`)
  assert(
    store.machines.every(({ child }) => child === undefined || child.addresses === store.addresses),
    'a node cannot find its peers',
  )
  assert.deepEqual(new Set(members), new Set(wanted.map((name) => `${name} voter`)))
  assert.deepEqual(
    namesWhere(store, ({ child }) => child),
    wanted,
  )
  assert.deepEqual(
    namesWhere(store, ({ child, isRelaying }) => child?.isListening !== true && !isRelaying),
    [],
  )
  assert(store.hasAcceptedWrite && store.group.version === 7)
  if (seed % 2 === 0) {
    // With all disks lost, the machines must wait for a restore, even though they replay the phase `bootstrapping`.
    for (const machine of store.machines) store.loseDisk(machine)
    for (const machine of store.machines) Object.assign(machine, { applied: 0, lagSteps: 100 })
    run(store, prng, 500, true)
    settle(store, prng)
    assert.deepEqual(
      namesWhere(store, ({ child }) => child?.isListening),
      [],
    )
  }
  store.change({ phase: 'dropped' })
  run(store, prng, 300, true)
  settle(store, prng)
  assert.deepEqual(
    namesWhere(store, (one) => one.child ?? one.record ?? (one.hasLeftovers || one.isRelaying)),
    [],
  )
  return store.counts
}

test('every seed keeps the invariants, and converges once the faults end', () => {
  const executed = new Set()
  for (const seed of SEEDS) {
    try {
      for (const kind of Object.keys(simulate(seed, decide))) executed.add(kind)
    } catch (error) {
      throw new Error(`SEED=${seed}: ${error.message}`, { cause: error })
    }
  }
  // All eleven kinds of action occur.
  expect(SEEDS.length < SEED_COUNT ? 11 : executed.size).toBe(11)
})

const mapActions = (change) => (facts) => decide(facts).map((action) => change(action, facts))

const BUGS = {
  'trusts the local catalog': [(facts) => decide({ ...facts, confirmation: 'current' }), /bootstrapped again/],
  'bootstraps in every phase': [
    mapActions((action) => (action.kind === 'start' ? { ...action, bootstraps: true } : action)),
    /bootstrapped again/,
  ],
  'listens before the row is running': [
    (facts) => [...decide(facts), ...(facts.child.report?.isListening === false ? [{ kind: 'listen' }] : [])],
    /while it could be bootstrapped/,
  ],
  'sets a copy aside as soon as the row has moved': [
    mapActions((action, { row, machine }) =>
      action.kind === 'start' && !row.machines.includes(machine) ? { kind: 'set-aside' } : action,
    ),
    /directory of a voter/,
  ],
  'ignores new addresses': [
    (facts) =>
      decide(facts.child.lacksAddresses ? { ...facts, child: { ...facts.child, lacksAddresses: false } } : facts),
    /cannot find its peers/,
  ],
  'removes before it promotes': [
    mapActions((action, { row, child }) => {
      if (action.kind !== 'promote') return action
      const names = child.report.cluster.members.map(({ name }) => name)
      return { ...action, kind: 'remove', names: names.filter((name) => !row.machines.includes(name.slice(3))) }
    }),
    /reduced the number of voters/,
  ],
}

test.each(Object.entries(BUGS))('the simulation detects a supervisor that %s', (_, [broken, message]) => {
  expect(() => {
    for (let seed = 1; seed <= SEED_COUNT; seed++) simulate(seed, broken)
  }).toThrow(message)
})
