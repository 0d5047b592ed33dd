// One watch of a stream. It converts the node's events into responses, and restarts the underlying watch after a
// temporary error. Its errors do not end the stream, unless the node stops or the token is revoked.
import type { ErrorCode, QuorateError } from '../../api/errors.ts'
import { limitOf } from '../../api/overload.ts'
import { isEmptyRange } from '../../api/ranges.ts'
import { keyToBytes } from '../../lib/bytes.ts'
import type { NodeWatchEvent, WatchHandle, WatchSink } from '../../node/facade.ts'
import type { Timer } from '../../node/ports.ts'
import { keyValue, rangeOf, type RpcContext } from './context.ts'
import { EVENT_TYPE, FILTER, type EtcdEvent, type WatchCreateRequest, type WatchResponse } from './messages.ts'
import type { Encodable } from './schema.ts'
import { ETCD } from './status.ts'

/**
 * Maximum size of a fragment with several events. A single event has at most two values of 1.5 MiB, so every fragment
 * fits gRPC's default limit of 4 MiB.
 */
const FRAGMENT_BYTES = 1.5 * 1_048_576
/** Upper bound on the encoded size of an event without its keys and values. */
const EVENT_OVERHEAD_BYTES = 160
/** Maximum size of the previous values in one revision. They are all in memory at the same time. */
export const PREVIOUS_BYTES_MAX = 64 * 1_048_576
const TIMEOUT_MS = 5_000
const RETRY_MS = 250
const FROM_FIRST_KEY = Buffer.alloc(1)

/** Errors that mean the node is stopping. They end the stream, and the client resumes its watches on another node. */
const FATAL: ReadonlySet<ErrorCode> = new Set(['SHUTTING_DOWN', 'INTERNAL'])

/** The stream that the watch belongs to. */
export interface WatchOwner {
  /**
   * Sends a response whose header has this revision, by default the latest. Returns false if the client is reading too
   * slowly.
   */
  send(response: Encodable<WatchResponse>, revision?: number): boolean
  /** Whether events of this size fit in the stream. If not, the watch's `resume` is called once there is room. */
  reserve(bytes: number): boolean
  /** Sends the response that rejects a create request. */
  reject(reason: string): void
  /** Signals that a watch is ready to be confirmed. */
  ready(): void
  /** Signals that a watch has advanced. */
  moved(): void
  /** Signals that the watch has sent its last response. */
  left(watch: EtcdWatch): void
  /** Ends the stream with all of its watches. */
  fail(error: unknown): void
}

export class EtcdWatch implements WatchSink {
  readonly id: number
  /** All events up to this revision were sent. -1 until the node has started the watch. */
  through = -1
  /** A client would resume the watch after this revision, so no progress response may report an earlier one. */
  position: number
  /** Omits the keys, which are views of a larger buffer. */
  readonly #request: Pick<WatchCreateRequest, 'start_revision' | 'prev_kv' | 'fragment' | 'progress_notify'>
  readonly #context: Pick<RpcContext, 'measured' | 'values' | 'store' | 'hasToken'>
  readonly #stream: WatchOwner
  readonly #range: ReturnType<typeof rangeOf>
  readonly #only: 'put' | 'delete' | undefined
  readonly #isMute: boolean
  /** The underlying watch of the node, if one is running. */
  #handle: WatchHandle | undefined
  #retry: Timer | undefined
  #isConfirmed = false
  /** True if this class requested the node's next progress report, which is therefore not a periodic notification. */
  #expectsProgress = false
  /** The final response of the watch. It is sent after the confirmation. */
  #outcome: Encodable<WatchResponse> | undefined
  #rejection: string | undefined

  constructor(id: number, request: WatchCreateRequest, context: RpcContext, stream: WatchOwner) {
    this.id = id
    this.position = request.start_revision - 1
    const { start_revision, prev_kv, fragment, progress_notify } = request
    this.#request = { start_revision, prev_kv, fragment, progress_notify }
    this.#context = context
    this.#stream = stream
    this.#range = rangeOf(request.key.length === 0 ? FROM_FIRST_KEY : request.key, request.range_end)
    const hides = (filter: number): boolean => request.filters.includes(filter)
    this.#isMute = hides(FILTER.noPut) && hides(FILTER.noDelete)
    this.#only = hides(FILTER.noPut) ? 'delete' : hides(FILTER.noDelete) ? 'put' : undefined
  }

  get isEmpty(): boolean {
    return isEmptyRange(this.#range)
  }

  /** Whether the response to the create request is known. The watch sends nothing until `confirm`. */
  get isReady(): boolean {
    return this.through >= 0 || this.#outcome !== undefined || this.#rejection !== undefined
  }

  /**
   * Starts the underlying watch after the last revision sent. `fromRevision` applies only if the watch has no position
   * yet.
   */
  start(fromRevision?: number): void {
    const reached = Math.max(this.through, this.position)
    this.#retry = undefined
    this.#expectsProgress = true
    const handle = this.#context.values.watch(
      {
        range: this.#range,
        fromRevision: reached >= 0 ? reached + 1 : fromRevision,
        wantsInitial: false,
        wantsPrevious: this.#request.prev_kv,
        previousBytesMax: PREVIOUS_BYTES_MAX,
        only: this.#only,
        honorsFloor: true,
        timeoutMs: TIMEOUT_MS,
      },
      this,
    )
    // The node may have called onFailure already.
    if (!this.#isWaiting) this.#handle = handle
  }

  /**
   * Responds to the create request. If the request has no start revision, the header carries the revision after which
   * the watch starts.
   */
  confirm(): void {
    this.#isConfirmed = true
    if (this.#rejection !== undefined) {
      this.#stream.reject(this.#rejection)
      return this.#stream.left(this)
    }
    this.#context.measured.activity?.count('read')
    this.#context.measured.activity?.finish('read')
    const isFromNow = this.#request.start_revision === 0 && this.position >= 0
    this.#stream.send({ watch_id: this.id, created: true }, isFromNow ? this.position : undefined)
    if (this.#outcome === undefined) this.resume()
    else this.#end(this.#outcome)
  }

  /** Continues the watch when the stream can take responses again. */
  resume(): void {
    if (!this.#isConfirmed || this.#isWaiting) return
    if (this.#handle === undefined) this.start()
    else this.#handle.resume()
  }

  /** Updates `through`: immediately if the watch is current, otherwise when it has caught up. */
  report(): void {
    this.#expectsProgress = true
    this.#handle?.report()
  }

  /** Ends the watch at the request of the client. */
  cancel(): void {
    this.#end({})
  }

  /** Stops the underlying watch without sending a response. */
  stop(): void {
    this.#retry?.cancel()
    this.#handle?.cancel()
    this.#retry = undefined
    this.#handle = undefined
  }

  /** Whether the watch is waiting for a retry or has ended. */
  get #isWaiting(): boolean {
    return this.#retry !== undefined || this.#outcome !== undefined || this.#rejection !== undefined
  }

  #end(outcome: Encodable<WatchResponse>): void {
    this.stop()
    this.#outcome ??= outcome
    if (!this.#isConfirmed) return this.#stream.ready()
    this.#stream.send({ watch_id: this.id, canceled: true, ...this.#outcome })
    this.#stream.left(this)
  }

  // --------------------------------------------------------------------------------------------------------- WatchSink

  onInitial(): boolean {
    return true
  }

  onSync(): boolean {
    return true
  }

  onEvents(revision: number, events: readonly NodeWatchEvent[]): boolean {
    if (this.#isMute) return this.#advance(revision, true)
    if (events.some(({ isPreviousOmitted }) => isPreviousOmitted === true)) {
      // The Go client reports a cancellation only if it has a compact revision, and applications recover from that by
      // listing again.
      this.#end({ compact_revision: revision + 1, cancel_reason: previousTooLarge(revision) })
      return false
    }
    if (!this.#stream.reserve(events.reduce((bytes, event) => bytes + sizeOf(event), 0))) {
      this.through = revision - 1
      this.stop()
      return false
    }
    const pieces = this.#request.fragment ? fragments(events) : [events]
    let hasRoom = true
    for (const [nth, piece] of pieces.entries()) {
      const fragment = nth < pieces.length - 1
      hasRoom = this.#stream.send({ watch_id: this.id, events: piece.map(eventOf), fragment }, revision)
    }
    this.position = revision
    return this.#advance(revision, hasRoom)
  }

  onProgress(revision: number): boolean {
    const isPeriodic = !this.#expectsProgress
    this.#expectsProgress = false
    if (!this.#isConfirmed) {
      this.through = revision
      if (this.position < 0) this.position = revision
      this.#stream.ready()
      // Pause until the earlier create requests of the stream have been responded to.
      return this.#isConfirmed
    }
    // A watch that starts in the future is ahead of the node, and has no progress to report yet.
    const notifies = isPeriodic && this.#request.progress_notify && revision <= this.#latest
    if (!notifies) return this.#advance(revision, true)
    this.position = revision
    return this.#advance(revision, this.#stream.send({ watch_id: this.id }, revision))
  }

  #advance(revision: number, hasRoom: boolean): boolean {
    this.through = revision
    this.#stream.moved()
    return hasRoom
  }

  get #latest(): number {
    return this.#context.store.node.nodeInfo().revision
  }

  onCompacted(compactRevision: number): void {
    this.#end({ compact_revision: compactRevision, cancel_reason: ETCD.compacted().message })
  }

  /** Only a paused watch can lag, so a later call to `resume` will restart it. */
  onLagging(revision: number): void {
    this.through = revision - 1
    this.#handle = undefined
  }

  onFailure(error: QuorateError): void {
    this.#handle = undefined
    // All watches of a stream share its token, so they all end when the token is revoked.
    const isRevoked = error.code === 'UNAUTHENTICATED' && this.#isConfirmed
    if (isRevoked || FATAL.has(error.code)) return this.#stream.fail(error)
    const reason = this.#reasonFor(error)
    if (reason === undefined) return this.#retryAfter(error)
    this.#context.measured.activity?.onError({ code: error.code, detail: error.message })
    this.#context.measured.activity?.finish('read')
    // Reject instead of confirming first: after a plain "created", the Go client would discard the reason.
    if (!this.#isConfirmed) this.#rejection = reason
    this.#end({ cancel_reason: reason })
  }

  /** The cancel reason for an error, using etcd's message where one exists. Undefined if the error is temporary. */
  #reasonFor(error: QuorateError): string | undefined {
    const { code } = error
    if (code === 'PERMISSION_DENIED') return rpcError('PermissionDenied', ETCD.denied())
    if (code === 'OVERLOADED') return this.#isConfirmed ? undefined : rejectForLimit(this.#context, error)
    if (code !== 'UNAUTHENTICATED') return undefined
    if (this.#context.hasToken) return rpcError('Unauthenticated', ETCD.badToken())
    return rpcError('InvalidArgument', ETCD.userMissing())
  }

  /**
   * Schedules a restart of the watch. If there is no leader, a watch without a start revision starts at this node's
   * revision, which is what etcd always does.
   */
  #retryAfter({ code }: QuorateError): void {
    const isLeaderless = code === 'NO_LEADER' || code === 'TIMEOUT'
    const restart = (): void => this.start(isLeaderless ? this.#latest + 1 : undefined)
    this.#retry = this.#context.store.clock.after(RETRY_MS, restart)
  }
}

const rpcError = (code: string, { message }: Error): string => `rpc error: code = ${code} desc = ${message}`

const previousTooLarge = (revision: number): string =>
  `The previous values of revision ${revision} exceed ${PREVIOUS_BYTES_MAX / 1_048_576} MiB. Watch without prev_kv, or from the next revision.`

/** A delete event has only the key and the revision. */
function eventOf({ kind, entry, previous }: NodeWatchEvent): Encodable<EtcdEvent> {
  const prev_kv = previous && keyValue(previous)
  if (kind === 'put') return { type: EVENT_TYPE.put, kv: keyValue(entry), prev_kv }
  return { type: EVENT_TYPE.delete, kv: { key: keyToBytes(entry.key), mod_revision: entry.modRevision }, prev_kv }
}

/** Upper bound on the encoded size. */
function sizeOf({ entry, previous }: NodeWatchEvent): number {
  const previousBytes = previous === undefined ? 0 : previous.key.length + previous.value.length
  return EVENT_OVERHEAD_BYTES + entry.key.length + entry.value.length + previousBytes
}

function fragments(events: readonly NodeWatchEvent[]): NodeWatchEvent[][] {
  const pieces: NodeWatchEvent[][] = [[]]
  let bytes = 0
  for (const event of events) {
    const size = sizeOf(event)
    if (bytes > 0 && bytes + size > FRAGMENT_BYTES) {
      pieces.push([])
      bytes = 0
    }
    pieces.at(-1)!.push(event)
    bytes += size
  }
  return pieces
}

/** Counts a rejected watch and returns its cancel reason, which is the only field that can name the limit. */
export function rejectForLimit({ measured }: Pick<RpcContext, 'measured'>, error: QuorateError): string {
  const limit = limitOf(error)
  measured.countRejection(limit)
  return `${error.message} [limit=${limit}]`
}
