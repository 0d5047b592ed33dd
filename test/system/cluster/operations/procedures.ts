// The procedures of the manual. Each starts on a healthy cluster of four machines, and leaves four machines.
import { expect } from 'vitest'
import type { Prng } from '../../../../src/lib/prng.ts'
import { until } from '../../../support/real-cluster.ts'
import { pauseFor } from '../../../support/scale.ts'
import { firstJson, type Operator } from './operator.ts'
import { peerOf, POLL_MS } from './site.ts'

type Procedure = (operator: Operator, prng: Prng) => Promise<void>

/** Each store adds three processes, which dominate the cost of a seed. */
const STORE_NAMES = ['a', 'b']

export const pick = <T>(prng: Prng, items: readonly T[]): T => items[prng.below(items.length)]
const without = (names: readonly string[], ...excluded: string[]) => names.filter((name) => !excluded.includes(name))
const anyWay = (prng: Prng) => pick(prng, ['crash', 'stop'] as const)
const anyStore = ({ stores }: Operator, prng: Prng): string => pick(prng, [...stores.keys()].sort())

export function shuffled<T>(prng: Prng, items: readonly T[]): T[] {
  const left = [...items]
  return items.map(() => left.splice(prng.below(left.length), 1)[0])
}

/** A new backup, or any earlier one, which may come from a store or a cluster that no longer exists. */
const anyBackup = async (operator: Operator, prng: Prng, name: string) =>
  prng.chance(1, 3) ? operator.backUp(name) : pick(prng, operator.backups.get(name))

const joinIn = (stdout: string): string => firstJson(stdout).command.at(firstJson(stdout).command.indexOf('--join') + 1)

/** docs/operations/stores.md#create-and-use-a-store */
const create: Procedure = async (operator, prng) => {
  const { site, stores } = operator
  if (stores.size === STORE_NAMES.length) await operator.drop(anyStore(operator, prng))
  const name = pick(prng, without(STORE_NAMES, ...stores.keys()))
  const flags = prng.chance(1, 2) ? ['--on', shuffled(prng, site.names).slice(1).join()] : []
  await site.disturb(prng, site.names)
  await operator.create(name, flags)
}

/** docs/operations/stores.md#move-a-store */
const move: Procedure = async (operator, prng) => {
  const { site } = operator
  const name = anyStore(operator, prng)
  const hosts = await operator.hostsOf(name)
  await site.disturb(prng, site.names)
  await operator.move(name, pick(prng, hosts), without(site.names, ...hosts)[0])
}

/** docs/operations/stores.md#drop-a-store */
const drop: Procedure = async (operator, prng) => {
  await operator.site.disturb(prng, operator.site.names)
  await operator.drop(anyStore(operator, prng))
}

/** Drops a store and creates it again immediately, in half of the cases on the same port. */
async function dropAndCreate(operator: Operator, prng: Prng, name: string): Promise<void> {
  const { site } = operator
  const { port } = new URL(site.cluster.url(operator.stores.get(name), site.undisturbed[0]))
  await operator.drop(name)
  await operator.create(name, prng.chance(1, 2) ? ['--port', port] : [])
}

const recreate: Procedure = async (operator, prng) => {
  await operator.site.disturb(prng, operator.site.names)
  await dropAndCreate(operator, prng, anyStore(operator, prng))
}

/** docs/operations/stores.md#restore-a-store */
const restoreStore: Procedure = async (operator, prng) => {
  const { site } = operator
  const name = anyStore(operator, prng)
  const backup = await anyBackup(operator, prng, name)
  await site.disturb(prng, site.names)
  await operator.restore(name, backup, pick(prng, site.names))
}

/** The same on a stopped machine. The restore takes effect when it starts, unless another command came first. */
const restoreOnStoppedMachine: Procedure = async (operator, prng) => {
  const { site } = operator
  const name = anyStore(operator, prng)
  const meanwhile = pick(prng, ['nothing', 'restore', 'restore', 'recreate'])
  const machine = pick(prng, meanwhile === 'nothing' ? await operator.hostsOf(name) : site.names)
  const backup = await anyBackup(operator, prng, name)
  await site.stop(machine, anyWay(prng))
  const restored = firstJson((await site.insist(operator.restoreCommand(name, backup, machine))).stdout)
  if (meanwhile === 'recreate') await dropAndCreate(operator, prng, name)
  if (meanwhile === 'restore') {
    // With --wait, the command would wait in vain if the stopped machine hosts the store.
    const next = firstJson(
      (await site.insist(operator.restoreCommand(name, backup, pick(prng, site.undisturbed)))).stdout,
    )
    await operator.untilList(`the restore ${next.id} has replaced ${name} on all running machines`, ({ stores }) =>
      stores.some(({ id, voters }) => id === next.id && voters?.length >= 2),
    )
    await operator.stores.get(name).ledger.recordRestore(backup, next.revision)
  }
  await operator.stores.get(name).ledger.check()
  site.start(machine)
  if (meanwhile === 'nothing') {
    await operator.untilRestored(name, restored)
    await operator.stores.get(name).ledger.recordRestore(backup, restored.revision)
  } else
    await operator.untilList(`${machine} has dealt with the restore ${restored.id}`, ({ stores }) =>
      stores.some(({ id, rejectedRestores }) => id === restored.id || rejectedRestores?.includes(restored.id)),
    )
}

/**
 * docs/operations/stores.md#restore-main-beside-stores. The stores are left unregistered, so that `doctor` must
 * name them.
 */
const restoreMain: Procedure = async (operator, prng) => {
  const { site } = operator
  const backup = await anyBackup(operator, prng, 'main')
  const [first, ...others] = shuffled(prng, site.names)
  for (const name of site.names) await site.stop(name, anyWay(prng))
  for (const name of site.names) await site.wipe(name, 'stores')
  const peer = peerOf(site.cluster.machine(first))
  const target = ['--data-dir', first, '--name', first, '--peer-advertise', peer]
  const { stdout } = await site.insist(['restore', backup.file, ...target, '--dead', backup.machines.join(), '--json'])
  await operator.main.recordRestore(backup, firstJson(stdout).revision)
  site.start(first)
  for (const name of others) site.setJoin(name, peer)
  for (const name of others) site.start(name)
  await Promise.all(site.cluster.machines.map((machine) => machine.ready()))
  await site.disturb(prng, others)
  const [name, action] = [anyStore(operator, prng), pick(prng, ['nothing', 'restore', 'drop'])]
  if (action === 'drop') await operator.drop(name)
  if (action === 'restore') await operator.restore(name, pick(prng, operator.backups.get(name)), pick(prng, site.names))
}

/** docs/operations/disaster-recovery.md#one-of-three-is-gone */
const replace: Procedure = async (operator, prng) => {
  const { site } = operator
  const lost = pick(prng, site.names)
  const offsets = [0, ...[...operator.stores.values()].map(({ offset }) => offset)]
  const membersOfAll = async () => (await Promise.all(offsets.map((offset) => site.membersOf(offset)))).flat()
  const lostIds = new Set(
    (await membersOfAll()).filter(({ name }) => name.split('.').at(-1) === lost).map(({ id }) => id),
  )
  await site.stop(lost, 'crash')
  await site.wipe(lost)
  if (prng.chance(1, 2)) await site.place(lost)
  await site.disturb(prng, without(site.names, lost))
  const { stdout } = await site.insist(['member', 'replace', lost, '--json'])
  site.setJoin(lost, joinIn(stdout))
  site.start(lost)
  const isReplaced = async () => (await site.membersOf(0)).every(({ id }) => !lostIds.has(id))
  if ((await site.insist(['member', 'replace', lost, '--wait'], isReplaced)).code !== 0) return
  const remaining = (await membersOfAll()).filter(({ id }) => lostIds.has(id)).map(({ name }) => name)
  expect(remaining, 'the lost members that remain after replace --wait').toEqual([])
}

/** docs/operations/members.md#remove-nodes. A new machine then joins. */
const remove: Procedure = async (operator, prng) => {
  const { site } = operator
  const [leaving, next] = [
    pick(prng, site.names),
    `n${Math.max(...site.names.map((name) => Number(name.slice(1)))) + 1}`,
  ]
  await site.disturb(prng, without(site.names, leaving))
  for (const name of [...operator.stores.keys()].sort()) {
    const hosts = await operator.hostsOf(name)
    if (!hosts.includes(leaving)) continue
    expect((await site.quorate('member', 'remove', leaving)).code, `removing a host of ${name}`).not.toBe(0)
    await operator.move(name, leaving, without(site.names, ...hosts)[0])
  }
  site.expectExit(leaving)
  await site.insist(['member', 'remove', leaving])
  expect(
    (await site.membersOf(0)).map(({ name }) => name),
    'the members after remove',
  ).not.toContain(leaving)
  await until(`${leaving} has exited`, () => !site.cluster.machine(leaving).isRunning)
  expect(await site.cluster.machine(leaving).exit(), `the exit code of ${leaving}`).toBe(7)
  await until(`the stores of ${leaving} have exited`, () => site.cluster.children({ machine: leaving }).length === 0)
  site.forget(leaving)
  const { stdout } = await site.insist(['member', 'add', next, '--json'])
  await site.place(next)
  site.setJoin(next, joinIn(stdout))
  site.start(next)
  await site.insist(['member', 'add', next, '--wait'])
  const member = (await site.membersOf(0)).find(({ name }) => name === next)
  expect(member, `the member ${next} after add --wait`).toBeDefined()
}

/** docs/operations/members.md#move-a-node, for all machines or for some. */
const changeAddresses: Procedure = async ({ site }, prng) => {
  const moving = shuffled(prng, site.names).slice(0, pick(prng, [1, 2, 4, 4]))
  for (const name of moving) await site.stop(name, anyWay(prng))
  for (const name of moving) await site.place(name)
  // One correct address is enough.
  const peers = prng.chance(1, 2) ? site.cluster.machines.map(peerOf).join() : peerOf(site.cluster.machine(moving[0]))
  for (const name of moving) site.setJoin(name, moving.length < 4 ? site.cluster.machines.map(peerOf).join() : peers)
  for (const name of moving) site.start(name)
  await site.disturb(prng, site.names)
  await Promise.all(site.undisturbed.map((name) => site.cluster.machine(name).ready()))
}

/** docs/operations/deployment.md. A machine that goes down at random needs no other restart. */
const rollingRestart: Procedure = async ({ site }, prng) => {
  await site.disturb(prng, site.names)
  for (const name of shuffled(prng, site.undisturbed)) {
    await site.stop(name, 'stop')
    site.start(name)
    const machine = site.cluster.machine(name)
    // The probe only saves starting the command again and again.
    await until(`${name} passes its checks`, async () => {
      await pauseFor(POLL_MS)
      const response = await machine.http('GET', '/readyz?stores').catch(() => undefined)
      return (
        response?.status === 200 && (await site.quorate('status', '--check', '--endpoints', machine.url)).code === 0
      )
    })
  }
}

export const PROCEDURES: Readonly<Record<string, Procedure>> = {
  create,
  move,
  drop,
  recreate,
  restoreStore,
  restoreOnStoppedMachine,
  restoreMain,
  replace,
  remove,
  changeAddresses,
  rollingRestart,
}
