// Leader elections. Candidates wait in a queue; the first one is the leader and publishes a value to observers.
import { asBuffer, ownBytes } from '../../lib/bytes.ts'
import { valueBytes } from '../options/commands.ts'
import type { ClientCore } from '../core.ts'
import { keyString, keyText, type Key } from '../entries/keys.ts'
import { Candidacy, type LeadOptions } from './candidacy.ts'
import { Leadership } from './leadership.ts'
import { leaderOf, leaderRequest, type Leader } from './lock.ts'
import { acquire, pathOf, type LockOptions } from './lock-queue.ts'
import { ALLOWED, checkFunction, checkOptions } from '../options/option-checks.ts'
import type { CallOptions, RecoveryOptions } from '../options/options.ts'
import { readDocuments, streamEnded } from '../connection/streams.ts'
import { CursorStore, type ResponseHeaders } from '../connection/store-tracking.ts'
import { retryTransient, retryUntilTimeout, Supervisor } from '../connection/supervisor.ts'
import { checkSurplus } from '../options/surplus-check.ts'

export type CampaignOptions = LockOptions

export interface ObserveOptions extends RecoveryOptions {
  /** If true and the cluster is unavailable at startup, the observer waits instead of throwing after `timeoutMs`. */
  readonly waitForCluster?: boolean | undefined
}

/** An election, identified by its name. */
export class Election {
  /** The name that all candidates and observers share. */
  readonly name: Key
  readonly #core: ClientCore

  constructor(core: ClientCore, name: Key) {
    keyString(name)
    this.#core = core
    this.name = name
  }

  /**
   * Joins the election and resolves once this candidate is the leader. `value`, such as an address, is published to
   * observers and may have up to 4,096 bytes.
   */
  async campaign(value: string | Uint8Array = '', options: CampaignOptions = {}): Promise<Leadership> {
    checkSurplus('election.campaign', arguments[2])
    checkOptions(options, ALLOWED.campaign)
    const queue = { kind: 'election', name: this.name } as const
    const held = await acquire(this.#core, queue, { ...options, value: ownBytes(valueBytes(value)) })
    return new Leadership(this.#core, this.name, held)
  }

  /**
   * Takes part in the election until the candidacy is closed, and calls `work` each time that this candidate is
   * elected. `work` must stop when `leadership.signal` is aborted.
   * - If `work` returns, the candidate remains the leader.
   * - If `work` throws, the candidate reports the error, resigns and campaigns again.
   * - If the leadership is lost, the candidate waits up to ten seconds for `work` to return, and campaigns again.
   * - If it is elected while the previous `work` is still running, it calls `onProblem`, and starts `work` anyway.
   */
  lead(value: string | Uint8Array, work: (leadership: Leadership) => unknown, options: LeadOptions = {}): Candidacy {
    checkOptions(options, ALLOWED.lead)
    checkFunction(work, 'the second argument of lead(value, work, options)')
    return new Candidacy(this.#core, this.name, work, { ...options, value: ownBytes(valueBytes(value)) })
  }

  /** Reads the current leader (linearizably). Resolves with undefined if there is none. */
  async leader(options: CallOptions = {}): Promise<Leader | undefined> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(leaderRequest(this.name), options)
  }

  /**
   * Yields the current leader, then each change of leader or value; undefined means that there is no leader. A slow
   * consumer may receive outdated states, and may miss intermediate ones. The iterator survives node failures. It never
   * yields an earlier leader after a later one, unless the store was restored or created again.
   */
  async *observe(options: ObserveOptions = {}): AsyncGenerator<Leader | undefined, void> {
    checkSurplus('election.observe', arguments[1])
    checkOptions(options, ALLOWED.observe)
    const subject = `the observer of the election ${JSON.stringify(keyText(this.name))}`
    const supervisor = new Supervisor(this.#core, { ...options, name: 'observe', subject })
    let last: string | undefined
    let hasYielded = false
    let highest = 0
    const store = new CursorStore()
    let isReplaced = false
    // The tokens of a store that was created again start at 1, so they are compared only within a known store.
    const onHead = (head: ResponseHeaders): void => {
      if (!store.confirms(head)) highest = 0
      if (store.advance(head)) isReplaced = true
    }
    const path = pathOf({ kind: 'election', name: this.name })
    async function* attempt(): AsyncGenerator<Leader | undefined, never> {
      const request = { path, query: ['watch', supervisor.attempts.timeoutParameter()], onHead }
      for await (const { event, leader } of readDocuments(supervisor, request)) {
        if (event !== 'leader') continue
        supervisor.markLive()
        const next = leader === null ? undefined : leaderOf(leader)
        // After a reconnect, the new node may lag behind the previous one.
        if (next !== undefined && next.token < highest) continue
        // The application may change or transfer the value, so the comparison uses a copy.
        const identity = next && `${next.token}/${asBuffer(next.value).toString('latin1')}`
        if (hasYielded && !isReplaced && identity === last) continue
        isReplaced = false
        highest = Math.max(highest, next?.token ?? 0)
        last = identity
        hasYielded = true
        yield next
      }
      throw streamEnded()
    }
    const whileOpening = options.waitForCluster === true ? retryTransient : retryUntilTimeout
    yield* supervisor.stream(attempt, (failure) => (hasYielded ? retryTransient : whileOpening)(failure))
  }
}
