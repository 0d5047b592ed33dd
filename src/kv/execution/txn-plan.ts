// Plans a transaction before it changes anything, and checks its reads against the limits. It works in rounds:
// 1. Evaluate the transaction's comparisons, then those of transactions nested in the chosen branch, and so on. As in
//    etcd, all comparisons see the state before the whole transaction.
// 2. Read the keys and records of the chosen branches.
//
// The keys and records that a round reads determine whether the transaction is rejected, so they are part of the
// cluster version. Within a round, too many keys take precedence over too many bytes.
import type { Compare, FindOperation, KeyRange, TxnCommand, TxnGet, TxnOperation } from '../../api/commands.ts'
import { visitKeys } from '../../api/operations/table.ts'
import { isInRange, rangeOfKey, rangesOverlap, singleKeyOf } from '../../api/ranges.ts'
import { assert, present } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { holdsFor, holdsForMissing } from './compare.ts'
import { firstMatches } from './find.ts'
import type { KeyCommands } from './key-commands.ts'
import type { FoundKey, KeyTally } from './key-writer.ts'
import { KV_LIMITS } from '../limits.ts'
import { countKeys } from './read-plan.ts'
import type { Steps } from './slices.ts'
import { TxnReads, type RangeSlice } from './txn-reads.ts'
import type { KvState } from '../types.ts'

export type RangeOperation = TxnGet | FindOperation | (TxnOperation & { op: 'delete-range' })
type Reader = Compare | RangeOperation
type Rejection = 'range-too-large' | 'result-too-large' | undefined

interface RangeScan {
  readonly reader: Reader
  /** The number of keys that the reader needs, and the number whose records it needs. */
  readonly keys: number
  readonly records: number
  /** Ranges that the transaction deletes before this read. */
  readonly gone: readonly KeyRange[]
}

/** The reads of one round. */
interface Round {
  readonly pointers: KeyString[]
  readonly records: KeyString[]
  /** The readers of a single key. */
  readonly singles: Reader[]
  readonly scans: RangeScan[]
}

const newRound = (): Round => ({ pointers: [], records: [], singles: [], scans: [] })

export class TxnPlan {
  readonly reads: TxnReads
  /** The counts that were read as numbers, which are those of all ranges other than single keys. */
  readonly tallies = new Map<Reader, KeyTally>()
  readonly #commands: KeyCommands
  readonly #state: KvState
  readonly #slices = new Map<RangeOperation, readonly RangeSlice[]>()
  readonly #failed = new Set<Compare>()
  #round = newRound()
  #keysLeft: number = KV_LIMITS.txnKeysMax
  /** The number of operations in the chosen branches, up to and including the one being planned. */
  #operations = 0

  constructor(commands: KeyCommands, state: KvState) {
    this.#commands = commands
    this.#state = state
    this.reads = new TxnReads(state, commands)
  }

  /** The chosen branch of the transaction, or of one nested in a chosen branch. */
  chosen(txn: TxnCommand): { readonly succeeded: boolean; readonly operations: readonly TxnOperation[] } {
    const succeeded = !txn.compares.some((compare) => this.#failed.has(compare))
    return { succeeded, operations: succeeded ? txn.success : txn.failure }
  }

  /** The keys of the operation's range before the transaction. There is at least one slice. */
  slicesOf(operation: RangeOperation): readonly RangeSlice[] {
    return present(this.#slices.get(operation), 'the range of an operation')
  }

  /** Runs the whole plan. Returns a reason if the transaction reads too much. */
  *steps(command: TxnCommand): Steps<Rejection> {
    const keys = KV_LIMITS.commandKeysMax + 1
    for (let undecided = [command]; undecided.length > 0;) {
      for (const { compares } of undecided)
        for (const reader of compares)
          this.#want({ reader, keys, records: reader.target === 'value' ? keys : 0, gone: [] })
      const rejection = yield* this.#readRound()
      if (rejection !== undefined) return rejection
      const nested: TxnCommand[] = []
      for (const txn of undecided)
        for (const operation of this.chosen(txn).operations) if (operation.op === 'txn') nested.push(operation)
      undecided = nested
    }
    this.#planBranch(command, [])
    return yield* this.#readRound()
  }

  // ----------------------------------------------------------------------------------------------------------- reading

  *#readRound(): Steps<Rejection> {
    const { pointers, records, singles, scans } = this.#round
    this.#round = newRound()
    if (pointers.length > 0) yield* this.reads.fetch(pointers, records)
    for (const reader of singles) {
      const found = this.reads.withoutOverdue(this.#commands.keys.found(reader.range.from))
      if ('op' in reader) this.#slices.set(reader, [found])
      else this.#compare(reader, found, found.length)
    }
    for (const scan of scans) {
      const { reader, keys, gone } = scan
      const keysMax = Math.min(keys + padding(reader.range, gone), this.#keysLeft + 1)
      const count = yield* isCount(reader) ? this.#count(reader, keysMax) : this.#scan(scan, keysMax)
      this.#keysLeft -= count
      if (this.#keysLeft < 0 || ('target' in reader && count > KV_LIMITS.commandKeysMax)) return 'range-too-large'
    }
    return this.reads.isOverLimit ? 'result-too-large' : undefined
  }

  /**
   * A count that stops at `keysMax` always leads to a rejection. Either the transaction has no keys left to read, or
   * the count exceeds the limit of one range by more than the earlier operations can delete.
   */
  *#count(reader: Reader, keysMax: number): Steps<number> {
    const { range } = reader
    const count = yield* countKeys(this.#state, { range, keysMax })
    this.tallies.set(reader, { range, count })
    return count
  }

  /** Reads a range, and the records of keys that the transaction does not delete first. Returns the keys read. */
  *#scan({ reader, records, gone }: RangeScan, keysMax: number): Steps<number> {
    const { reads } = this
    const { range } = reader
    const find = 'order' in reader && reader.order !== 'value' ? reader : undefined
    let matches: readonly FoundKey[] = []
    let [count, recordsLeft] = [0, records]
    const compare = this.#compare.bind(this)
    const whole = { range, reverse: isReverse(reader), keysMax }
    const { slices, scanned } = yield* reads.scan(whole, this.#keysLeft + 1, function* (found) {
      count += found.length
      const left = recordsLeft === 0 ? [] : found.filter(({ key }) => !gone.some((deleted) => isInRange(deleted, key)))
      if (find !== undefined) matches = firstMatches(find, [...matches, ...left], records, reads)
      else {
        yield* reads.load(left.slice(0, recordsLeft))
        recordsLeft = Math.max(0, recordsLeft - left.length)
      }
      if ('target' in reader && count > 0) compare(reader, found, count)
    })
    if ('target' in reader && count === 0) compare(reader, [], 0)
    yield* reads.load(matches)
    if ('op' in reader) this.#slices.set(reader, slices)
    return scanned
  }

  /** Evaluates a comparison for one slice. `count` includes the keys of earlier slices. */
  #compare(compare: Compare, found: readonly FoundKey[], count: number): void {
    if (this.reads.isOverLimit) return
    const holds =
      count === 0 ? holdsForMissing(compare) : found.every((one) => holdsFor(compare, one, this.#commands, this.reads))
    if (!holds) this.#failed.add(compare)
  }

  // ---------------------------------------------------------------------------------------------------------- planning

  /**
   * Plans the reads of a chosen branch. `gone` lists the ranges that earlier operations delete, and is extended in
   * place.
   */
  #planBranch(txn: TxnCommand, gone: KeyRange[]): void {
    for (const operation of this.chosen(txn).operations) {
      this.#operations += 1
      if (operation.op === 'get') this.#planGet(operation, [...gone])
      else if (operation.op === 'find') this.#planFind(operation, [...gone])
      else if (operation.op === 'txn') this.#planBranch(operation, gone)
      else if (operation.op === 'delete-range') {
        this.#want({ reader: operation, keys: KV_LIMITS.commandKeysMax + 1, records: 0, gone: [...gone] })
        gone.push(operation.range)
      } else {
        visitKeys(operation, {
          key: (key, { writes, needsValues }) => {
            this.#wantKey(key, needsValues)
            if (writes === 'deletion') gone.push(rangeOfKey(key))
          },
          range: () => assert(false, `the transaction planner cannot handle the range of ${operation.op}`),
        })
      }
    }
  }

  #planGet(get: TxnGet, gone: readonly KeyRange[]): void {
    if (get.countOnly) this.#want({ reader: get, keys: KV_LIMITS.commandKeysMax + 1, records: 0, gone })
    else this.#want({ reader: get, keys: get.limit + 1, records: get.limit, gone })
  }

  /** Fetches extra records, because each earlier operation may move a key out of the result and another one into it. */
  #planFind(find: FindOperation, gone: readonly KeyRange[]): void {
    const keys = KV_LIMITS.commandKeysMax + 1
    this.#want({ reader: find, keys, records: find.order === 'value' ? keys : find.limit + this.#operations, gone })
  }

  #want(scan: RangeScan): void {
    const key = singleKeyOf(scan.reader.range)
    if (key === undefined) return void this.#round.scans.push(scan)
    this.#round.singles.push(scan.reader)
    this.#wantKey(key, scan.records > 0)
  }

  #wantKey(key: KeyString, wantsRecord: boolean): void {
    this.#round.pointers.push(key)
    if (wantsRecord) this.#round.records.push(key)
  }
}

const isCount = (reader: Reader): boolean => 'op' in reader && reader.op === 'get' && reader.countOnly

export const isReverse = (reader: Reader): boolean => 'reverse' in reader && reader.reverse

/**
 * An upper bound on the keys in the range that the transaction deletes before the read. A read with a limit must fetch
 * this many extra keys.
 */
function padding(range: KeyRange, gone: readonly KeyRange[]): number {
  let keys = 0
  for (const deleted of gone) {
    if (!rangesOverlap(deleted, range)) continue
    keys += singleKeyOf(deleted) === undefined ? KV_LIMITS.commandKeysMax : 1
  }
  // A transaction never deletes more keys than this.
  return Math.min(keys, KV_LIMITS.commandKeysMax)
}
