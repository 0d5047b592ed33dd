// The round-trip times of one process, measured over the slow links with the production pings.
import { FRAME, type Frame } from '../../../../src/transport/frame.ts'
import { TRANSPORT_LIMITS } from '../../../../src/transport/limits.ts'
import { PingedConnection, PingSchedule } from '../../../../src/transport/pings.ts'
import type { Connection } from '../connection.ts'
import type { Host } from '../host.ts'

const PONG: Frame = { type: FRAME.pong, header: Buffer.alloc(0), body: Buffer.alloc(0) }

export class SimulatedPings {
  readonly #schedule: PingSchedule
  readonly #pinged = new WeakMap<Connection, PingedConnection>()

  constructor(host: Host) {
    this.#schedule = new PingSchedule(host.clock, TRANSPORT_LIMITS)
  }

  /** Pings the callee until the connection breaks. The handshake provides the first sample. */
  add(connection: Connection, handshakeRoundTripMs: number): void {
    const { caller, callee } = connection
    const { clock } = caller.host
    const onPong = (): void => {
      pinged.onPong(PONG)
      if (pinged.isRising) this.#schedule.hurry()
    }
    const pinged = new PingedConnection(clock, () =>
      caller.reliably(connection, 'ping', () => callee.reliably(connection, 'pong', onPong)),
    )
    pinged.roundTrips.record(handshakeRoundTripMs, clock.now())
    this.#pinged.set(connection, pinged)
    this.#schedule.add(pinged)
    connection.questions(caller).add(() => this.#schedule.remove(pinged))
  }

  /** Counts bytes that the process has sent or received. */
  noteBytes(bytes: number): void {
    this.#schedule.noteBytes(bytes)
  }

  roundTripMs(connection: Connection): number | undefined {
    return this.#pinged.get(connection)?.roundTrips.estimateMs
  }
}
