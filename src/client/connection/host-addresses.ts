// Chooses among the addresses of one host name. Node.js tries the next address only if a connection cannot be
// established, but the kernel of a frozen node still accepts connections. The addresses therefore form a queue: new
// connections use the first one, and it moves to the end when it fails.
import type { LookupFunction, Socket } from 'node:net'
import { HostResolver, type Resolution, type ResolvedAddress } from '../../lib/host-resolver.ts'
import { lookUpHost } from '../../platform/host-lookup.ts'
import { isLiteralAddress } from './endpoint-address.ts'
import { now } from './real-timers.ts'
import { lookupWaitMs } from './timing.ts'
import { SYSTEM_CLOCK, type RequestProgress, type TransportRequest, type TransportResponse } from './transport.ts'

/** All clients share the resolver, because they share the threads that run lookups. */
const resolver = new HostResolver(SYSTEM_CLOCK, lookUpHost)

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
  /** The client is about to send the request again, because it is silent. */
  overdue(): void
  failed(isConnectFailure: boolean): void
}

export class HostAddresses {
  /** Undefined for an IP address. */
  readonly #name: string | undefined
  readonly #onTurn: () => void
  /** The result of the last lookup, in order of preference. */
  #queue: readonly ResolvedAddress[] = []
  /**
   * Increases whenever an address is given up. Reports from earlier turns are ignored, so that many requests that fail
   * at one address do not also discard the next.
   */
  #turn = 0
  #respondedAtMs = -Infinity
  #isResolvable = true
  /** The requests that wait for the first lookup. */
  readonly #unresolved = new Set<RequestProgress>()

  /** `onTurn` is called when existing connections must no longer be used for new requests. */
  constructor(origin: string, onTurn: () => void) {
    this.#name = isLiteralAddress(origin) ? undefined : new URL(origin).hostname
    this.#onTurn = onTurn
  }

  /** While the name cannot be resolved, existing connections are the only ones, so they must be kept. */
  get isResolvable(): boolean {
    return this.#isResolvable
  }

  get hasSeveral(): boolean {
    return this.#queue.length > 1
  }

  /** Describes the lookup that requests are waiting for, if it is slow. */
  get slowLookup(): string | undefined {
    return this.#name === undefined || this.#queue.length > 0 ? undefined : resolver.slowLookup(this.#name)
  }

  /** Resolves the name for a new connection. Known addresses keep their order, and new ones follow them. */
  resolve(done: (error: Error | undefined) => void): void {
    if (this.#name === undefined) return done(undefined)
    const onResolved = (found: Resolution): void => {
      const hasFailed = found instanceof Error
      this.#isResolvable = !hasFailed
      for (const progress of this.#unresolved) progress.lookupEnded(hasFailed)
      this.#unresolved.clear()
      if (hasFailed) return done(found)
      const known = this.#queue.filter(({ address }) => includes(found, address))
      this.#queue = [...known, ...found.filter(({ address }) => !includes(known, address))]
      done(undefined)
    }
    resolver.resolve(this.#name, onResolved, lookupWaitMs(this.#queue.length === 0))
  }

  /** Passes the result of `resolve` to `net.connect`. */
  readonly lookup: LookupFunction = (_, { all }, callback) => {
    const queue = [...this.#queue]
    process.nextTick(() => (all === true ? callback(null, queue) : callback(null, queue[0]!.address, queue[0]!.family)))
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
  begin({ cancellation, progress }: TransportRequest): AddressReport {
    if (progress !== undefined && this.#name !== undefined && this.#queue.length === 0) {
      this.#unresolved.add(progress)
      progress.lookupStarted()
    }
    const turn = this.#turn
    let sinceMs = now()
    let silentMs: number = SILENT_MS.response
    return {
      responded: (head) => {
        sinceMs = now()
        silentMs = SILENT_MS.chunk
        if (turn === this.#turn) this.#respondedAtMs = sinceMs
        if (this.hasSeveral && isUnavailable(head)) this.#giveUp(turn)
      },
      awaitChunk: () => void (sinceMs = now()),
      overdue: () => {
        if (this.#respondedAtMs <= sinceMs) this.#giveUp(turn)
      },
      failed: (isConnectFailure) => {
        if (progress !== undefined && this.#unresolved.delete(progress)) progress.lookupEnded(false)
        const isSilent = cancellation.isCancelled && now() - sinceMs >= silentMs && this.#respondedAtMs <= sinceMs
        // Even the only address is given up, because the name may have another one by now.
        if (isSilent || (isConnectFailure && this.hasSeveral)) this.#giveUp(turn)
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

const includes = (list: readonly ResolvedAddress[], address: string): boolean =>
  list.some((other) => other.address === address)

const rotated = <T>(list: readonly T[]): T[] => [...list.slice(1), ...list.slice(0, 1)]
