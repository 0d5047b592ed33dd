// Reads keys at one store revision, which the first read fixes. Reads that start together share a batch. Any key that
// the batch does not return at that revision is read with a request of its own, which also reports that key's error.
import { encodeBatchRequest } from '../../api/codec/batch-codec.ts'
import { SNAPSHOT_HEADER } from '../../api/headers.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { batchRequest, failureOfItem, parseReadOutcomes, type BatchReadOutcome } from '../calls/batch-request.ts'
import { resultOfRead } from '../calls/pending-read.ts'
import { getRequest } from '../connection/requests.ts'
import { header, requiredNumber, ResponseError } from '../connection/responses.ts'
import { decide } from '../connection/retry-policy.ts'
import { CursorStore } from '../connection/store-tracking.ts'
import type { TransportResponse } from '../connection/transport.ts'
import type { ClientCore } from '../core.ts'
import type { Entry } from '../entries/entry.ts'
import { keyString, type Key } from '../entries/keys.ts'
import type { CallOptions } from '../options/options.ts'

const SNAPSHOT = SNAPSHOT_HEADER.toLowerCase()
const READ = { op: 'read', consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined } as const

/** Nodes before 0.8.0 give a batch no turn. A client that has met one reads keys separately for this long. */
const UNBATCHED_MS = 60_000
const unbatchedUntilMs = new WeakMap<ClientCore, number>()

interface Reading {
  readonly entry: Entry | undefined
  /** Store revision of the read. */
  readonly revision: number
}

interface ReadGroup {
  readonly keys: Key[]
  /** In the order of the keys. Empty if no batch was sent. */
  readonly outcomes: Promise<readonly BatchReadOutcome[]>
}

type FirstHeaders = (key: Key) => Record<string, string>

export class SnapshotReader {
  readonly store = new CursorStore()
  readonly #core: ClientCore
  readonly #options: CallOptions
  readonly #firstHeaders: FirstHeaders
  #first: Promise<Reading> | undefined
  /** The group that has not been sent yet. */
  #open: ReadGroup | undefined

  /** `firstHeaders` returns additional headers for the request that reads the first key. */
  constructor(core: ClientCore, options: CallOptions, firstHeaders: FirstHeaders) {
    this.#core = core
    this.#options = options
    this.#firstHeaders = firstHeaders
  }

  read(key: Key): Promise<Reading> {
    if (this.#open === undefined || this.#open.keys.length === WIRE_LIMITS.txnOperationsMax) {
      const keys: Key[] = []
      this.#open = { keys, outcomes: this.#readGroup(keys, this.#first) }
    }
    const reading = this.#readIn(this.#open, key, this.#first)
    this.#first ??= reading
    return reading
  }

  async #readIn({ keys, outcomes }: ReadGroup, key: Key, first: Promise<Reading> | undefined): Promise<Reading> {
    const position = keys.push(key) - 1
    const outcome = (await outcomes)[position]
    const revision = (await first)?.revision
    if (outcome?.kind === 'read' && (revision === undefined || outcome.revision === revision))
      return { entry: resultOfRead(key, outcome), revision: outcome.revision }
    const request = getRequest(key, { revision })
    const parse = (response: TransportResponse, attempt: number): Reading => ({
      entry: request.parse(response, attempt),
      revision: requiredNumber(response, 'quorate-revision'),
    })
    const headers = revision === undefined ? this.#firstHeaders(key) : request.headers
    return this.store.read(this.#core, { ...request, headers, parse }, this.#options)
  }

  async #readGroup(keys: readonly Key[], first: Promise<Reading> | undefined): ReadGroup['outcomes'] {
    // Keys join the group until this completes, which takes at least one microtask.
    const revision = (await first)?.revision
    if (this.#open?.keys === keys) this.#open = undefined
    const core = this.#core
    const { clock } = core.context
    if (keys.length === 1 || clock.now() < (unbatchedUntilMs.get(core) ?? -Infinity)) return []
    const request = batchRequest({
      name: 'get',
      kind: 'read',
      body: () => encodeBatchRequest(keys.map((key) => ({ ...READ, key: keyString(key) }))),
      parse(response) {
        const outcomes = parseReadOutcomes(response, keys.length)
        if (header(response, SNAPSHOT) === undefined) unbatchedUntilMs.set(core, clock.now() + UNBATCHED_MS)
        const [head] = outcomes
        if (head?.kind === 'error' && decide('read', head.code, head.outcome) !== 'fail')
          throw new ResponseError(failureOfItem(head))
        return outcomes
      },
    })
    const turn = revision === undefined && this.#firstHeaders(keys[0]!)
    const headers = { ...request.headers, ...turn, [SNAPSHOT]: String(revision ?? 'latest') }
    return this.store.read(core, { ...request, headers, isPrompt: false }, this.#options)
  }
}
