// Keeps a client's reads and writes behind its own watches that have not started. A watch begins when its request
// reaches a node, so it would miss a write that overtakes it, or a change that follows a read that overtakes it.
import type { ClientCommand, KeyRange } from '../../api/commands.ts'
import { visitKeys } from '../../api/operations/table.ts'
import { ALL_KEYS, rangeOfKey, rangesOverlap } from '../../api/ranges.ts'
import type { CallContext } from '../connection/call-context.ts'
import { ClientError } from '../errors/client-error.ts'
import type { CallOptions } from '../options/options.ts'
import { waitFor } from './write-order.ts'

export class OpeningWatches {
  readonly #context: CallContext
  /** Each promise resolves when its watch has started or failed. */
  readonly #ranges = new Map<Promise<void>, KeyRange>()

  constructor(context: CallContext) {
    this.#context = context
  }

  get isEmpty(): boolean {
    return this.#ranges.size === 0
  }

  add(range: KeyRange, ready: Promise<void>): void {
    const forget = (): void => void this.#ranges.delete(settled)
    const settled = ready.then(forget, forget)
    this.#ranges.set(settled, range)
  }

  /** Resolves with the remaining timeout when a call on these keys may be sent. Undefined if it need not wait. */
  before(name: string, keys: readonly KeyRange[], options: CallOptions): Promise<number | undefined> | undefined {
    const watches = [...this.#ranges].filter(([, watched]) => keys.some((range) => rangesOverlap(range, watched)))
    if (watches.length === 0) return undefined
    const { timeoutMs, signal } = options
    const deadline = this.#context.timing.deadline(timeoutMs)
    return waitFor(this.#context, Promise.all(watches.map(([settled]) => settled)), deadline, signal).then((all) => {
      // The call itself reports an abort.
      if (all !== undefined || signal?.aborted === true) return deadline.stepMs
      const message = `${name} failed: the client's watch of the same keys did not start within ${deadline.timeoutMs} ms; retry, or close that watch`
      throw new ClientError('TIMEOUT', message, { outcome: 'not-applied', retryable: true })
    })
  }

  /** Calls `send` when a call on these keys may be sent, with the remaining timeout. */
  after<Options extends CallOptions, T>(
    name: string,
    keys: readonly KeyRange[],
    options: Options,
    send: (options: Options) => Promise<T>,
  ): Promise<T> {
    return this.before(name, keys, options)?.then((timeoutMs) => send({ ...options, timeoutMs })) ?? send(options)
  }

  /** Like `before`, for a command that changes keys. */
  beforeWrite(command: ClientCommand, options: CallOptions & { readonly name: string }): Promise<unknown> | undefined {
    if (this.isEmpty) return undefined
    // Only the store knows the keys of a lease.
    const keys = command.op === 'lease-revoke' ? [ALL_KEYS] : []
    visitKeys(command, { key: (key) => void keys.push(rangeOfKey(key)), range: (range) => void keys.push(range) })
    return this.before(options.name, keys, options)
  }
}
