// The scenario of `--unequal`. Five distant members take constant writes, while some of them respond but fall behind.
// Each round adds one lasting fault, and checks what the cluster then reports and does.
import type { Prng } from '../../../../src/lib/prng.ts'
import type { Member } from '../member.ts'
import type { Swarm } from '../swarm.ts'
import { LoadedRun, WRITES } from './loaded-run.ts'
import { slowScenario } from './slowness.ts'

const FAULT_MS = 50_000

const FAULTS = ['thin-link', 'slow-apply', 'partial-partition', 'overload'] as const
type Fault = (typeof FAULTS)[number]

export function unequalScenario(swarm: Swarm, prng: Prng): Swarm {
  const slow = slowScenario(swarm, prng, 5)
  return {
    ...slow,
    slowness: { ...slow.slowness!, isUplinkShared: false, hasAppendConnections: true },
    node: { ...slow.node, retainEntries: 100_000 },
  }
}

export class UnequalRun extends LoadedRun {
  run(): Promise<void> {
    return this.runRounds(FAULTS, (fault) => this.#round(fault))
  }

  async #round(fault: Fault): Promise<void> {
    const { world, situations } = this.cluster
    await this.transfer(this.followers[this.prng.below(4)]!, 'succeeds')
    await this.recover()
    const followers = this.followers
    const victims = followers.splice(this.prng.below(3), this.prng.between(1, 2))
    situations.met(fault)
    world.note('unequal', fault, victims.map(({ name }) => name).join(' '))
    const heal = this.#inject(fault, victims)
    await this.watch(FAULT_MS, () => false)
    if (fault !== 'overload') {
      if (fault !== 'slow-apply' || !victims[0]!.node!.readiness().ok) await this.transfer(victims[0]!, 'fails')
      await this.failTolerated(fault === 'partial-partition' ? [] : followers)
    }
    heal()
    await this.recover()
  }

  /** Returns a function that ends the fault. */
  #inject(fault: Fault, victims: readonly Member[]): () => void {
    const { links, members, leader } = this.cluster
    const usualApplyMs = members.map(({ applyMs }) => applyMs)
    const slow = links.slow!
    if (fault === 'overload') for (const member of members) member.applyMs = 1.5 * WRITES.everyMs
    for (const victim of victims) {
      const { id } = victim.info
      if (fault === 'thin-link') slow.narrow(id, this.prng.between(20, 35) / 100)
      if (fault === 'slow-apply') victim.applyMs = 3 * WRITES.everyMs
      if (fault !== 'partial-partition') continue
      for (const other of members) if (other === leader || this.prng.chance(1, 3)) this.cut(victim, other)
    }
    return () => {
      links.mendAll()
      for (const [at, member] of members.entries()) {
        slow.narrow(member.info.id, Infinity)
        member.applyMs = usualApplyMs[at]!
        member.restartAtMs = 0
      }
    }
  }
}
