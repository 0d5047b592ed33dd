// Opens a TCP connection to a peer. No timeout discards a socket that is only slow: a further socket is opened beside
// it, and the first one to connect is used. Fresh sockets also find a recovered or moved host sooner than the kernel's
// retransmissions would.
import { connect, isIP, type Socket } from 'node:net'
import type { Resolution } from '../lib/host-resolver.ts'
import type { Timer } from '../node/ports.ts'
import type { TransportEnvironment } from './environment.ts'

/** If a name has several addresses, each one gets this head start over the next (RFC 8305). */
const NEXT_ADDRESS_MS = 250

export interface TcpConnectEvents {
  /** The socket has a listener that ignores errors. */
  onConnected(socket: Socket): void
  /** `isGone` is true if the peer's process has probably exited. */
  onFailed(reason: string, isGone: boolean): void
  /** Called every `connectMs` while the attempt continues. */
  onSlow(reason: string): void
}

/** One pass over the addresses of the host. */
interface Round {
  readonly untried: string[]
  /** The addresses that have not failed yet. */
  remaining: number
  isRefused: boolean
}

export class TcpConnect {
  readonly #environment: TransportEnvironment
  readonly #host: string
  readonly #port: number
  readonly #events: TcpConnectEvents
  readonly #startedAtMs: number
  readonly #sockets = new Set<Socket>()
  /** Undefined while the host name is being resolved. */
  #round: Round | undefined
  #rounds = 0
  #cancelResolve: (() => void) | undefined
  #roundTimer: Timer | undefined
  #addressTimer: Timer | undefined

  /** Reports one outcome, unless it is cancelled. No event is reported before the constructor returns. */
  constructor(environment: TransportEnvironment, address: string, events: TcpConnectEvents) {
    const { host, port } = parseAddress(address)
    this.#environment = environment
    this.#host = host
    this.#port = port
    this.#events = events
    this.#startedAtMs = environment.clock.now()
    this.#startRound()
  }

  cancel(): void {
    this.#cancelResolve?.()
    this.#roundTimer?.cancel()
    this.#addressTimer?.cancel()
    for (const socket of this.#sockets) socket.destroy()
    this.#sockets.clear()
    this.#round = undefined
  }

  #startRound(): void {
    this.#round = undefined
    this.#rounds++
    this.#addressTimer?.cancel()
    this.#watchRound()
    const begin = (resolution: Resolution): void => {
      if (resolution instanceof Error) return this.#fail(`the DNS lookup failed: ${resolution.message}`, false)
      const untried = resolution.map(({ address }) => address)
      this.#round = { untried, remaining: untried.length, isRefused: false }
      this.#watchRound()
      this.#tryNext(this.#round)
    }
    const family = isIP(this.#host)
    if (family === 0) this.#cancelResolve = this.#environment.resolver.resolve(this.#host, begin)
    else begin([{ address: this.#host, family }])
  }

  #watchRound(): void {
    const { clock, limits } = this.#environment
    this.#roundTimer?.cancel()
    this.#roundTimer = clock.after(limits.connectMs, () => {
      const isResolving = this.#round === undefined
      const reason = isResolving ? 'no address yet' : `no connection within ${this.#rounds * limits.connectMs} ms`
      if (isResolving) this.#watchRound()
      else if (this.#rounds < limits.connectRoundsMax) this.#startRound()
      else return this.#fail(reason, false)
      this.#events.onSlow(reason)
    })
  }

  #tryNext(round: Round): void {
    this.#addressTimer?.cancel()
    const host = round.untried.shift()
    if (host === undefined) return
    if (round.untried.length > 0)
      this.#addressTimer = this.#environment.clock.after(NEXT_ADDRESS_MS, () => this.#tryNext(round))
    const socket = connect({ host, port: this.#port, noDelay: true })
    this.#sockets.add(socket)
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (!this.#sockets.delete(socket) || round !== this.#round) return
      round.isRefused ||= error.code === 'ECONNREFUSED'
      if (--round.remaining > 0) this.#tryNext(round)
      else this.#fail(error.message, round.isRefused)
    })
    socket.once('connect', () => {
      if (!this.#sockets.delete(socket)) return
      this.cancel()
      this.#events.onConnected(socket)
    })
  }

  /** A refusal comes from the peer's host, so it shows that the process has exited even after `goneMsMax`. */
  #fail(reason: string, isRefused: boolean): void {
    const { clock, limits } = this.#environment
    this.cancel()
    this.#events.onFailed(reason, isRefused || clock.now() - this.#startedAtMs <= limits.goneMsMax)
  }
}

/** Adds the state of the address's DNS lookup to the reason for a failure, if that lookup is slow. */
export function withSlowLookup({ resolver }: TransportEnvironment, address: string, reason: string): string {
  const lookup = resolver.slowLookup(parseAddress(address).host)
  return lookup === undefined ? reason : `${reason}; ${lookup}`
}

/** Parses `host:port`. An IPv6 address must be in brackets. */
export function parseAddress(address: string): { host: string; port: number } {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(address)
  const host = match?.[1] ?? match?.[2]
  const port = Number(match?.[3])
  if (host === undefined || !(port >= 1 && port <= 65_535))
    throw new RangeError(`"${address}" is not a peer address: use host:port, such as 127.0.0.1:7701`)
  return { host, port }
}
