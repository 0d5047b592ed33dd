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

  send(from: NodeId, to: NodeId, lane: Lane, transmission: Transmission): void {
    const { isUplinkShared, queueMs, hasAppendConnections } = this.#slowness
    const link = isUplinkShared ? from : `${from}>${to}`
    let bottleneck = this.#bottlenecks.get(link)
    if (bottleneck === undefined) {
      bottleneck = new Bottleneck(this.#world, this.#machine(from).megabits, queueMs)
      this.#bottlenecks.set(link, bottleneck)
    }
    const flow = lane === 'append' && !hasAppendConnections ? 'raft' : lane
    bottleneck.send(`${to} ${flow}`, transmission)
  }

  #machine(id: NodeId): SlowMachine {
    return present(this.#slowness.machines[this.#members.indexOf(id)], 'the machine of a member')
  }
}
