// Chooses among the addresses of one host name. Node.js tries the next address only if a connection cannot be
// established, but the kernel of a frozen node still accepts connections. The addresses therefore form a queue: new
// connections use the first one, and it moves to the end when it fails.
import dns, { type LookupAddress } from 'node:dns'
import type { LookupFunction, Socket } from 'node:net'
import { isLiteralAddress } from './endpoint-address.ts'
import { now } from './real-timers.ts'
import type { TransportRequest, TransportResponse } from './transport.ts'

/** How long a request must have waited before its cancellation counts against the address. */
const SILENT_MS = {
  /** Earlier cancellations come from applications that no longer need the response. */
  response: 50,
  /** Nodes send a line at least every five seconds. */
  chunk: 6_000,
} as const

/** Receives the progress of one request. */
export interface AddressReport {
  responded(head: Pick<TransportResponse, 'status' | 'headers'>): void
  /** The reader of a stream has started to wait for the next chunk. */
  awaitChunk(): void
  failed(isConnectFailure: boolean): void
}

export class HostAddresses {
  readonly #onTurn: () => void
  /** The result of the last lookup, in order of preference. */
  #queue: readonly LookupAddress[] = []
  /**
   * Increases whenever an address is given up. Reports from earlier turns are ignored, so that many requests that fail
   * at one address do not also discard the next.
   */
  #turn = 0
  #respondedAtMs = -Infinity
  /** While the name cannot be resolved, existing connections are the only ones, so they are kept. */
  #isResolvable = true
  readonly #countListeners: ((count: number) => void)[] = []

  /** `onTurn` is called when existing connections must no longer be used for new requests. */
  constructor(onTurn: () => void) {
    this.#onTurn = onTurn
  }

  /** Resolves the name for each new connection. Known addresses keep their order, and new ones follow them. */
  readonly lookup: LookupFunction = (hostname, options, callback) => {
    dns.lookup(hostname, { ...options, all: true }, (error, found) => {
      const listeners = this.#countListeners.splice(0)
      this.#isResolvable = error === null
      if (error !== null) return callback(error, [])
      const known = this.#queue.filter(({ address }) => includes(found, address))
      this.#queue = [...known, ...found.filter(({ address }) => !includes(known, address))]
      for (const listener of listeners) listener(found.length)
      const [first] = this.#queue
      if (options.all === true || first === undefined) callback(null, [...this.#queue])
      else callback(null, first.address, first.family)
    })
  }

  /** Keeps the address that accepts this connection at the front, if Node.js had to skip the first one. */
  follow(socket: Socket): void {
    const turn = this.#turn
    socket.once('connect', () => {
      const used = this.#queue.find(({ address }) => address === socket.remoteAddress)
      if (turn !== this.#turn || used === undefined || used === this.#queue[0]) return
      this.#queue = [used, ...rotated(this.#queue).filter((other) => other !== used)]
    })
  }

  /** Call this when a request is handed to a connection pool. */
  begin({ endpoint, cancellation, onAddressCount }: TransportRequest): AddressReport {
    if (this.#queue.length > 0) onAddressCount?.(this.#queue.length)
    else if (onAddressCount !== undefined && !isLiteralAddress(endpoint)) this.#countListeners.push(onAddressCount)
    const turn = this.#turn
    let sinceMs = now()
    let silentMs: number = SILENT_MS.response
    return {
      responded: (head) => {
        sinceMs = now()
        silentMs = SILENT_MS.chunk
        if (turn === this.#turn) this.#respondedAtMs = sinceMs
        if (this.#queue.length > 1 && isUnavailable(head)) this.#giveUp(turn)
      },
      awaitChunk: () => void (sinceMs = now()),
      failed: (isConnectFailure) => {
        const isSilent = cancellation.isCancelled && now() - sinceMs >= silentMs && this.#respondedAtMs <= sinceMs
        // Even the only address is given up, because the name may have another one by now.
        if (isSilent || (isConnectFailure && this.#queue.length > 1)) this.#giveUp(turn)
      },
    }
  }

  #giveUp(turn: number): void {
    if (turn !== this.#turn || !this.#isResolvable) return
    this.#turn++
    this.#queue = rotated(this.#queue)
    this.#onTurn()
  }
}

/** Whether the node has no leader, or is starting or stopping. A stream has status 200 even without a leader. */
const isUnavailable = ({ status, headers }: Pick<TransportResponse, 'status' | 'headers'>): boolean =>
  status === 503 || (headers['quorate-node'] !== undefined && headers['quorate-leader'] === undefined)

const includes = (list: readonly LookupAddress[], address: string): boolean =>
  list.some((other) => other.address === address)

const rotated = <T>(list: readonly T[]): T[] => [...list.slice(1), ...list.slice(0, 1)]
