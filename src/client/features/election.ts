// Leader elections. Candidates wait in a queue; the first one is the leader and publishes a value to observers.
import { valueBytes } from '../values/commands.ts'
import type { ClientCore } from '../core.ts'
import { keyString, nameTarget } from '../values/keys.ts'
import type { Key } from '../values/keys.ts'
import { acquire, leaderOf, leaderRequest, leaveQueue } from './lock.ts'
import type { HeldLock, Leader, LockOptions } from './lock.ts'
import { ALLOWED, checkOptions } from '../values/option-checks.ts'
import type { CallOptions } from '../values/options.ts'
import { streamDocuments, StreamLifetime } from '../network/streams.ts'

export type CampaignOptions = LockOptions

/**
 * The leadership of an election. The client keeps it alive until `resign`. Pass it as `fence` to the writes that only
 * the leader may make.
 */
export class Leadership {
  readonly name: Key
  /** The fencing token. Each leader has a higher token than the previous one. */
  readonly token: number
  readonly #core: ClientCore
  readonly #held: HeldLock

  constructor(core: ClientCore, name: Key, held: HeldLock) {
    this.#core = core
    this.name = name
    this.token = held.token
    this.#held = held
  }

  /**
   * This signal is aborted after `resign`, or when leadership may have been lost. It is aborted before another
   * candidate can take over. Stop acting as the leader when this happens.
   */
  get signal(): AbortSignal {
    return this.#held.lease.signal
  }

  /** Changes the value that observers see. Rejects with NOT_FOUND if the leadership is lost. */
  async proclaim(value: string | Uint8Array, options: CallOptions = {}): Promise<void> {
    checkOptions(options, ALLOWED.call)
    const { name, token } = this
    const command = { op: 'proclaim', name: keyString(name), token, value: valueBytes(value) } as const
    await this.#core.write(command, { ...options, name: 'proclaim' })
  }

  /** Gives up leadership. Succeeds even if it was already lost. */
  async resign(options: CallOptions = {}): Promise<void> {
    checkOptions(options, ALLOWED.call)
    await leaveQueue(this.#core, { kind: 'election', name: this.name, held: this }, this.#held.lease, options)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign()
  }
}

/** An election, identified by its name. */
export class Election {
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
    checkOptions(options, ALLOWED.campaign)
    const queue = { kind: 'election', name: this.name } as const
    const held = await acquire(this.#core, queue, { ...options, value: valueBytes(value) })
    return new Leadership(this.#core, this.name, held)
  }

  /** Reads the current leader (linearizably). Resolves with undefined if there is none. */
  async leader(options: CallOptions = {}): Promise<Leader | undefined> {
    checkOptions(options, ALLOWED.call)
    return this.#core.run(leaderRequest(this.name), options)
  }

  /**
   * Yields the current leader, then each change of leader or value; undefined means that there is no leader. A slow
   * consumer receives only the latest state. The iterator survives node failures and never goes back to an earlier
   * leader.
   */
  async *observe(options: CallOptions = {}): AsyncGenerator<Leader | undefined, void> {
    checkOptions(options, ALLOWED.call)
    const { signal, timeoutMs = this.#core.timeoutMs } = options
    const end = new StreamLifetime(this.#core, signal)
    const path = `/v1/elections/${nameTarget(this.name)}`
    const request = { name: 'observe', path, query: () => ['watch'], signal: end.signal, timeoutMs }
    let last: Leader | undefined
    let hasYielded = false
    let highest = 0
    try {
      for await (const { event, leader } of streamDocuments(this.#core, request)) {
        if (event !== 'leader') continue
        const next = leader === null ? undefined : leaderOf(leader)
        // After a reconnect, the new node may lag behind the previous one.
        if (next !== undefined && next.token < highest) continue
        if (hasYielded && isSame(next, last)) continue
        highest = Math.max(highest, next?.token ?? 0)
        last = next
        hasYielded = true
        yield next
      }
    } finally {
      end.leave()
    }
    end.check('observe')
  }
}

function isSame(a: Leader | undefined, b: Leader | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  return a.token === b.token && Buffer.compare(a.value, b.value) === 0
}
