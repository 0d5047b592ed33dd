// Measures the round-trip times of Raft connections with pings. An idle node sends them with its keepalives.
// While bulk data flows, it pings every peer more often, because their connections may share one queue.
import { DecodeError } from '../lib/bytes.ts'
import { RecentMinimum } from '../lib/recent-minimum.ts'
import type { Clock, Timer } from '../node/ports.ts'
import { encodeFrame, FRAME, type Frame, type OutgoingFrame } from './frame.ts'
import type { TransportLimits } from './limits.ts'

const PING = encodeFrame(FRAME.ping, Buffer.alloc(0))
const PONG = encodeFrame(FRAME.pong, Buffer.alloc(0))
const ROUND_TRIP_WINDOW_MS = 500
/** Samples may exceed the estimate by half, and by this much, without suggesting a queue. */
const JITTER_MS = 10
/** Bounds the pings to a peer that does not respond. */
const PENDING_PINGS_MAX = 64
/** Frequent pings continue for this many rounds after bulk data, because it may still be in the kernel's buffers. */
const BUSY_ROUNDS = 20
/** A round may be early by this share of its interval, which covers a heartbeat interval of 100 ms. */
const EARLY_SHARE = 1 / 8

/** Validates a ping and returns its response. */
export function pongFor(ping: Frame): OutgoingFrame {
  expectEmpty(ping)
  return { ...PONG }
}

/** The caller's side of the pings on one connection. */
export class PingedConnection {
  readonly roundTrips = new RecentMinimum(ROUND_TRIP_WINDOW_MS)
  /** True if the latest sample is well above the estimate. Further samples will show whether a queue is filling. */
  isRising = false
  readonly #clock: Clock
  readonly #send: (frame: OutgoingFrame) => void
  /** When each pending ping was sent. Pongs arrive in the same order. */
  readonly #sentAtMs: number[] = []

  constructor(clock: Clock, send: (frame: OutgoingFrame) => void) {
    this.#clock = clock
    this.#send = send
  }

  ping(): void {
    if (this.#sentAtMs.length >= PENDING_PINGS_MAX) return
    this.#sentAtMs.push(this.#clock.now())
    this.#send({ ...PING })
  }

  /** Returns the round-trip time. */
  onPong(frame: Frame): number {
    expectEmpty(frame)
    const sentAtMs = this.#sentAtMs.shift()
    if (sentAtMs === undefined) throw new DecodeError('a pong arrived without a ping')
    const now = this.#clock.now()
    const sampleMs = now - sentAtMs
    this.isRising = sampleMs > 1.5 * this.roundTrips.record(sampleMs, now) + JITTER_MS
    return sampleMs
  }
}

interface Scheduled {
  ping?(): void
  keepAlive?(): void
}

/** Decides when to send pings and keepalives. All connections share one timer, which runs only while there are any. */
export class PingSchedule {
  readonly #clock: Clock
  readonly #limits: TransportLimits
  readonly #connections = new Set<Scheduled>()
  #timer: Timer | undefined
  /** The bytes sent and received on all channels since the last round. */
  #bytes = 0
  #busyRounds = 0
  #keepAliveAtMs = 0

  constructor(clock: Clock, limits: TransportLimits) {
    this.#clock = clock
    this.#limits = limits
  }

  add(connection: Scheduled): void {
    this.#connections.add(connection)
    connection.ping?.()
    if (this.#timer !== undefined) return
    this.#keepAliveAtMs = this.#clock.now() + this.#limits.aliveMs
    this.#schedule()
  }

  remove(connection: Scheduled): void {
    this.#connections.delete(connection)
    if (this.#connections.size > 0) return
    this.#timer?.cancel()
    this.#timer = undefined
  }

  noteBytes(bytes: number): void {
    this.#bytes += bytes
    if (this.#bytes >= this.#limits.bulkBytes) this.hurry()
  }

  /** Switches to frequent pings. */
  hurry(): void {
    const wasIdle = this.#busyRounds === 0
    this.#busyRounds = BUSY_ROUNDS
    if (wasIdle && this.#timer !== undefined) this.#schedule()
  }

  /** Called when the node sends messages anyway. A round that is almost due joins them, which saves a wake-up. */
  piggyback(): void {
    const isAlmostDue = this.#keepAliveAtMs - this.#clock.now() <= this.#limits.aliveMs * EARLY_SHARE
    if (isAlmostDue && this.#timer !== undefined && this.#busyRounds === 0) this.#round()
  }

  #schedule(): void {
    const idleMs = Math.max(0, this.#keepAliveAtMs - this.#clock.now())
    this.#timer?.cancel()
    this.#timer = this.#clock.after(
      this.#busyRounds > 0 ? Math.min(this.#limits.busyPingMs, this.#limits.aliveMs) : idleMs,
      () => this.#round(),
    )
  }

  #round(): void {
    const nowMs = this.#clock.now()
    const keepsAlive = this.#busyRounds === 0 || nowMs >= this.#keepAliveAtMs
    if (keepsAlive) this.#keepAliveAtMs = nowMs + this.#limits.aliveMs
    this.#bytes = 0
    if (this.#busyRounds > 0) this.#busyRounds--
    this.#schedule()
    for (const connection of this.#connections) {
      connection.ping?.()
      if (keepsAlive) connection.keepAlive?.()
    }
  }
}

function expectEmpty(frame: Frame): void {
  if (frame.header.length + frame.body.length > 0) throw new DecodeError('a ping or pong must be empty')
}
