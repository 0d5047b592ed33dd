// What the function of a transaction has read in one attempt, through `tx` or through the client. A write of such a key
// may depend on its value, so it must not replace a newer one:
//
//   tx.put(k, await client.get(k))      the commit also compares the revision of k
//   client.put(k, await tx.get(k))      the put gets that revision as its condition
//
// A key that a listing or a count has covered but not returned only has to be older than that read.
import type { Compare, KeyRange, TxnOperation } from '../../api/commands.ts'
import { isInRange, rangeOfKey, rangesOverlap } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { hasCode } from '../connection/supervisor.ts'
import type { ClientCore } from '../core.ts'
import type { Entry } from '../entries/entry.ts'
import { keyString, keyText, type Key } from '../entries/keys.ts'
import { ClientError } from '../errors/client-error.ts'
import { rejectMisuse } from '../errors/misuse.ts'
import type { WriteConditions } from '../options/options.ts'
import { FunctionScope } from '../sessions/function-scope.ts'

/** The revision of a missing key is 0. */
type KeyState = Pick<Entry, 'revision' | 'lease'>

interface RangeRead {
  readonly range: KeyRange
  /** The revision of the store at the time of the read. */
  readonly revision: number
}

export const ATTEMPT_SCOPE = new FunctionScope<AttemptReads>()

/** Returns the reads of the transaction whose function is calling this client, if any. */
export function callingAttempt(core: ClientCore): AttemptReads | undefined {
  const attempt = ATTEMPT_SCOPE.current?.state
  return attempt?.core === core ? attempt : undefined
}

export class AttemptReads {
  readonly core: ClientCore
  /** Each key as it was first read. */
  readonly #keys = new Map<KeyString, KeyState>()
  readonly #ranges: RangeRead[] = []
  #pending = 0

  constructor(core: ClientCore) {
    this.core = core
  }

  get isReading(): boolean {
    return this.#pending > 0
  }

  /** Counts a read as pending until it settles, and passes its result to `record` before the function receives it. */
  track<T>(reading: Promise<T>, record?: (result: T) => void): Promise<T> {
    this.#pending++
    const onResult = (result: T): void => {
      this.#pending--
      record?.(result)
    }
    reading.then(onResult, () => this.#pending--)
    return reading
  }

  addKey(key: KeyString, entry: KeyState | undefined): void {
    const revision = entry?.revision ?? 0
    // The function may rely on an earlier listing, which lacked this version of the key.
    if (this.#keys.has(key) || revision > (this.#listingOf(key)?.revision ?? Infinity)) return
    this.#keys.set(key, { revision, lease: entry?.lease })
  }

  addRange(range: KeyRange, revision: number, entries: readonly Entry[] = []): void {
    this.#ranges.push({ range, revision })
    for (const entry of entries) this.addKey(keyString(entry.key), entry)
  }

  stateOf(key: KeyString): KeyState | undefined {
    return this.#keys.get(key)
  }

  /** Returns the comparison that succeeds while the key is as it was read. Undefined if it was not read. */
  unchanged(key: KeyString): Compare | undefined {
    const target = { range: rangeOfKey(key), target: 'modRevision' } as const
    const state = this.#keys.get(key)
    if (state !== undefined) return { ...target, operator: '=', operand: state.revision }
    const listed = this.#listingOf(key)
    return listed && { ...target, operator: '<', operand: listed.revision + 1 }
  }

  /** Whether the client's write of one key needs `writeUnchanged`. Throws if no condition can protect it. */
  needsCondition(key: Key, { ifRevision, ifAbsent }: WriteConditions): boolean {
    if (ifRevision !== undefined || ifAbsent === true) return false
    const name = keyString(key)
    if (!this.#keys.has(name)) this.#checkUnread(rangeOfKey(name))
    return this.#keys.has(name)
  }

  /** Runs the client's write of one key with the condition that its key is as it was read. */
  async writeUnchanged<T extends { readonly revision: number }>(
    key: Key,
    { ifExists }: WriteConditions,
    write: (condition: WriteConditions) => Promise<T>,
  ): Promise<T> {
    const name = keyString(key)
    const { revision } = this.#keys.get(name)!
    if (ifExists === true && revision === 0) this.#checkUnread(rangeOfKey(name))
    const result = await write({ ifRevision: revision, ifExists: false }).catch((error: unknown) => {
      if (!hasCode(error, 'PRECONDITION_FAILED') || error.details['reason'] === 'fenced') throw error
      const message = `${JSON.stringify(keyText(key))} has changed since the function of the transaction read it; write it through tx, so that the function runs again`
      throw new ClientError(error.code, message, error)
    })
    this.#keys.set(name, { revision: 'deleted' in result ? 0 : result.revision, lease: undefined })
    return result
  }

  /** Throws if the client's `deleteRange` or `txn` would replace a read key without testing it for equality. */
  checkWrite(operation: TxnOperation, compared: readonly Compare[] = []): void {
    if (operation.op === 'txn')
      for (const inner of [...operation.success, ...operation.failure])
        this.checkWrite(inner, [...compared, ...operation.compares])
    if (operation.op !== 'put' && operation.op !== 'delete' && operation.op !== 'delete-range') return
    const written = 'key' in operation ? rangeOfKey(operation.key) : operation.range
    const isProtected = compared.some(({ range, operator }) => operator === '=' && rangesOverlap(range, written))
    if (!isProtected) this.#checkUnread(written)
  }

  #listingOf(key: KeyString): RangeRead | undefined {
    return this.#ranges.find(({ range }) => isInRange(range, key))
  }

  #checkUnread(written: KeyRange): void {
    const isListed = this.#ranges.some(({ range }) => rangesOverlap(range, written))
    if (isListed || [...this.#keys.keys()].some((key) => isInRange(written, key))) rejectMisuse('BYPASSED_TRANSACTION')
  }
}
