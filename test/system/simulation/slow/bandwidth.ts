// The bandwidth of slow links. Each TCP connection is a flow whose messages leave in order. Flows take turns to put
// packets into the link's queue, which is bounded. A small message on an idle flow therefore waits only for that queue,
// and overtakes the backlog of other flows.
import type { World } from '../world.ts'

/** Larger than a real packet, to keep the number of events low. It takes 13 ms at 10 Mbit/s. */
export const PACKET_BYTES = 16 * 1024

const THIN_PACKET_BYTES = 1_500

export interface Transmission {
  readonly bytes: number
  /** False once the connection is closed, which discards the unsent bytes. */
  isWanted(): boolean
  /** A packet other than the last has left the link's queue. */
  onPart(): void
  onSent(): void
}

interface Flow {
  readonly name: string
  readonly backlog: Transmission[]
  /** Of the first transmission. */
  sentBytes: number
}

export class Bottleneck {
  megabits: number
  readonly #world: World
  readonly #queueMs: number
  /** The flows that have a backlog, in the order of their turns. */
  readonly #waiting: Flow[] = []
  #busyUntilMs = 0
  #isScheduled = false

  constructor(world: World, megabits: number, queueMs: number) {
    this.#world = world
    this.megabits = megabits
    this.#queueMs = queueMs
  }

  send(flowName: string, transmission: Transmission): void {
    const flow = this.#waiting.find(({ name }) => name === flowName)
    if (flow !== undefined) return void flow.backlog.push(transmission)
    this.#takeTurn({ name: flowName, backlog: [transmission], sentBytes: 0 })
    this.#fillQueue()
  }

  #fillQueue(): void {
    const excessMs = (): number => this.#busyUntilMs - this.#world.nowMs - this.#queueMs
    while (this.#waiting.length > 0 && excessMs() <= 0) this.#takeTurn(this.#waiting.shift()!)
    if (this.#waiting.length === 0 || this.#isScheduled) return
    this.#isScheduled = true
    this.#world.after(excessMs() + 0.001, () => {
      this.#isScheduled = false
      this.#fillQueue()
    })
  }

  /** Queues one packet's worth of the flow. */
  #takeTurn(flow: Flow): void {
    const { nowMs } = this.#world
    const bytesPerMs = (this.megabits * 1_000) / 8
    for (let room = this.megabits < 10 ? THIN_PACKET_BYTES : PACKET_BYTES; room > 0 && flow.backlog.length > 0;) {
      const transmission = flow.backlog[0]!
      const isWanted = transmission.isWanted()
      const bytes = isWanted ? Math.min(room, transmission.bytes - flow.sentBytes) : 0
      room -= bytes
      flow.sentBytes += bytes
      const isComplete = flow.sentBytes === transmission.bytes
      if (isComplete || !isWanted) {
        flow.backlog.shift()
        flow.sentBytes = 0
      }
      if (!isWanted) continue
      this.#busyUntilMs = Math.max(this.#busyUntilMs, nowMs) + bytes / bytesPerMs
      this.#world.after(this.#busyUntilMs - nowMs, () => (isComplete ? transmission.onSent() : transmission.onPart()))
    }
    if (flow.backlog.length > 0) this.#waiting.push(flow)
  }
}
