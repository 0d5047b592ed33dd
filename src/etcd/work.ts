// What calls over both encodings share: contexts, deadlines, measuring, and errors that are bugs.
import { WIRE_LIMITS } from '../api/limits.ts'
import type { Reservation } from '../budget/memory-budget.ts'
import type { Host, Measured } from '../http/guest.ts'
import type { Caller } from '../node/facade.ts'
import type { Context } from './context.ts'
import { CODE, errorCodeOf, ETCD, knownStatus, Status } from './status.ts'
import type { Allowance, Store } from './store.ts'

export interface WorkOptions {
  readonly host: Host
  readonly store: Store
  readonly memory: Reservation
  readonly watches: Allowance
  readonly token: string | undefined
  readonly caller: Caller
  readonly localUrl: string
  readonly measured: Measured
  /** The caller set the metadata `hasleader`. */
  readonly requiresLeader: boolean
}

/** A call, from its arrival to its answer. */
export class Work {
  readonly host: Host
  readonly hasToken: boolean
  readonly requiresLeader: boolean
  readonly measured: Measured
  readonly #base: Omit<Context, 'deadlineMs' | 'hasToken'>

  constructor({ host, store, memory, watches, token, caller, localUrl, measured, requiresLeader }: WorkOptions) {
    this.host = host
    this.hasToken = token !== undefined
    this.requiresLeader = requiresLeader
    this.measured = measured
    this.#base = { store, memory, watches, localUrl, measured, node: store.nodeFor(token, caller) }
  }

  context(timeoutMs: number = WIRE_LIMITS.timeoutMsDefault): Context {
    // Each call has one, and a spread takes several times as long.
    const { store, memory, watches, localUrl, measured, node } = this.#base
    const deadlineMs = store.clock.now() + timeoutMs
    return { store, memory, watches, localUrl, measured, node, hasToken: this.hasToken, deadlineMs }
  }

  /** Throws if the caller requires a leader and this node knows none. Unary calls check this before they start. */
  checkLeader(): void {
    if (this.requiresLeader && !this.#base.store.hasLeader) throw ETCD.noLeader()
  }

  /** It waits on purpose. */
  waits(): void {
    this.measured.isWaiting = true
  }

  /** Counts the first time only. */
  done(): void {
    this.measured.answered()
  }
}

const NO_LEADER = ETCD.noLeader().message

/** How a call ends that fails. An error that is a bug is logged, and the client learns no details. */
export function asStatus({ host, hasToken, requiresLeader, measured }: Work, error: unknown): Status {
  const known = knownStatus(error)
  if (known === undefined) host.report(error)
  const status = known ?? new Status(CODE.internal, 'Internal error; the log of this node has the details.')
  measured.code = errorCodeOf(status)
  // Go's client treats "no leader" as permanent, so only callers that asked for it get it. In etcd the others time out.
  if (!requiresLeader && status.message === NO_LEADER) return ETCD.timedOut()
  // Go's client would repeat the call a hundred times with the token that it does not have.
  return status.code === CODE.unauthenticated && !hasToken ? ETCD.userMissing() : status
}

const UNITS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 }

/** The time that a client gives to its call. */
export function timeoutOf(header: string | string[] | undefined): number {
  const [, digits, unit = ''] = /^(\d{1,8})([HMSmun])$/.exec(String(header)) ?? []
  if (digits === undefined) return WIRE_LIMITS.timeoutMsDefault
  return Math.min(WIRE_LIMITS.timeoutMsMax, Math.max(1, Number(digits) * UNITS[unit]!))
}

const LEADERLESS_MS = 3_000
/** The streams of a dead leader come to the others while they elect the next one. Refused, their programs would read all keys anew. */
const ELECTION_MS = 1_000
const CHECK_MS = 500

/** Calls `onLost` once when there has been no leader for a while; sooner, if there was none from the beginning. Returns how to stop. */
export function needLeader(store: Store, onLost: () => void): () => void {
  const { clock } = store
  let endMs = clock.now() + (store.hasLeader ? LEADERLESS_MS : ELECTION_MS)
  const checkLeader = (): void => {
    if (store.hasLeader) endMs = clock.now() + LEADERLESS_MS
    else if (clock.now() >= endMs) return onLost()
    timer = clock.after(CHECK_MS, checkLeader)
  }
  let timer = clock.after(CHECK_MS, checkLeader)
  return () => timer.cancel()
}
