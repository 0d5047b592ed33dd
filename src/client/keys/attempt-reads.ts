// What the function of a transaction has read in one attempt, through `tx` or through the client. A write of such a key
// may depend on its value, so it must not replace a newer one:
//
//   tx.put(k, await client.get(k))      the commit also compares the revision of k
//   client.put(k, await tx.get(k))      the put gets that revision as its condition
//
// A key that a listing or a count has covered but not returned only has to be older than that read.
import type { AddCommand, Compare, DeleteCommand, KeyRange, PutCommand, TxnOperation } from '../../api/commands.ts'
import { isInRange, rangeOfKey, rangesOverlap } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { hasCode } from '../connection/supervisor.ts'
import type { ClientCore } from '../core.ts'
import type { Entry } from '../entries/entry.ts'
import { keyOfString, keyString, keyText, type Key } from '../entries/keys.ts'
import { ClientError } from '../errors/client-error.ts'
import { rejectMisuse } from '../errors/misuse.ts'
import type { CallOptions, WriteConditions } from '../options/options.ts'
import { FunctionScope } from '../sessions/function-scope.ts'

export type SingleKeyCommand = AddCommand | DeleteCommand | PutCommand

interface KeyState {
  /** 0 for a missing key. */
  revision: number
  lease: string | undefined
  /** The attempt that has recorded this state. A nested transaction inherits those of the outer function. */
  readonly owner: AttemptReads
  /** A `txn` or a nested transaction has written this revision. The next read replaces it. */
  readonly isWritten: boolean
  /** The client's latest write of the key. The next one needs its revision. */
  writing?: Promise<unknown>
}

interface RangeRead {
  readonly range: KeyRange
  /** The revision of the store at the time of the read. */
  readonly revision: number
}

/** The other properties of a key can stay the same when its value changes. */
const EXACT_TARGETS: ReadonlySet<Compare['target']> = new Set(['modRevision', 'version', 'value'])

const isExact = ({ operator, target, operand }: Compare): boolean =>
  operator === '=' && (EXACT_TARGETS.has(target) || (target === 'createRevision' && operand === 0))

const changedMessage = (key: Key): string =>
  `${JSON.stringify(keyText(key))} has changed since the function of the transaction read it; write it through tx, so that the function runs again`

export const ATTEMPT_SCOPE = new FunctionScope<AttemptReads>()

/** Returns the reads of the transaction whose function is calling this client, if any. */
export function callingAttempt(core: ClientCore): AttemptReads | undefined {
  const attempt = ATTEMPT_SCOPE.current?.state
  return attempt?.core === core ? attempt : undefined
}

export class AttemptReads {
  readonly core: ClientCore
  /** Each key as it was first read. */
  readonly #keys: Map<KeyString, KeyState>
  readonly #ranges: RangeRead[]
  /** The attempt whose function has started this transaction. Each may use what the other has read. */
  readonly #outer: AttemptReads | undefined
  #pending = 0

  constructor(core: ClientCore) {
    const outer = callingAttempt(core)
    this.core = core
    this.#outer = outer
    this.#keys = new Map(outer && outer.#keys)
    this.#ranges = outer === undefined ? [] : [...outer.#ranges]
  }

  /** Passes the reads to the outer function, which is about to receive this attempt's result or error. */
  end(): void {
    const outer = this.#outer
    if (outer === undefined) return
    for (const [key, state] of this.#keys) {
      if (state.owner !== this) continue
      if (state.isWritten) outer.#keys.set(key, { ...state, owner: outer })
      else outer.addKey(key, state)
    }
    outer.#ranges.push(...this.#ranges.filter((read) => !outer.#ranges.includes(read)))
  }

  /** Throws after a conflict if no retry can succeed, because a read of the outer function is outdated. */
  async checkInherited(writes: readonly SingleKeyCommand[], options: CallOptions): Promise<void> {
    for (const { key: name } of writes) {
      const state = this.#keys.get(name)
      if (state === undefined || state !== this.#outer?.stateOf(name)) continue
      const key = keyOfString(name)
      const revision = (await this.core.get(key, options))?.revision ?? 0
      if (revision !== this.#outer.stateOf(name)!.revision)
        throw new ClientError('PRECONDITION_FAILED', changedMessage(key), { outcome: 'not-applied', retryable: false })
    }
  }

  get isNested(): boolean {
    return this.#outer !== undefined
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

  addKey(key: KeyString, entry: Pick<Entry, 'revision' | 'lease'> | undefined): void {
    if (this.#keys.get(key)?.isWritten === false) return
    const revision = entry?.revision ?? 0
    // The function may rely on an earlier listing, which lacked this version of the key.
    if (!this.#keys.has(key) && revision > (this.#listingOf(key)?.revision ?? Infinity)) return
    this.#keys.set(key, { revision, lease: entry?.lease, owner: this, isWritten: false })
  }

  /** Records a committed write that has compared its key, so that later writes do not take it for a conflict. */
  addWrite({ op, key }: SingleKeyCommand, revision: number): void {
    if (this.unchanged(key) === undefined) return
    this.#keys.set(key, { revision: op === 'delete' ? 0 : revision, lease: undefined, owner: this, isWritten: true })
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
  writeUnchanged<T extends { readonly revision: number }>(
    key: Key,
    { ifExists }: WriteConditions,
    write: (condition: WriteConditions) => Promise<T>,
  ): Promise<T> {
    const state = this.#keys.get(keyString(key))!
    const send = async (): Promise<T> => {
      if (ifExists === true && state.revision === 0) rejectMisuse('BYPASSED_TRANSACTION')
      const result = await write({ ifRevision: state.revision, ifExists: false }).catch((error: unknown) => {
        if (!hasCode(error, 'PRECONDITION_FAILED') || error.details['reason'] === 'fenced') throw error
        throw new ClientError(error.code, changedMessage(key), error)
      })
      state.revision = 'deleted' in result ? 0 : result.revision
      state.lease = undefined
      return result
    }
    return (state.writing = state.writing?.then(send, send) ?? send())
  }

  /** Throws if the client's `deleteRange` or `txn` could replace a key that has changed since it was read. */
  checkWrite(operation: TxnOperation, compared: readonly Compare[] = []): void {
    if (operation.op === 'txn') {
      const exact = operation.compares.filter(isExact)
      for (const inner of operation.success) this.checkWrite(inner, [...compared, ...exact])
      for (const inner of operation.failure) this.checkWrite(inner, compared)
    }
    if (operation.op !== 'put' && operation.op !== 'delete' && operation.op !== 'delete-range') return
    const written = 'key' in operation ? rangeOfKey(operation.key) : operation.range
    if (!compared.some(({ range }) => rangesOverlap(range, written))) this.#checkUnread(written)
  }

  #listingOf(key: KeyString): RangeRead | undefined {
    return this.#ranges.find(({ range }) => isInRange(range, key))
  }

  #checkUnread(written: KeyRange): void {
    const isListed = this.#ranges.some(({ range }) => rangesOverlap(range, written))
    if (isListed || [...this.#keys.keys()].some((key) => isInRange(written, key))) rejectMisuse('BYPASSED_TRANSACTION')
  }
}
