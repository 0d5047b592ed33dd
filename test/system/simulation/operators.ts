// Simulated operators change the membership during faults: they add machines, remove, promote, demote and replace
// members, lose disks and move nodes. They retry requests, send invalid ones, and often do not wait for the response.
import type { MemberChange, MembersAnswer } from '../../../src/api/json/members.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { present } from '../../../src/lib/assert.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import { MembershipFaults } from './membership-faults.ts'
import type { SimulatedCluster } from './cluster.ts'
import type { Member } from './member.ts'
import { MembershipLedger, textOf, type MembershipRequest } from './membership-ledger.ts'
import { NEVER } from './swarm.ts'
import { Timers } from './timers.ts'

export class Operators {
  readonly #cluster: SimulatedCluster
  readonly #prng: Prng
  readonly #timers: Timers
  readonly #ledger: MembershipLedger
  readonly #badMoments: MembershipFaults

  constructor(cluster: SimulatedCluster, prng: Prng) {
    this.#cluster = cluster
    this.#prng = prng
    this.#timers = new Timers(cluster.world, prng)
    this.#badMoments = new MembershipFaults(cluster, prng)
    const { world, observer } = cluster
    this.#ledger = new MembershipLedger(world, observer.configurations)
    observer.configurations.onSeen = (configuration, before) => {
      this.#ledger.onSeen(configuration, before)
      if (!this.#timers.isStopped) this.#badMoments.onSeen(configuration)
      this.#strikeLeader()
    }
  }

  start(): void {
    const { orderEveryMs, addEveryMs, rejoinEveryMs, moveEveryMs } = this.#cluster.swarm.members
    this.#timers.every(orderEveryMs, () => this.#order())
    this.#timers.every(addEveryMs, () => this.#add())
    this.#timers.every(rejoinEveryMs, () => this.#loseDisk())
    this.#timers.every(moveEveryMs, () => (this.#prng.chance(1, 3) ? this.#moveAll() : this.#moveOne()))
  }

  stop(): void {
    this.#timers.isStopped = true
  }

  /** The steps of a change are few: leaders are killed between them on purpose. */
  #strikeLeader(): void {
    const { world, swarm, situations } = this.#cluster
    if (this.#timers.isStopped || swarm.process.crashEveryMs >= NEVER || !this.#prng.chance(1, 4)) return
    world.after(this.#prng.between(0, 60), () => {
      situations.met('crash-during-change')
      this.#cluster.leader?.crash(this.#prng.chance(1, 2) ? 'kill' : 'power', this.#prng.between(20, 3_000))
    })
  }

  #any(among = this.#cluster.members): Member {
    return present(among[this.#prng.below(among.length)], 'a member')
  }

  /** Unknown names, too. */
  #names(): string[] {
    const { names, members } = this.#cluster
    const count = this.#prng.pick([1, 1, 1, 2, 2, 3])
    const chosen = Array.from({ length: count }, () =>
      this.#prng.chance(1, 10) ? this.#prng.pick(['n9', ...names]) : this.#any(members).name,
    )
    return [...new Set(chosen)]
  }

  #order(): void {
    const { world } = this.#cluster
    const names = this.#names()
    const action = this.#prng.pick(['remove', 'remove', 'promote', 'promote', 'demote', 'replace'] as const)
    const order: MemberChange =
      action === 'replace'
        ? { action, names: [names[0]!], by: this.#prng.pick([names[0]!, ...this.#cluster.names]) }
        : { action, names }
    const repeats = this.#prng.pick([1, 1, 1, 2, 3])
    const afterMs = this.#badMoments.beforeOrder()
    for (let at = 0; at < repeats; at++)
      world.after(afterMs + at * this.#prng.between(0, 1_000), () => this.#give(order))
    if (afterMs > 0 && this.#prng.chance(1, 4))
      world.after(afterMs + this.#prng.between(0, 1_000), () => this.#cancel(this.#any()))
  }

  #cancel({ host, node, isUp, name }: Member): void {
    const { world, situations } = this.#cluster
    if (!isUp || node === undefined || host === undefined) return
    host.input(() => {
      world.note('cancel', name)
      node.changeMembers({ action: 'cancel', names: [] }, 3_000).then(
        () => host.isAlive && situations.met('change-cancelled'),
        (error: unknown) => {
          if (!(error instanceof QuorateError)) world.violate(`a change cannot be cancelled: ${String(error)}`)
        },
      )
    })
  }

  #give(order: MemberChange): void {
    const { world, observer } = this.#cluster
    const member = this.#any()
    const { node, host } = member
    if (!member.isUp || node === undefined || host === undefined) return
    const timeoutMs = this.#prng.between(100, 5_000)
    const isAwaited = this.#prng.chance(3, 4)
    host.input(() => {
      world.note('order', member.name, textOf(order))
      const given = this.#ledger.onGiven(order, observer.appliedMax)
      void node.changeMembers(order, timeoutMs).then(
        (response) => host.isAlive && isAwaited && this.#onAnswered(given, response),
        (error: unknown) => host.isAlive && isAwaited && this.#onRefused(given, error),
      )
    })
  }

  #onAnswered(given: MembershipRequest, response: MembersAnswer): void {
    const { world, situations } = this.#cluster
    world.note('order-done', textOf(given.order), response.voters)
    situations.met('order-done')
    this.#ledger.onAnswered(given, response)
  }

  #onRefused(given: MembershipRequest, error: unknown): void {
    const { world, situations } = this.#cluster
    world.note('order-refused', textOf(given.order), { message: String(error) })
    if (!(error instanceof QuorateError)) return world.violate(`an order fails with ${String(error)}`)
    if (error.outcome === 'unknown') return situations.met('order-unknown')
    situations.met(error.code === 'WOULD_LOSE_QUORUM' ? 'quorum-kept' : 'order-refused')
    this.#ledger.onRejected(given, error.code)
  }

  /**
   * A machine gets the first name that no living member has. One with damage on its disk may still run, and keeps its
   * name. If it is down, it is switched off, because it would restart unless recovery reads the damaged part.
   */
  #add(): void {
    const { names, members, world } = this.#cluster
    const name = names.find(
      (free) => !members.some((member) => member.name === free && (member.isSound || member.isUp)),
    )
    if (name === undefined) return
    for (const member of members) {
      if (member.name !== name || !member.disk.isDamaged) continue
      member.crash('power', 0)
      member.state = 'dead'
    }
    world.note('add', name)
    this.#join(name)
  }

  #join(name: string): void {
    if (this.#cluster.everybody.some((member) => member.name === name)) this.#ledger.onRejoined(name)
    void this.#cluster.addMachine(name)
  }

  #loseDisk(): void {
    const { situations, world } = this.#cluster
    const member = this.#any()
    const isInUse = member.state === 'up' || member.state === 'down'
    if (!isInUse || !this.#cluster.hasFormed || !member.isSound || !this.#cluster.mayLose(member)) return
    situations.met('disk-lost')
    world.note('disk-lost', member.name)
    member.crash('power', 0)
    member.isWiped = true
    member.state = 'dead'
    this.#join(member.name)
  }

  /** By copying its directory. Sometimes the old machine starts again, too. */
  #moveOne(): void {
    const { situations, observer } = this.#cluster
    const member = this.#any()
    const isSafe = observer.configurationOf(member.index).confState.voters.length > 1
    if (!member.isUp || !member.isSound) return
    situations.met('member-moved')
    member.moveTo(this.#cluster.newAddress(), member.seedAddresses, this.#prng.between(20, 1_000))
    if (isSafe && this.#prng.chance(1, 2)) void this.#cluster.addCopy(member)
  }

  /** One known place must be enough for them to find each other. */
  #moveAll(): void {
    const { situations, members } = this.#cluster
    situations.met('all-moved')
    const place = this.#cluster.newAddress()
    for (const [at, member] of members.entries())
      if (member.isUp)
        member.moveTo(at === 0 ? place : this.#cluster.newAddress(), [place], this.#prng.between(20, 1_000))
  }
}
