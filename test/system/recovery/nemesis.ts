// Injects random faults into the nodes and the network, and finally leaves at most one node faulty.
import type { Prng } from '../../../src/lib/prng.ts'
import type { Who } from '../../../src/testing/index.ts'
import type { Application } from './application.ts'
import { eraseDisks, startNode } from './machines.ts'
import type { World } from './world.ts'

const NODE_FAULTS = ['kill', 'freeze', 'partition', 'isolate'] as const
type NodeFault = (typeof NODE_FAULTS)[number]

export class Nemesis {
  readonly #world: World
  readonly #prng: Prng
  readonly #nodes: readonly Who[]
  readonly #faulty = new Map<Who, NodeFault>()

  constructor(world: World, prng: Prng) {
    this.#world = world
    this.#prng = prng
    this.#nodes = world.cluster.endpoints.map((_, at) => `n${at + 1}` as const)
  }

  /** Injects or repairs one fault. */
  async strike(apps: readonly Application[]): Promise<void> {
    const { cluster } = this.#world
    const prng = this.#prng
    const app = apps[prng.below(apps.length)]!
    const node = this.#pickNode()
    const faults = {
      node: () => this.#fail(node, prng.pick(NODE_FAULTS)),
      repair: () => this.repair(),
      restart: () => this.#restart(node),
      // A round trip between two slow nodes must stay below the election timeout.
      slow: () => cluster.slow(node, prng.between(5, 60)),
      'silence-node': () => cluster.silence(node),
      'silence-client': () => cluster.silence(app.link),
      'isolate-client': () => cluster.isolate(app.link),
      'lose-responses': () => {
        for (let left = prng.between(1, 4); left > 0; left--)
          cluster.loseNextAnswer(prng.pick(['write', 'lock', 'lease']))
      },
    }
    const names = ['node', 'node', 'node', 'repair', ...Object.keys(faults)] as [keyof typeof faults]
    const name = prng.pick(names)
    this.#world.note('fault', name, name.endsWith('client') ? app.name : node)
    await faults[name]()
  }

  /** Fails nodes until no majority is left. */
  async breakQuorum(): Promise<void> {
    while (this.#faulty.size * 2 < this.#nodes.length) await this.#fail(this.#pickNode(), this.#prng.pick(NODE_FAULTS))
  }

  /** Stops all nodes and erases their disks, like `docker compose down -v`. */
  async destroy(): Promise<void> {
    await this.repair()
    for (const node of this.#nodes) await this.#fail(node, 'kill')
    this.#world.note('fault', 'erase')
    eraseDisks(this.#world)
  }

  /** Starts the nodes one by one, so that clients also reach nodes that do not know their cluster yet. */
  async startAll(): Promise<void> {
    for (const node of this.#nodes) {
      await this.#world.pass(this.#prng.pick([0, this.#prng.below(3_000)]))
      await startNode(this.#world, node)
      this.#faulty.delete(node)
    }
    await this.repair()
  }

  async repair(): Promise<void> {
    this.#world.note('fault', 'heal')
    await this.#world.cluster.heal()
    for (const [node, fault] of this.#faulty) if (fault === 'kill') await this.#restart(node)
    this.#faulty.clear()
  }

  /** Ends the faults. In half of the seeds, one node then fails permanently, and this resolves with its name. */
  async finish(): Promise<string | undefined> {
    const world = this.#world
    const prng = this.#prng
    await this.repair()
    if (prng.chance(1, 2)) {
      world.markLastFault()
      return undefined
    }
    // The node fails either while the clients are still recovering, or after they have returned to it.
    await world.pass(prng.pick([0, prng.below(4_000)]))
    const node = this.#pickNode()
    world.markLastFault()
    await this.#fail(node, prng.pick(['kill', 'freeze', 'partition']))
    return node
  }

  /** Prefers the leader, because most clients talk to it. */
  #pickNode(): Who {
    const leader = this.#world.cluster.leader as Who | undefined
    return leader !== undefined && this.#prng.chance(1, 3) ? leader : this.#nodes[this.#prng.below(this.#nodes.length)]!
  }

  async #fail(node: Who, fault: NodeFault): Promise<void> {
    if (this.#faulty.get(node) === 'kill') return
    this.#world.note('fault', fault, node)
    this.#faulty.set(node, fault)
    await this.#world.cluster[fault](node)
  }

  async #restart(node: Who): Promise<void> {
    const fault = this.#faulty.get(node)
    if (fault === 'kill' || fault === 'freeze') this.#faulty.delete(node)
    await this.#world.cluster.restart(node)
  }
}
