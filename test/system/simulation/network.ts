// The simulated network: addresses, and how connections are established and broken. Each process dials the members in
// its configuration at the addresses that it knows. The two ends detect a break independently, so a message may arrive
// after its sender considers it lost.
import type { PeerHello } from '../../../src/node/ports.ts'
import type { NodeId } from '../../../src/raft/index.ts'
import type { RaftRules } from './raft-rules.ts'
import { Connection } from './connection.ts'
import type { Host } from './host.ts'
import type { Links } from './links.ts'
import type { Observer } from './observer.ts'
import { SimulatedTransport } from './simulated-transport.ts'
import type { Situations } from './situations.ts'
import type { World } from './world.ts'

/** How long a cut way may last before its connections break. Milliseconds. */
const PATIENCE_MS = 1_500
export const REDIAL_MS = 100

export interface NetworkParts {
  readonly world: World
  readonly links: Links
  readonly situations: Situations
  readonly observer: Observer
  readonly conduct: RaftRules
}

export class Network {
  readonly parts: NetworkParts
  readonly #running = new Map<NodeId, SimulatedTransport>()
  readonly #connections = new Map<string, Connection>()
  /** Addresses of machines without power: they do not even refuse. */
  readonly #dark = new Set<string>()

  constructor(parts: NetworkParts) {
    this.parts = parts
  }

  transport(host: Host, hello: PeerHello, address: string): SimulatedTransport {
    return new SimulatedTransport(this, host, hello, address)
  }

  running(id: NodeId): SimulatedTransport | undefined {
    return this.#running.get(id)
  }

  /** The process that listens at an address. */
  at(address: string): SimulatedTransport | undefined {
    return [...this.#running.values()].find((transport) => transport.address === address)
  }

  /** The connection on which a process sends to a member. */
  connection(caller: SimulatedTransport, to: NodeId): Connection | undefined {
    const connection = this.#connections.get(wayOf(caller.id, to))
    return connection?.caller === caller && connection.isUpAt(caller) ? connection : undefined
  }

  /** Who is connected to a process, on whose connection ever. */
  peersOf(transport: SimulatedTransport): ReadonlySet<SimulatedTransport> {
    const connections = [...this.#connections.values()].filter((connection) => connection.isUpAt(transport))
    return new Set(connections.map((connection) => connection.other(transport)))
  }

  join(transport: SimulatedTransport): void {
    if (transport.isOutdated) return this.#confront(transport)
    this.#running.set(transport.id, transport)
    this.#dark.delete(transport.address)
    for (const other of [...this.#running.values()].sort((a, b) => (a.id < b.id ? -1 : 1))) {
      this.dial(transport, other.id)
      this.dial(other, transport.id)
    }
  }

  /** A process on a copy of a directory that is in use calls those who know the later start of that member. */
  #confront(copy: SimulatedTransport): void {
    const { world, links } = this.parts
    const original = this.#running.get(copy.id)
    const peers = original === undefined ? [] : [...this.peersOf(original)]
    const informed = peers.filter(({ id }) => copy.addressOf(id) !== undefined)
    for (const peer of informed) void this.#expectRefusal(peer, copy)
    world.after(REDIAL_MS + links.delayMs(copy.id, copy.id), () => {
      if (copy.host.isAlive) this.#confront(copy)
    })
  }

  async #expectRefusal(peer: SimulatedTransport, copy: SimulatedTransport): Promise<void> {
    if (await peer.judge(copy))
      this.parts.world.violate(`${peer.name} admits an older copy of the directory of ${copy.name}`)
  }

  /** A process has ended: its peers learn of it in a moment, or, when the machine went with it, by silence. */
  leave(transport: SimulatedTransport, isSilent: boolean): void {
    if (this.#running.get(transport.id) !== transport) return
    this.#running.delete(transport.id)
    if (isSilent) this.#dark.add(transport.address)
    for (const connection of this.#connections.values()) {
      if (connection.ends.includes(transport)) this.break(connection, isSilent ? PATIENCE_MS : 0)
    }
  }

  /** Breaks the connections between two nodes. */
  breakBetween(a: NodeId, b: NodeId): void {
    for (const connection of this.#between(a, b)) this.break(connection, 0)
  }

  /** After a way was cut: if it stays so for long, the connections do not survive it. */
  suspect(a: NodeId, b: NodeId): void {
    for (const connection of this.#between(a, b)) {
      this.parts.world.after(PATIENCE_MS, () => {
        if (!this.#isOpen(a, b)) this.break(connection, 0)
      })
    }
  }

  #between(a: NodeId, b: NodeId): Connection[] {
    const found = [this.#connections.get(wayOf(a, b)), this.#connections.get(wayOf(b, a))]
    return found.filter((connection) => connection !== undefined)
  }

  break(connection: Connection, latestMs: number): void {
    if (connection.isBreaking) return
    connection.isBreaking = true
    const { world, links, situations } = this.parts
    const { caller, callee } = connection
    situations.met('connection-broken')
    world.note('break', caller.name, callee.name)
    let open = 2
    for (const end of connection.ends) {
      const delayMs = links.delayMs(connection.other(end).id, end.id) + latestMs
      world.after(delayMs, () => {
        end.host.input(() => {
          if (!connection.isUpAt(end)) return
          connection.down(end)
          if (end !== caller) return
          end.handlers.onConnection(callee.id, false)
          this.#callAgain(end, callee)
        })
        if (!end.host.isAlive) connection.down(end)
        if (--open > 0) return
        const way = wayOf(caller.id, callee.id)
        if (this.#connections.get(way) === connection) this.#connections.delete(way)
        this.dial(this.#running.get(caller.id) ?? caller, callee.id)
      })
    }
  }

  /**
   * A node that has lost a peer dials it at once. If only the peer's process has ended, its machine usually refuses.
   */
  #callAgain(end: SimulatedTransport, lost: SimulatedTransport): void {
    const { world, links, situations } = this.parts
    world.after(links.delayMs(end.id, lost.id) + links.delayMs(lost.id, end.id), () => {
      const isDark = this.#dark.has(lost.address)
      const isRefused = this.at(lost.address) === undefined && !isDark && this.#isOpen(end.id, lost.id)
      if (!isRefused || links.isRefusalLost()) return
      end.host.input(() => {
        situations.met('evidence')
        world.note('gone', end.name, lost.name)
        end.handlers.onGone(lost.id)
      })
    })
  }

  #isOpen(a: NodeId, b: NodeId): boolean {
    return this.parts.links.isOpen(a, b) && this.parts.links.isOpen(b, a)
  }

  /**
   * Calls a member until it answers, for as long as the caller names it. Where nobody listens, the next process to do
   * so is called.
   */
  dial(caller: SimulatedTransport, to: NodeId): void {
    const { world, links } = this.parts
    const callee = this.#callee(caller, to)
    if (callee === undefined || caller.calls.has(callee)) return
    caller.calls.add(callee)
    const again = (): void => {
      world.after(REDIAL_MS, () => {
        caller.calls.delete(callee)
        this.dial(caller, to)
      })
    }
    if (!this.#isOpen(caller.id, callee.id)) return again()
    world.after(links.delayMs(caller.id, callee.id) + links.delayMs(callee.id, caller.id), () => {
      if (this.#callee(caller, to) !== callee) return again()
      if (!this.#isOpen(caller.id, callee.id) || caller.host.isPaused || callee.host.isPaused) return again()
      if (callee.id !== to) {
        caller.handlers.onRejected(to, 'wrong-node', `this address leads to ${callee.name}`)
        return again()
      }
      void this.#introduce(caller, callee, again)
    })
  }

  /** Who listens where the caller believes the member to be; undefined if no call is due. */
  #callee(caller: SimulatedTransport, to: NodeId): SimulatedTransport | undefined {
    const address = caller.addressOf(to)
    const isDue = this.#running.get(caller.id) === caller && !this.#connections.has(wayOf(caller.id, to))
    return isDue && address !== undefined ? this.at(address) : undefined
  }

  /** Admission may wait for a disk. If its process ends meanwhile, the next one is dialled when it joins. */
  async #introduce(caller: SimulatedTransport, callee: SimulatedTransport, again: () => void): Promise<void> {
    const isAdmitted = (await callee.judge(caller)) && (await caller.judge(callee))
    if (!isAdmitted || this.#callee(caller, callee.id) !== callee || !this.#isOpen(caller.id, callee.id)) return again()
    caller.calls.delete(callee)
    this.parts.world.note('connect', caller.name, callee.name)
    const connection = new Connection(caller, callee)
    this.#connections.set(wayOf(caller.id, callee.id), connection)
    caller.pings?.add(connection, 2 * this.parts.links.slow!.delayMs(caller.id, callee.id))
    caller.host.input(() => caller.handlers.onConnection(callee.id, true))
  }
}

const wayOf = (from: NodeId, to: NodeId): string => `${from}>${to}`
