// Detects a transaction whose function loses updates because it uses the client instead of `tx`:
//
// - It reads a key through `tx`, and writes it through the client without a condition.
// - It reads a key only through the client, and writes it through `tx`.
//
// Other tasks share the client and may access the same keys, so the keys alone prove nothing. The caller's stack does:
// it includes the async functions that await the caller, and thus the one that runs the transaction.
import type { KeyRange } from '../../api/commands.ts'
import { isInRange } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { warnOfMisuse } from '../errors/misuse.ts'
import { captureStack, type CallerStack } from '../errors/caller-stack.ts'

/** The name of the function that awaits the function of a transaction. */
export const TRANSACTION_FRAME = 'runOptimisticTransaction'

/** Capturing a stack costs as much as a small call. Each attempt earns one capture for reads and one for writes. */
const CAPTURES_MAX = 32

export class BypassCheck {
  /** The number of attempts whose function is running. */
  #open = 0
  /** The keys that those attempts have read through `tx`, with the number of attempts. */
  readonly #tracked = new Map<KeyString, number>()
  /** The most recent keys that the client has read while an attempt was open. */
  readonly #untracked = new Map<KeyString, CallerStack>()
  #readCaptures = CAPTURES_MAX
  #writeCaptures = CAPTURES_MAX

  get isActive(): boolean {
    return this.#open > 0
  }

  attemptStarted(): void {
    this.#open++
    this.#readCaptures = Math.min(this.#readCaptures + 1, CAPTURES_MAX)
    this.#writeCaptures = Math.min(this.#writeCaptures + 1, CAPTURES_MAX)
  }

  /** `keys` are those that the attempt has passed to `readInTransaction`. */
  attemptEnded(keys: Iterable<KeyString>): void {
    for (const key of keys) {
      const count = this.#tracked.get(key) ?? 0
      if (count > 1) this.#tracked.set(key, count - 1)
      else this.#tracked.delete(key)
    }
    if (--this.#open === 0) this.#untracked.clear()
  }

  readInTransaction(key: KeyString): void {
    this.#tracked.set(key, (this.#tracked.get(key) ?? 0) + 1)
  }

  /** Called for a key that the transaction has not read. */
  writtenInTransaction(key: KeyString): void {
    const read = this.#untracked.get(key)
    this.#untracked.delete(key)
    if (read !== undefined && isInTransaction(read)) warnOfMisuse('BYPASSED_TRANSACTION')
  }

  readByClient(key: KeyString): void {
    if (this.#open === 0 || this.#readCaptures === 0) return
    this.#readCaptures--
    if (this.#untracked.size === CAPTURES_MAX) this.#untracked.delete(this.#untracked.keys().next().value!)
    this.#untracked.set(key, captureStack())
  }

  /** Called for a write without a condition. */
  writtenByClient(keys: KeyString | KeyRange): void {
    if (this.#writeCaptures === 0 || !this.#isTracked(keys)) return
    this.#writeCaptures--
    if (isInTransaction(captureStack())) warnOfMisuse('BYPASSED_TRANSACTION')
  }

  #isTracked(keys: KeyString | KeyRange): boolean {
    if (typeof keys === 'string') return this.#tracked.has(keys)
    return [...this.#tracked.keys()].some((key) => isInRange(keys, key))
  }
}

const isInTransaction = ({ stack }: CallerStack): boolean => String(stack).includes(TRANSACTION_FRAME)
