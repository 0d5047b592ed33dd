// The network between one client of the outcome test and the store. It injects the faults that a node, a proxy or a
// connection can cause, but never lies: a request that it reports as not applied does not reach the store.
import {
  decodeBatchRequest,
  decodeBatchResponse,
  encodeBatchRequest,
  encodeBatchResponse,
} from '../../../src/api/codec/batch-codec.ts'
import { ERRORS, statusOf } from '../../../src/api/errors.ts'
import { TransportError, type TransportRequest, type TransportResponse } from '../../../src/client/index.ts'
import { SESSION } from '../../../src/client/sessions/session.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import type { VirtualClock } from '../../../src/testing/virtual-clock.ts'
import { problemResponse } from '../../support/fake-transport.ts'
import { idsIn, LEASE_TTL_MS, type RecordedStore } from './store.ts'

export const FAULTS = [
  'refused connection',
  'unreachable node',
  'slow request',
  'slow response',
  'broken connection',
  'silence',
  'response of a proxy',
  'error of a request',
  'errors of items',
  'too large for a proxy',
  'expired session',
  'session expires before the retry of a proxy',
  'no memory for sessions',
] as const

type NetworkFault = (typeof FAULTS)[number]

/** Outcomes go wrong when one attempt is in doubt and a later one is rejected, so every network favors that. */
const DOUBTS = [
  'slow request',
  'slow response',
  'silence',
  'silence',
  'broken connection',
  'response of a proxy',
] as const
const REJECTIONS = [
  'refused connection',
  'error of a request',
  'errors of items',
  'errors of items',
  'too large for a proxy',
  'expired session',
  'no memory for sessions',
] as const

const EITHER_OUTCOME = ['TIMEOUT', 'SHUTTING_DOWN', 'LEADERSHIP_LOST', 'INTERNAL'] as const
const CODES = {
  unknown: EITHER_OUTCOME,
  'not-applied': [...EITHER_OUTCOME, 'NO_LEADER', 'NOT_READY', 'OVERLOADED', 'NO_SPACE', 'PERMISSION_DENIED'],
} as const

const HTML = { headers: { 'content-type': 'text/html' }, body: Buffer.from('<html></html>') }
/** Takes the place of an item that must not be executed, so that the others keep their positions. */
const NO_OPERATION = { op: 'txn', compares: [], success: [], failure: [] } as const

/** A time in milliseconds on any of the client's scales: a round trip, a backoff, a hedge or a timeout. */
export const someDelayMs = (prng: Prng): number => prng.below(prng.pick([3, 30, 400, 3_000, 8_000]))

function idsOf(item): number[] {
  if (item.op === 'add') return [Number(item.by)]
  if (item.op === 'lease-grant') return [item.ttlMs - LEASE_TTL_MS]
  return idsIn(encodeBatchRequest([item]).toString('latin1'))
}

/** One request, as the client has sent it. */
interface SentAttempt {
  readonly request: TransportRequest
  /** Empty unless the request is a batch. */
  readonly items: ReturnType<typeof decodeBatchRequest>
  /** The calls in each item, or in the whole request. */
  readonly ids: readonly number[][]
  /** `rejected` are the positions of the items that the response reports as not applied. */
  readonly respond: (response: TransportResponse | TransportError, rejected?: readonly number[]) => void
}

export class FaultyNetwork {
  /** How far the client's wall clock is ahead, because its machine has slept. */
  sleptMs = 0
  /** Called when a request is sent, and when the client learns how it has ended. */
  onStep = (_ids: readonly number[]): void => {}
  readonly #store: RecordedStore
  readonly #clock: VirtualClock
  readonly #prng: Prng
  readonly #reached: Set<string>
  readonly #faults
  readonly #faultPercent: number
  /** The calls in each request for whose response the client is waiting. */
  readonly #open = new Set<readonly number[]>()
  /** Requests that are still in transit, although the client has been told of a failure. */
  readonly #late = new Set<{ readonly ids: readonly number[]; deliver(): void }>()
  /** For each call that was sent, the number of attempts that the client does not know to have had no effect. */
  readonly #doubts = new Map<number, number>()
  /** The sessions and sequence numbers that have reached the store. */
  readonly #numbers = new Set<string>()
  readonly #expiredSessions = new Set<string>()

  constructor(store: RecordedStore, clock: VirtualClock, prng: Prng, reached: Set<string>) {
    this.#store = store
    this.#clock = clock
    this.#prng = prng
    this.#reached = reached
    // With few kinds of fault, the same ones often hit consecutive attempts.
    const others = Array.from({ length: prng.between(1, 3) }, () => prng.pick(FAULTS))
    this.#faults = [prng.pick(DOUBTS), 'errors of items', ...others]
    this.#faultPercent = prng.pick([30, 50, 70])
  }

  wasSent(id: number): boolean {
    return this.#doubts.has(id)
  }

  isInDoubt(id: number): boolean {
    return (this.#doubts.get(id) ?? 0) > 0
  }

  /** Delivers the late requests of one call, or all of them. */
  deliverLate(id?: number): void {
    for (const late of this.#late) if (id === undefined || late.ids.includes(id)) late.deliver()
  }

  async close(): Promise<void> {}

  send(original: TransportRequest): Promise<TransportResponse> {
    const request = { ...original, body: original.body && Buffer.from(original.body) }
    const items = request.path.startsWith('/v1/batch') ? decodeBatchRequest(request.body) : []
    const ids = items.length > 0 ? items.map(idsOf) : [idsIn(`${request.path} ${request.body?.toString() ?? ''}`)]
    const fault = this.#faultFor(
      items,
      ids.flat().filter((id) => id !== 0),
    )
    const count = (counted: readonly number[], by: number): void => {
      for (const id of counted) this.#doubts.set(id, (this.#doubts.get(id) ?? 0) + by)
    }
    const calls = ids.flat()
    this.#open.add(calls)
    count(calls, 1)
    this.onStep(calls)
    return new Promise((resolve, reject) => {
      let hasEnded = false
      const end: SentAttempt['respond'] = (response, rejected = []) => {
        if (hasEnded) return
        hasEnded = true
        this.#open.delete(calls)
        for (const at of rejected) count(ids[at], -1)
        if (response instanceof TransportError) reject(response)
        else resolve(response)
        this.onStep(calls)
      }
      request.cancellation.onCancel = () => {
        if (hasEnded) return
        if (fault !== 'unreachable node') return end(new TransportError('broken', 'cancelled'))
        end(new TransportError('not-sent', 'cancelled'))
        // A call that cancels its batch has failed before it can learn this.
        this.#clock.soon(() => count(calls, -1))
      }
      const respond: SentAttempt['respond'] = (...ending) => this.#afterLatency(() => end(...ending))
      if (fault !== undefined) this.#reached.add(fault)
      this.#afterLatency(() => void this.#handle({ request, items, ids, respond }, fault))
    })
  }

  #faultFor(items: SentAttempt['items'], ids: readonly number[]): NetworkFault | undefined {
    const prng = this.#prng
    if ([...this.#open].some((open) => open.some((id) => ids.includes(id)))) {
      this.#reached.add('hedge')
      if (prng.chance(1, 3)) return 'expired session'
    }
    if (ids.some((id) => this.isInDoubt(id))) {
      this.#reached.add('retry of an attempt in doubt')
      if (prng.chance(1, 2)) return prng.pick(REJECTIONS)
    }
    const isWrite = ids.length > 0 || items.some(({ op }) => op === 'unlock' || op === 'lease-revoke')
    // If the client could not even open a session, its calls would never be sent.
    return prng.chance(isWrite ? this.#faultPercent : 15, 100) ? prng.pick(this.#faults) : undefined
  }

  #afterLatency(step: () => void): void {
    this.#clock.after(this.#prng.between(1, 4), step)
  }

  async #handle(attempt: SentAttempt, fault: NetworkFault | undefined): Promise<void> {
    const { request, items, ids, respond } = attempt
    const prng = this.#prng
    const all = [...ids.keys()]
    const delay = () => new Promise((resolve) => this.#clock.after(someDelayMs(prng), () => resolve(undefined)))
    switch (fault) {
      case 'refused connection':
        return respond(new TransportError('not-sent', 'connection refused'), all)
      case 'unreachable node':
        return request.progress?.connectStarted?.()
      case 'slow request':
        await delay()
        break
      case 'slow response': {
        const response = await this.#serve(request, items)
        return delay().then(() => respond(response))
      }
      case 'broken connection':
        this.#leaveInDoubt(request, items, ids.flat())
        return respond(new TransportError(prng.pick(['broken', 'unreadable']), 'connection reset'))
      case 'silence':
        return this.#leaveInDoubt(request, items, ids.flat())
      case 'response of a proxy':
        this.#leaveInDoubt(request, items, ids.flat())
        return respond({ status: prng.pick([200, 403, 429, 502, 503, 504]), ...HTML })
      case 'error of a request': {
        const { code, outcome } = this.#someError()
        if (outcome === 'unknown') this.#leaveInDoubt(request, items, ids.flat())
        if (prng.chance(1, 4)) await delay()
        const problem = problemResponse(code, statusOf(code, outcome), { outcome, retryable: ERRORS[code].isRetryable })
        return respond(await problem(request), outcome === 'unknown' ? [] : all)
      }
      case 'errors of items':
        return this.#replaceItems(attempt, () => (prng.chance(2, 3) ? this.#someError() : undefined))
      case 'too large for a proxy':
        if (request.body === undefined) break
        if (items.length > 1) this.#reached.add('split batch')
        return respond({ status: 413, ...HTML }, all)
      case 'expired session':
        await this.#expireSessions(items)
        break
      case 'session expires before the retry of a proxy':
        // A lock would expire during the sleep too.
        if (items.length === 0 || items.some(({ op, dedup }) => dedup === undefined || op === 'lock')) break
        await this.#serve(request, items)
        this.sleptMs += SESSION.ttlMs
        await this.#expireSessions(items)
        break
      case 'no memory for sessions':
        return this.#replaceItems(attempt, (item) => this.#rejectionForMemory(item))
      case undefined:
    }
    respond(await this.#serve(request, items))
  }

  #serve(request: TransportRequest, items: SentAttempt['items']) {
    for (const { dedup } of items) if (dedup !== undefined) this.#numbers.add(`${dedup.session} ${dedup.sequence}`)
    return this.#store.serve(items.length === 0 ? request : { ...request, body: encodeBatchRequest(items) })
  }

  /** The request is applied now, later or never. */
  #leaveInDoubt(request: TransportRequest, items: SentAttempt['items'], ids: readonly number[]): void {
    const when = this.#prng.pick(['now', 'now', 'after a delay', 'after its call', 'after its call', 'never'])
    if (when === 'never') return
    const late = { ids, deliver: () => void (this.#late.delete(late) && this.#serve(request, items)) }
    this.#late.add(late)
    if (when === 'now') late.deliver()
    if (when === 'after a delay') this.#clock.after(someDelayMs(this.#prng), late.deliver)
  }

  #someError() {
    const outcome = this.#prng.pick(['unknown', 'not-applied'] as const)
    return { kind: 'error', code: this.#prng.pick(CODES[outcome]), outcome, detail: 'an injected error' } as const
  }

  /** A store without memory still returns the results that it has, and does not remember these rejections. */
  #rejectionForMemory(item) {
    const { op, dedup } = item
    const isNew = dedup !== undefined && !this.#numbers.has(`${dedup.session} ${dedup.sequence}`)
    if (!isNew && op !== 'session-open') return undefined
    const reason = isNew ? 'too-many-sequences' : 'too-many-sessions'
    return { kind: 'result', result: { kind: 'refused', reason, revision: this.#store.node.revision } }
  }

  /** Executes a batch, except for the items for which `replacementOf` returns a response. */
  async #replaceItems({ request, items, ids, respond }: SentAttempt, replacementOf): Promise<void> {
    // The node accepts neither reads nor held renewals beside other commands.
    if (items.length === 0 || items.some(({ op }) => op === 'read' || op === 'lease-keep-alive'))
      return respond(await this.#serve(request, items))
    const replacements = items.map((item) => replacementOf(item))
    const executed = items.map((item, at) => (replacements[at] === undefined ? item : NO_OPERATION))
    const response = await this.#serve(request, executed)
    const rejected = []
    const responses = decodeBatchResponse(response.body).map((result, at) => {
      const replacement = replacements[at]
      if (replacement?.outcome === 'unknown') this.#leaveInDoubt(request, [items[at]], ids[at])
      else if (replacement !== undefined) rejected.push(at)
      return replacement ?? result
    })
    if (new Set(replacements.map((item) => item?.outcome)).size === 3) this.#reached.add('batch with every outcome')
    respond({ ...response, body: encodeBatchResponse(responses) }, rejected)
  }

  async #expireSessions(items: SentAttempt['items']): Promise<void> {
    for (const session of new Set(items.map(({ dedup }) => dedup?.session)))
      if (session !== undefined) {
        this.#expiredSessions.add(session)
        await this.#store.apply({ op: 'session-close', session })
      }
  }
}
