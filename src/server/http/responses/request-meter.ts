// Counts responses and measures latency per route. A request only increments a few counters; labels and strings are
// built on demand, for metrics and for the observer of slow or traced requests.
import type { ErrorCode } from '../../../api/errors.ts'
import type { LimitName } from '../../../api/overload.ts'
import { Histogram, REQUEST_BOUNDS_MS } from '../../../lib/histogram.ts'
import type { RequestTiming, RequestPhase } from '../../../node/facade.ts'
import { CallerTable } from '../../callers/caller-table.ts'
import type { RequestActivity } from '../../callers/request-activity.ts'
import { keyOf, KEY_ROUTE, UNKNOWN_ROUTE } from '../parsing/target.ts'
import type { RequestRecorder } from '../exchange.ts'

export type ResponseCode = ErrorCode | 'OK'

/** Response counters for one method of one route. */
export interface RouteCounts {
  /** The path template from the OpenAPI description, which contains no keys, names or ids. */
  readonly route: string
  readonly method: string
  /** True for the batches, transactions and etcd calls that only read. Their method is POST, like that of writes. */
  readonly isRead: boolean
  /** The counters of such calls on this route. */
  reads: RouteCounts | undefined
  okCount: number
  readonly errors: Map<ErrorCode, number>
  /** The latency histogram. It excludes requests that block by design, such as watches. */
  readonly durations: Histogram
}

/** The rejections that clients have received, by limit. `lastAtMs` comes from `performance.now()`. */
export type RejectionCounts = Map<LimitName, { readonly count: number; readonly lastAtMs: number }>

/** The reads and commands of all batches. */
export type BatchItemCounts = Record<'read' | 'write', number>

/** A completed request, as reported to the observer. */
export interface CompletedRequest {
  readonly route: string
  readonly method: string
  readonly code: ResponseCode
  /** When the request had been fully received. All timestamps here come from `performance.now()`. */
  readonly startedAtMs: number
  readonly endedAtMs: number
  readonly stages: readonly RequestPhase[]
  /** Whether this node was the leader when it accepted the write. */
  readonly isLeading: boolean
  /** The index of the log entry that contains the write, which is the same on all nodes. */
  readonly entry: number | undefined
  /** The traceparent header, verbatim. */
  readonly traceparent: string | undefined
  /** The length of the key. Undefined unless the request addresses a single key. */
  readonly keyBytes: number | undefined
  /** The key up to and including its first slash. Undefined if it contains no slash. */
  readonly prefix: string | undefined
}

export interface RequestObserver {
  /** Requests that take at least this long are reported. */
  readonly slowMs: number
  /** If true, all requests are reported. Read once per request. */
  readonly isTracing: boolean
  report(request: CompletedRequest): void
}

const NO_OBSERVER: RequestObserver = { slowMs: Infinity, isTracing: false, report: () => {} }
const PREFIX_BYTES_MAX = 64

export class RequestMeter {
  readonly observer: RequestObserver
  /** Counters for every route and method requested so far. */
  readonly counts: RouteCounts[] = []
  readonly rejections: RejectionCounts = new Map()
  readonly batchItems: BatchItemCounts = { read: 0, write: 0 }
  readonly callers: CallerTable
  readonly #byRoute = new Map<string, Map<string, RouteCounts>>()

  constructor(observer: RequestObserver = NO_OBSERVER, callers = new CallerTable()) {
    this.observer = observer
    this.callers = callers
  }

  /** `route` is a declared path, as returned by `routeOf`. */
  countsOf(route: string, method: string): RouteCounts {
    const known = this.#byRoute.get(route)?.get(method)
    if (known !== undefined) return known
    // Unknown paths share one label, which bounds the cardinality of the metrics.
    return route === UNKNOWN_ROUTE ? this.countsOf(OTHER, method) : this.#add(route, method)
  }

  /** `name` becomes a metric label, so it must come from a small, fixed set. */
  countsOfProtocolCall(name: string): RouteCounts {
    return this.#byRoute.get(name)?.get('POST') ?? this.#add(name, 'POST')
  }

  countRejection(limit: LimitName): void {
    this.rejections.set(limit, { count: (this.rejections.get(limit)?.count ?? 0) + 1, lastAtMs: performance.now() })
  }

  readsOf(counts: RouteCounts): RouteCounts {
    return (counts.reads ??= this.#create(counts.route, counts.method, true))
  }

  #add(route: string, method: string): RouteCounts {
    const methods = this.#byRoute.get(route) ?? new Map<string, RouteCounts>()
    const counts = this.#create(route, method, false)
    this.#byRoute.set(route, methods.set(method, counts))
    return counts
  }

  #create(route: string, method: string, isRead: boolean): RouteCounts {
    const durations = new Histogram(REQUEST_BOUNDS_MS)
    const counts = { route, method, isRead, reads: undefined, okCount: 0, errors: new Map(), durations }
    this.counts.push(counts)
    return counts
  }
}

const OTHER = 'other'

/** The measurements of one request. */
export class RequestRecord implements RequestRecorder {
  readonly #meter: RequestMeter
  #counts: RouteCounts | undefined
  #target = ''
  #traceparent: string | undefined
  #startedAtMs = 0
  isWaiting = false
  code: ResponseCode = 'OK'
  timing: RequestTiming | undefined
  activity?: RequestActivity | undefined

  constructor(meter: RequestMeter) {
    this.#meter = meter
  }

  begin(counts: RouteCounts, target: string, traceparent: string | undefined): void {
    this.#counts = counts
    this.#target = target
    this.#traceparent = traceparent
    this.#startedAtMs = performance.now()
  }

  countRejection(limit: LimitName | undefined): void {
    if (limit !== undefined) this.#meter.countRejection(limit)
  }

  countBatchItem(access: keyof BatchItemCounts): void {
    this.#meter.batchItems[access]++
    this.activity?.count(access)
  }

  markAsRead(): void {
    this.#counts &&= this.#meter.readsOf(this.#counts)
  }

  arrived(): void {
    this.#startedAtMs = performance.now()
  }

  responded(): void {
    const counts = this.#counts
    if (counts === undefined) return
    this.#counts = undefined
    if (this.code === 'OK') counts.okCount++
    else counts.errors.set(this.code, (counts.errors.get(this.code) ?? 0) + 1)
    const endedAtMs = performance.now()
    const durationMs = endedAtMs - this.#startedAtMs
    const isRead = counts.isRead || counts.method === 'GET' || counts.method === 'HEAD'
    this.activity?.finish(isRead ? 'read' : 'write', endedAtMs, durationMs)
    if (this.isWaiting) return
    counts.durations.observe(durationMs)
    const { observer } = this.#meter
    if (durationMs >= observer.slowMs || observer.isTracing) observer.report(this.#describe(counts, endedAtMs))
  }

  #describe({ route, method }: RouteCounts, endedAtMs: number): CompletedRequest {
    const { code, timing } = this
    const key = route === KEY_ROUTE ? keyIn(this.#target) : undefined
    const slash = key?.indexOf('/') ?? -1
    return {
      route,
      method,
      code,
      startedAtMs: this.#startedAtMs,
      endedAtMs,
      stages: timing?.stages() ?? [],
      isLeading: timing?.isLeading ?? false,
      entry: timing?.index,
      traceparent: this.#traceparent,
      keyBytes: key?.length,
      prefix: slash === -1 ? undefined : key!.slice(0, Math.min(slash + 1, PREFIX_BYTES_MAX)),
    }
  }
}

/** Returns undefined if the target is invalid. */
function keyIn(target: string): string | undefined {
  try {
    return keyOf(target)
  } catch {
    return undefined
  }
}
