// The scenario of `--zones`. Five members are in the zones a, a, b, b and c, with `--leader-zones a,b`. In each round,
// zones fail in one way. Once that ends, the leader must return to zone a without a failed write.
import type { Prng } from '../../../../src/lib/prng.ts'
import type { Member } from '../member.ts'
import type { Swarm } from '../swarm.ts'
import { LoadedRun } from './loaded-run.ts'
import type { SlowMachine } from './slowness.ts'
import { unequalScenario } from './unequal-scenario.ts'

const ZONES = { a: [0, 1], b: [2, 3], c: [4] } as const
type Zone = keyof typeof ZONES

const FAULTS = ['zone-failure', 'zone-flapping', 'zone-link-lost', 'thin-link'] as const
type Fault = (typeof FAULTS)[number]

/** Longer than the wait for a voter that has failed once. */
const FAULT_MS = 70_000
/** In two rounds, the better voter of a zone loses leadership at most three times. */
const RETURN_WITHIN_MS = 270_000

/** A member whose disk is reported as slow is never preferred. */
const withFasterDisk = (machine: SlowMachine): SlowMachine => ({
  ...machine,
  syncMsMin: machine.syncMsMin >> 3,
  syncMsMax: machine.syncMsMax >> 3,
})

export function zoneScenario(swarm: Swarm, prng: Prng): Swarm {
  const { slowness, ...rest } = unequalScenario(swarm, prng)
  const machines = slowness!.machines.map(withFasterDisk)
  return { ...rest, slowness: { ...slowness!, machines }, leaderRanks: [0, 0, 1, 1, 100] }
}

export class ZoneRun extends LoadedRun {
  run(): Promise<void> {
    return this.runRounds(FAULTS, (fault) => this.#round(fault))
  }

  async #round(fault: Fault): Promise<void> {
    const { world, situations, links, members } = this.cluster
    situations.met(fault)
    world.note('zones', fault)
    if (fault === 'zone-failure') await this.#failZone(this.prng.pick(['a', 'b', 'c']))
    else await this.#keepAway(fault)
    links.mendAll()
    for (const member of members) {
      links.slow!.narrow(member.info.id, Infinity)
      member.restartAtMs = 0
    }
    await this.recover()
    await this.watch(3_000, () => false)
    this.mustWritesSucceed = true
    const hasReturned = await this.watch(RETURN_WITHIN_MS, () => {
      if (this.pauseMs > this.pauseMsMax) this.violate(`a handover blocked writes for ${this.pauseMs} ms`)
      return this.#members('a').some((member) => member === this.cluster.leader)
    })
    if (!hasReturned) this.violate('the leader did not return to zone a')
    await this.watch(3_000, () => false)
    this.mustWritesSucceed = false
    await this.watch(5_000, () => false)
  }

  async #failZone(zone: Zone): Promise<void> {
    for (const member of this.#members(zone)) member.crash('power', Infinity)
    await this.watch(FAULT_MS / 2, () => false)
    if (this.pauseMs > this.pauseMsMax) this.violate(`writes stopped with zone ${zone}`)
    await this.failTolerated(this.followers)
  }

  /** Zone a is unfit to lead, so the leader must stay in zone c. With a lost link, so is zone b. */
  async #keepAway(fault: Fault): Promise<void> {
    const { world, links, observer } = this.cluster
    const [far] = this.#members('c')
    if (this.cluster.leader !== far) await this.transfer(far!, 'succeeds')
    if (fault === 'zone-link-lost') this.#cut('a', 'b')
    // The leader may move to zone b, but no further.
    const termMax = observer.ledTerm + (fault === 'zone-link-lost' ? 0 : 1)
    if (fault === 'thin-link') for (const { info } of this.#members('a')) links.slow!.narrow(info.id, 0.3)
    const isDeposed = (): boolean => {
      const isInA = this.#members('a').some((member) => member === this.cluster.leader)
      if (isInA || observer.ledTerm > termMax) this.violate(`leadership moved during the fault ${fault}`)
      return false
    }
    for (const endMs = world.nowMs + FAULT_MS; world.nowMs < endMs && world.violation === undefined;) {
      await this.watch(this.prng.between(5_000, 20_000), isDeposed)
      if (fault !== 'zone-flapping') continue
      this.#cut('a', 'b')
      this.#cut('a', 'c')
      await this.watch(this.prng.between(2_000, 8_000), isDeposed)
      links.mendAll()
    }
    if (fault === 'thin-link') await this.failTolerated(this.followers.filter(({ index }) => index >= 2))
  }

  #cut(one: Zone, other: Zone): void {
    for (const from of this.#members(one)) for (const to of this.#members(other)) this.cut(from, to)
  }

  #members(zone: Zone): Member[] {
    return ZONES[zone].map((index) => this.cluster.members[index]!)
  }
}
