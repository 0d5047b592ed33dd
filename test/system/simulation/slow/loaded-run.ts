// The common part of the scenarios in which five distant members take constant writes: the load, and the checks of
// transfers, of the reported tolerance and of mirrors.
import { QuorateError } from '../../../../src/api/errors.ts'
import { present } from '../../../../src/lib/assert.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import type { SimulatedCluster } from '../cluster.ts'
import type { Member } from '../member.ts'
import type { Reply, Workload } from '../workload.ts'
import { MirrorCheck } from './mirror-check.ts'

/** That is 0.64 Mbit/s. */
export const WRITES = { everyMs: 200, bytes: 16_000, keys: 50 } as const
const RECOVER_WITHIN_MS = 90_000
const ELECTION_MS = 15_000
const LOOK_EVERY_MS = 100

const appliedBy = ({ node }: Member): number => node!.status().appliedIndex

export abstract class LoadedRun {
  readonly cluster: SimulatedCluster
  readonly #workload: Workload
  readonly prng: Prng
  /** The longest that a write, or a transfer to a healthy member, can pause on this hardware. */
  readonly pauseMsMax: number
  #mirrors: readonly MirrorCheck[] = []
  #isWriting = true
  /** Writes then go through each member in turn. */
  mustWritesSucceed = false
  /** The leader's commit index, and when it last rose. */
  #commit = { index: 0, atMs: 0 }

  constructor(cluster: SimulatedCluster, workload: Workload, prng: Prng) {
    this.cluster = cluster
    this.#workload = workload
    this.prng = prng
    const { machines } = present(cluster.swarm.slowness, 'the slowness of the seed')
    this.pauseMsMax = 700 + Math.max(...machines.map((one) => 7 * one.syncMsMax + 5 * one.roundTripMs))
  }

  /** Runs two rounds with different faults. */
  async runRounds<Fault>(faults: readonly Fault[], round: (fault: Fault) => Promise<void>): Promise<void> {
    const { world, links, members } = this.cluster
    links.isQuiet = true
    for (const { disk } of members) disk.isQuiet = true
    await this.recover()
    this.#write(0)
    await this.watch(5_000, () => false)
    const first = this.prng.below(faults.length)
    for (const at of [first, first + 1 + this.prng.below(faults.length - 1)]) {
      if (world.violation !== undefined) break
      this.#mirrors = members.map((member) => new MirrorCheck(this.cluster, this.prng.fork('mirror'), member))
      await this.await('the mirrors did not load', () => this.#mirrors.every(({ isCurrent }) => isCurrent))
      await round(faults[at % faults.length]!)
      for (const mirror of this.#mirrors) mirror.close()
    }
    this.#isWriting = false
    await world.run(6_000)
  }

  /** The time since the commit index last rose. */
  get pauseMs(): number {
    return this.cluster.world.nowMs - this.#commit.atMs
  }

  cut({ info: one }: Member, { info: other }: Member): void {
    const { links, network } = this.cluster
    links.cut(one.id, other.id)
    links.cut(other.id, one.id)
    network.suspect(one.id, other.id)
  }

  /** Whatever its result, a requested transfer blocks writes only briefly. */
  async transfer(target: Member, expected: 'succeeds' | 'fails'): Promise<void> {
    const { world, worst } = this.cluster
    const { leader } = this.cluster
    if (leader === undefined) return this.violate('the leader was deposed')
    const { host, node } = this.prng.chance(1, 2) ? leader : this.#healthiestFollower
    let outcome: unknown
    host!.input(() => {
      node!.transferLeadership(target.name).then(
        () => (outcome = 'succeeds'),
        (error: unknown) => (outcome = error instanceof QuorateError && error.code === 'CONFLICT' ? 'fails' : error),
      )
    })
    // With slow disks, any election can be contested, and then takes as long as the guarantees allow.
    const mayBeContested = expected === 'succeeds' && this.pauseMsMax > 2_500
    let [endedAtMs, hasCampaigned] = [Infinity, false]
    await this.await('a transfer did not end', () => {
      const { pauseMs } = this
      worst.note(expected === 'fails' ? 'rejected-transfer' : 'transfer', pauseMs)
      hasCampaigned ||= target.node!.status().role !== 'follower'
      if (pauseMs > this.pauseMsMax + (mayBeContested ? ELECTION_MS : 0))
        this.violate(`a transfer to ${target.name} blocked writes for ${pauseMs} ms`)
      if (outcome !== undefined) endedAtMs = Math.min(endedAtMs, world.nowMs)
      return this.#commit.atMs > endedAtMs
    })
    if (outcome !== expected && !(mayBeContested && hasCampaigned))
      this.violate(`a transfer to ${target.name} ${String(outcome)}, but should not`)
  }

  /** Kills as many of the best followers as the leader says may fail. `healthy` ones must count. */
  async failTolerated(healthy: readonly Member[]): Promise<void> {
    const { leader, members } = this.cluster
    if (leader === undefined) return this.violate('the leader was deposed')
    const tolerance = (await leader.node!.cluster()).tolerance!
    if (tolerance < 1 + healthy.length - (members.length + 1) / 2) this.violate(`the tolerance is only ${tolerance}`)
    for (let count = 0; count < tolerance; count++) this.#healthiestFollower.crash('power', Infinity)
    let reply: Reply | undefined
    const put = { key: 'after-failures', timeoutMs: Math.ceil(this.pauseMsMax) + 2_000 }
    this.#workload.putThrough(leader, put, (result) => (reply = result))
    await this.await('a write did not end', () => reply !== undefined)
    if (reply?.kind !== 'answered') this.violate(`a write failed after the loss of ${tolerance} voters, as tolerated`)
  }

  #write(count: number): void {
    const { world, leader, members } = this.cluster
    if (!this.#isWriting) return
    const put = { key: `tick/${count % WRITES.keys}`, bytes: WRITES.bytes, timeoutMs: 5_000 }
    const { mustWritesSucceed } = this
    const member = mustWritesSucceed ? members[count % members.length] : leader
    const check = (reply: Reply): void => {
      if (mustWritesSucceed && reply.kind !== 'answered') this.violate(`a write failed: ${JSON.stringify(reply)}`)
    }
    if (member !== undefined) this.#workload.putThrough(member, put, check)
    world.after(WRITES.everyMs, () => this.#write(count + 1))
  }

  recover(): Promise<void> {
    const { members, observer } = this.cluster
    const isCurrent = ({ node }: Member): boolean =>
      node?.readiness().ok === true && node.nodeInfo().revision >= observer.revisionMax - 15
    return this.await('not all members caught up', () => this.cluster.leader !== undefined && members.every(isCurrent))
  }

  async await(failure: string, isDone: () => boolean): Promise<void> {
    if (!(await this.watch(RECOVER_WITHIN_MS, isDone))) this.violate(`${failure} within ${RECOVER_WITHIN_MS} ms`)
  }

  async watch(ms: number, isDone: () => boolean): Promise<boolean> {
    const { world } = this.cluster
    for (const endMs = world.nowMs + ms; world.violation === undefined; await world.run(LOOK_EVERY_MS)) {
      const index = this.cluster.leader?.node?.status().commitIndex ?? 0
      if (index > this.#commit.index) this.#commit = { index, atMs: world.nowMs }
      for (const mirror of this.#mirrors) mirror.check()
      if (isDone()) return true
      if (world.nowMs >= endMs) break
    }
    return false
  }

  get followers(): Member[] {
    const { members, leader } = this.cluster
    return members.filter((member) => member !== leader && member.node !== undefined)
  }

  get #healthiestFollower(): Member {
    return this.followers.reduce((best, other) => (appliedBy(other) > appliedBy(best) ? other : best))
  }

  violate(what: string): void {
    this.cluster.world.violate(`${what}: ${this.cluster.describe()}`)
  }
}
