// Plans a transaction before it changes anything: evaluates the comparisons, chooses the branches and prefetches
// everything that they read. It works in steps to bound memory use:
// 1. Evaluate the transaction's comparisons, then those of transactions nested in the chosen branch, and so on. As in
//    etcd, all comparisons see the state before the whole transaction.
// 2. Prefetch the reads of the chosen branches: first the keys, one range at a time, then their records, a few at a
//    time.
import type { Compare, FindOperation, KeyRange, TxnCommand, TxnGet, TxnOperation } from '../../api/commands.ts'
import { visitKeys } from '../../api/operations/table.ts'
import { isInRange, rangeOfKey, rangesOverlap, singleKeyOf } from '../../api/ranges.ts'
import { assert, present } from '../../lib/assert.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { compareHolds } from './compare.ts'
import { keysInOrder } from './find.ts'
import type { KeyCommands } from './key-commands.ts'
import { KV_LIMITS } from '../limits.ts'
import { recordBytesOf } from './read-plan.ts'
import { KEYS_PER_SLICE, type Steps } from './slices.ts'
import type { KvState, RangeRead, ReadSet } from '../types.ts'

const RECORDS_PER_FETCH_MAX = 1_000

type Reader = Compare | TxnGet | FindOperation | (TxnOperation & { op: 'delete-range' })

/** A range to read. `keysMax` includes a margin for keys that the transaction may delete before this read. */
interface RangeScan {
  readonly reader: Reader
  readonly reverse: boolean
  readonly keysMax: number
  /** The number of keys whose records are needed. */
  readonly recordsWanted: number
  /** Ranges that the transaction deletes before this read. */
  readonly gone: readonly KeyRange[]
}

export class TxnPlan {
  /** The prefetched range of each comparison or operation that covers more than one key. */
  readonly reads = new Map<Reader, RangeRead>()
  readonly #command: TxnCommand
  readonly #commands: KeyCommands
  readonly #state: KvState
  #phase: 'compares' | 'branches' | 'ready' = 'compares'
  /** The transactions at the current depth whose comparisons have not been evaluated yet. */
  #undecided: readonly TxnCommand[]
  readonly #succeeded = new Map<TxnCommand, boolean>()
  #rejection: 'range-too-large' | 'result-too-large' | undefined
  #pointers: KeyString[] = []
  #scans: RangeScan[] = []
  /** Ranges whose keys have been fetched, but whose records have not been requested yet. */
  #scanned: RangeScan[] = []
  #records: KeyString[] = []
  /** The number of records being fetched, counted from the start of `#records`. */
  #fetching = 0
  #keysLeft: number = KV_LIMITS.txnKeysMax
  #bytesLeft: number = KV_LIMITS.txnReadBytesMax
  readonly #recordsKnown = new Set<KeyString>()
  /** The number of operations in the chosen branches, up to and including the one being planned. */
  #operations = 0

  constructor(command: TxnCommand, commands: KeyCommands, state: KvState) {
    this.#command = command
    this.#commands = commands
    this.#state = state
    this.#undecided = [command]
    for (const compare of command.compares) this.#planCompare(compare)
  }

  /** The chosen branch of the transaction, or of one nested in a chosen branch. */
  chosen(txn: TxnCommand): { readonly succeeded: boolean; readonly operations: readonly TxnOperation[] } {
    const succeeded = present(this.#succeeded.get(txn), 'the chosen branch of a transaction')
    return { succeeded, operations: succeeded ? txn.success : txn.failure }
  }

  /** Set if the transaction reads too much. It must then be rejected, without effect. */
  get rejection(): 'range-too-large' | 'result-too-large' | undefined {
    return this.#rejection
  }

  /** Runs the whole plan. */
  *steps(): Steps<void> {
    do {
      const scan = this.#scans[0]
      yield this.#next(scan)
      this.#fetched(scan)
      yield* this.#choose()
    } while (!this.#isOver())
  }

  /** Returns the next prefetch: the keys of `scan` if it is given, and otherwise the next batch of records. */
  #next(scan: RangeScan | undefined): ReadSet {
    const pointers = this.#pointers
    if (scan !== undefined) {
      const { range } = scan.reader
      const keysMax = Math.min(scan.keysMax, this.#keysLeft + 1)
      const read = { range, reverse: scan.reverse, keysMax, wantsRecords: false }
      this.reads.set(scan.reader, read)
      return { pointers, records: [], ranges: [read] }
    }
    // Record sizes are stored in the pointers, so fetch those first unless the records are certain to fit.
    const needsSizes = pointers.length > 0
    const mayFit = this.#records.length * KV_LIMITS.valueBytesMax <= this.#bytesLeft
    this.#fetching = mayFit ? this.#records.length : needsSizes ? 0 : this.#recordsPerFetch()
    const records = this.#records.slice(0, this.#fetching)
    return { pointers: needsSizes ? [...pointers, ...records] : records, records, ranges: [] }
  }

  #fetched(scan: RangeScan | undefined): void {
    this.#pointers = []
    if (scan === undefined) return this.#countRecords()
    this.#scans.shift()
    this.#countKeys(scan)
  }

  /** Evaluates the fetched data until another prefetch is needed. */
  *#choose(): Steps<void> {
    while (this.#rejection === undefined && this.#scans.length === 0 && this.#phase !== 'ready') {
      for (const scanned of this.#scanned) yield* this.#chooseRecords(scanned)
      this.#scanned = []
      if (this.#records.length > 0) return
      if (this.#phase === 'compares') yield* this.#chooseBranches()
      else this.#phase = 'ready'
      if (this.#pointers.length > 0) return
    }
  }

  #isOver(): boolean {
    return this.#rejection !== undefined || this.#phase === 'ready'
  }

  // ---------------------------------------------------------------------------------------------------------- counting

  #countKeys(scan: RangeScan): void {
    const read = this.reads.get(scan.reader)
    assert(read !== undefined, 'a range was not fetched')
    const count = this.#state.keysOf(read).length
    this.#keysLeft -= count
    const isTooLarge = this.#phase === 'compares' && count > KV_LIMITS.commandKeysMax
    if (isTooLarge || this.#keysLeft < 0) this.#rejection = 'range-too-large'
    else this.#scanned.push(scan)
  }

  #countRecords(): void {
    for (const key of this.#records.splice(0, this.#fetching)) {
      this.#bytesLeft -= this.#state.latestRecord(key)?.value?.length ?? 0
    }
    this.#fetching = 0
    if (this.#bytesLeft < 0) this.#rejection = 'result-too-large'
  }

  /**
   * The number of records in the next fetch: those that fit into the remaining byte budget, plus one. This number
   * affects only memory use and speed, never the result.
   */
  #recordsPerFetch(): number {
    const countMax = Math.min(this.#records.length, RECORDS_PER_FETCH_MAX)
    let count = 0
    for (let bytes = 0; count < countMax && bytes <= this.#bytesLeft; count++)
      bytes += recordBytesOf(this.#state.pointer(this.#records[count]!))
    return count
  }

  // ---------------------------------------------------------------------------------------------------------- choosing

  /**
   * Chooses the branches of all transactions at one depth. Transactions nested in those branches form the next depth.
   */
  *#chooseBranches(): Steps<void> {
    const nested: TxnCommand[] = []
    for (const txn of this.#undecided) {
      const holds = yield* this.#allHold(txn.compares)
      this.#succeeded.set(txn, holds)
      for (const operation of this.chosen(txn).operations) if (operation.op === 'txn') nested.push(operation)
    }
    this.#undecided = nested
    for (const txn of nested) for (const compare of txn.compares) this.#planCompare(compare)
    if (nested.length > 0) return
    this.#phase = 'branches'
    this.#planBranch(this.#command, [])
  }

  *#allHold(compares: readonly Compare[]): Steps<boolean> {
    for (const compare of compares) {
      if (!(yield* compareHolds(compare, this.#commands, this.reads.get(compare)))) return false
    }
    return true
  }

  /** Requests the records of a range, skipping keys that the transaction deletes before the read. */
  *#chooseRecords({ reader, recordsWanted, gone }: RangeScan): Steps<void> {
    const read = this.reads.get(reader)
    if (recordsWanted === 0 || read === undefined) return
    let wanted = recordsWanted
    for (const [nth, key] of (yield* this.#keysFor(reader, read)).entries()) {
      if (wanted === 0) return
      if (nth > 0 && nth % KEYS_PER_SLICE === 0) yield 'pause'
      if (gone.some((range) => isInRange(range, key))) continue
      this.#wantRecord(key)
      wanted -= 1
    }
  }

  /** The keys of the range, in the order in which their records are needed. */
  *#keysFor(reader: Reader, read: RangeRead): Steps<readonly KeyString[]> {
    const keys = this.#state.keysOf(read)
    if (!('op' in reader && reader.op === 'find') || reader.order === 'value') return keys
    return (yield* keysInOrder(reader, keys, this.#commands.keys)).map(({ key }) => key)
  }

  #wantRecord(key: KeyString): void {
    if (this.#recordsKnown.has(key)) return
    this.#recordsKnown.add(key)
    this.#records.push(key)
  }

  #wantKey(key: KeyString, wantsRecord: boolean): void {
    this.#pointers.push(key)
    if (wantsRecord) this.#wantRecord(key)
  }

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
        this.#planScan(operation, { need: KV_LIMITS.commandKeysMax + 1, records: 0, gone: [...gone] })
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
    if (get.countOnly) this.#planScan(get, { need: KV_LIMITS.commandKeysMax + 1, records: 0, gone })
    else this.#planScan(get, { need: get.limit + 1, records: get.limit, gone })
  }

  /** Fetches extra records, because each earlier operation may move a key out of the result and another one into it. */
  #planFind(find: FindOperation, gone: readonly KeyRange[]): void {
    const need = KV_LIMITS.commandKeysMax + 1
    this.#planScan(find, { need, records: find.order === 'value' ? need : find.limit + this.#operations, gone })
  }

  #planCompare(compare: Compare): void {
    const need = KV_LIMITS.commandKeysMax + 1
    this.#planScan(compare, { need, records: compare.target === 'value' ? need : 0, gone: [] })
  }

  #planScan(reader: Reader, wanted: { need: number; records: number; gone: readonly KeyRange[] }): void {
    const key = singleKeyOf(reader.range)
    if (key !== undefined) return this.#wantKey(key, wanted.records > 0)
    const reverse = 'reverse' in reader && reader.reverse
    const keysMax = wanted.need + padding(reader.range, wanted.gone)
    this.#scans.push({ reader, reverse, keysMax, recordsWanted: wanted.records, gone: wanted.gone })
  }
}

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
