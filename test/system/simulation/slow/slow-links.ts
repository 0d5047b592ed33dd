// The permanent delay and bandwidth between the machines of a slow cluster.
import { present } from '../../../../src/lib/assert.ts'
import type { NodeId } from '../../../../src/raft/index.ts'
import type { World } from '../world.ts'
import { Bottleneck, type Transmission } from './bandwidth.ts'
import type { SlowMachine, Slowness } from './slowness.ts'

/** The TCP connections between two nodes. `raft` carries all small messages. */
export type Lane = 'raft' | 'append' | 'forward' | 'snapshot'

export class SlowLinks {
  readonly #world: World
  readonly #slowness: Slowness
  readonly #members: readonly NodeId[]
  readonly #bottlenecks = new Map<string, Bottleneck>()

  constructor(world: World, slowness: Slowness, members: readonly NodeId[]) {
    this.#world = world
    this.#slowness = slowness
    this.#members = members
  }

  /** In one direction, without queueing. */
  delayMs(from: NodeId, to: NodeId): number {
    return Math.max(this.#machine(from).roundTripMs, this.#machine(to).roundTripMs) / 2
  }

  /** Limits the bandwidth of the links to a member. They must not share an uplink. */
  narrow(to: NodeId, megabits: number): void {
    for (const from of this.#members)
      this.#bottleneck(from, to).megabits = Math.min(megabits, this.#machine(from).megabits)
  }

  send(from: NodeId, to: NodeId, lane: Lane, transmission: Transmission): void {
    const flow = lane === 'append' && !this.#slowness.hasAppendConnections ? 'raft' : lane
    this.#bottleneck(from, to).send(`${to} ${flow}`, transmission)
  }

  #bottleneck(from: NodeId, to: NodeId): Bottleneck {
    const { isUplinkShared, queueMs } = this.#slowness
    const link = isUplinkShared ? from : `${from}>${to}`
    let bottleneck = this.#bottlenecks.get(link)
    if (bottleneck === undefined) {
      bottleneck = new Bottleneck(this.#world, this.#machine(from).megabits, queueMs)
      this.#bottlenecks.set(link, bottleneck)
    }
    return bottleneck
  }

  #machine(id: NodeId): SlowMachine {
    return present(this.#slowness.machines[this.#members.indexOf(id)], 'the machine of a member')
  }
}
