// Ends a step: once all machines run, every store must become healthy, either automatically or through the remedies
// that `quorate doctor` names.
import { rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import { expect } from 'vitest'
import type { StoreList } from '../../../../src/api/json/stores.ts'
import type { Finding } from '../../../../src/cli/doctor/check.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import { until } from '../../../support/real-cluster.ts'
import { pauseFor } from '../../../support/scale.ts'
import { isSettled } from '../../../support/store-cluster.ts'
import type { Operator } from './operator.ts'
import { pick } from './procedures.ts'
import { POLL_MS } from './site.ts'

/** The operator asks `doctor` once the list of stores has not changed for this long. */
const PATIENCE_MS = 3_000
const RECOVERY_LIMIT_MS = 90_000

const isHealthy = ({ stores, machines, stopping }: StoreList): boolean =>
  stopping === undefined &&
  machines.every(({ available }) => available) &&
  stores.every((store) => isSettled(store) && store.problems.length === 0)

export async function storeFindings({ site }: Operator): Promise<Finding[]> {
  const findings: Finding[] = JSON.parse((await site.quorate('doctor', '--json')).stdout)
  return findings.filter(({ what }) => what.startsWith('the store'))
}

export async function recover(operator: Operator, prng: Prng): Promise<void> {
  const { site } = operator
  await site.endOutage()
  await Promise.all(site.cluster.machines.map((machine) => machine.ready()))
  site.victim = undefined
  const { stores } = await heal(operator, prng)
  expect(
    stores.map(({ name }) => name),
    'the stores',
  ).toEqual([...operator.stores.keys()].sort())
  const pids = stores.flatMap(({ nodes }) => nodes.map(({ pid }) => pid))
  expect(
    site.cluster.children().filter(({ store }) => !operator.stores.has(store)),
    'processes of dropped stores',
  ).toEqual([])
  expect(pids).toHaveLength(3 * stores.length)
  let members
  await until(
    () => `main tolerates a failure: ${JSON.stringify(members)}`,
    async () => {
      if (members !== undefined) await pauseFor(POLL_MS)
      members = await site.membersOf(0)
      const isComplete = members.length === site.names.length && members.every(({ reachable }) => reachable)
      return isComplete && members.filter(({ kind }) => kind === 'voter').length >= 3
    },
  )
}

async function heal(operator: Operator, prng: Prng): Promise<StoreList> {
  const deadlineMs = performance.now() + RECOVERY_LIMIT_MS
  for (;;) {
    let [state, sinceMs] = ['', 0]
    const list = await operator.untilList('the stores are healthy, or no longer change', (current) => {
      const next = JSON.stringify(current.stores.map(({ id, health, problems }) => [id, health, problems]))
      if (next !== state) [state, sinceMs] = [next, performance.now()]
      return (isHealthy(current) || performance.now() - sinceMs >= PATIENCE_MS) && current
    })
    if (isHealthy(list)) return list
    const findings = await storeFindings(operator)
    if (performance.now() > deadlineMs)
      throw new Error(`the stores do not heal. Doctor reports ${JSON.stringify(findings)} for ${JSON.stringify(list)}`)
    // As the manual says, stores that have survived are adopted first. One remedy can make the next finding obsolete.
    const isLost = ({ what }: Finding): number => Number(!operator.stores.has(what.split(' ')[2]))
    for (const finding of findings.toSorted((a, b) => isLost(a) - isLost(b)))
      if (await follow(operator, prng, finding)) break
  }
}

/** Does what a finding says, which must succeed. Returns false if it only asks to wait, or to look at the machines. */
async function follow(operator: Operator, prng: Prng, { why, remedy }: Finding): Promise<boolean> {
  const { site } = operator
  const [, unregistered] =
    /^quorate store adopt (\w+) --endpoints [^;]+; if its data is lost, restore it$/.exec(remedy) ?? []
  const [, directory] = /Delete (\S+\/stores\/[0-9a-f]{16})\./.exec(why) ?? []
  const [, moved, from] = /run quorate store move (\w+) (\w+) MACHINE/.exec(why) ?? []
  if (operator.stores.has(unregistered)) {
    await operator.untilList(`${unregistered} has started`, ({ stores }) =>
      stores.some(({ name, leader }) => name === unregistered && leader !== null),
    )
    await site.insist(['store', 'adopt', unregistered])
  }
  // The store was dropped after the backup of main. The manual offers both.
  else if (unregistered !== undefined && prng.chance(1, 2)) await operator.drop(unregistered)
  else if (unregistered !== undefined)
    await operator.restore(unregistered, pick(prng, operator.backups.get(unregistered)), pick(prng, site.names))
  else if (directory !== undefined) await rm(resolve(site.directory, directory), { recursive: true })
  else if (moved !== undefined) {
    const hosts = await operator.hostsOf(moved)
    await operator.move(
      moved,
      from,
      site.names.find((name) => !hosts.includes(name)),
    )
  } else return false
  return true
}
