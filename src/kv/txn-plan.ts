// Plans a transaction before it changes anything: evaluates the compares, chooses the branches, and has everything fetched that they read. It works
// in steps, so that the memory stays bounded:
// 1. The compares of the transaction, then those of transactions nested in the chosen branch, and so on. As in etcd, all compares see the state
//    before the whole transaction.
// 2. The reads of the chosen branches: the keys of their ranges, one range after another, then the records of these keys, a few at a time.
import type { Compare, FindOperation, KeyRange, TxnCommand, TxnGet, TxnOperation } from '../api/commands.ts'
import { touchesOf } from '../api/operations.ts'
import { isInRange, rangeOfKey, singleKeyOf } from '../api/ranges.ts'
import { assert, present } from '../lib/assert.ts'
import type { KeyString } from '../lib/bytes.ts'
import { compareHolds } from './compare.ts'
import { keysInOrder } from './find.ts'
import type { KeyCommands } from './key-commands.ts'
import { KV_LIMITS } from './limits.ts'
import { UNIT_BYTES } from './past.ts'
import { KEYS_PER_SLICE } from './slices.ts'
import type { Steps } from './slices.ts'
import type { KvState, RangeRead, ReadSet } from './types.ts'

/** Assumed size of a record whose pointer has no size, as before cluster version 5. At most 16 are fetched at once. */
const UNKNOWN_RECORD_BYTES = KV_LIMITS.txnReadBytesMax / 16 + 1
const RECORDS_AT_ONCE_MAX = 1_000

type Reader = Compare | TxnGet | FindOperation | (TxnOperation & { op: 'delete-range' })

/** A range to read. `keysMax` includes keys that the transaction may have deleted before. */
interface Look {
  readonly reader: Reader
  readonly reverse: boolean
  readonly keysMax: number
  /** Number of keys whose records are needed. */
  readonly recordsWanted: number
  /** Ranges that the transaction deletes before this read. */
  readonly gone: readonly KeyRange[]
}

export class TxnPlan {
  /** The fetched range of each compare or operation on more than one key. */
  readonly reads = new Map<Reader, RangeRead>()
  readonly #command: TxnCommand
  readonly #commands: KeyCommands
  readonly #state: KvState
  #phase: 'compares' | 'branches' | 'ready' = 'compares'
  /** Transactions of the current depth, whose compares are not evaluated yet. */
  #undecided: readonly TxnCommand[]
  readonly #succeeded = new Map<TxnCommand, boolean>()
  #refusal: 'range-too-large' | 'result-too-large' | undefined
  #pointers: KeyString[] = []
  #looks: Look[] = []
  /** Ranges whose keys are fetched, but whose records are not chosen yet. */
  #seen: Look[] = []
  #records: KeyString[] = []
  /** Number of records being fetched, from the beginning of `#records`. */
  #fetching = 0
  #keysLeft: number = KV_LIMITS.txnKeysMax
  #bytesLeft: number = KV_LIMITS.txnReadBytesMax
  readonly #recordsKnown = new Set<KeyString>()
  /** Those of the chosen branches, up to the one that is being planned. */
  #operations = 0

  constructor(command: TxnCommand, commands: KeyCommands, state: KvState) {
    this.#command = command
    this.#commands = commands
    this.#state = state
    this.#undecided = [command]
    for (const compare of command.compares) this.#lookForCompare(compare)
  }

  /** The chosen branch of the transaction, or of one nested in a chosen branch. */
  chosen(txn: TxnCommand): { readonly succeeded: boolean; readonly operations: readonly TxnOperation[] } {
    const succeeded = present(this.#succeeded.get(txn), 'the chosen branch of a transaction')
    return { succeeded, operations: succeeded ? txn.success : txn.failure }
  }

  /** Set if the transaction reads too much. It must then be refused, and has no effect. */
  get refusal(): 'range-too-large' | 'result-too-large' | undefined {
    return this.#refusal
  }

  /** Runs the whole plan. */
  *steps(): Steps<void> {
    do {
      const look = this.#looks[0]
      yield this.#next(look)
      this.#fetched(look)
      yield* this.#choose()
    } while (!this.#isOver())
  }

  /** The next reads: the given range, or records if there is none. */
  #next(look: Look | undefined): ReadSet {
    const pointers = this.#pointers
    if (look !== undefined) {
      const { range } = look.reader
      const keysMax = Math.min(look.keysMax, this.#keysLeft + 1)
      const read = { range, reverse: look.reverse, keysMax, wantsRecords: false }
      this.reads.set(look.reader, read)
      return { pointers, records: [], ranges: [read] }
    }
    // The sizes of records are in their pointers, so these come first unless the records fit in any case.
    const needsSizes = pointers.length > 0
    const mayFit = this.#records.length * KV_LIMITS.valueBytesMax <= this.#bytesLeft
    this.#fetching = mayFit ? this.#records.length : needsSizes ? 0 : this.#recordsAtOnce()
    const records = this.#records.slice(0, this.#fetching)
    return { pointers: needsSizes ? [...pointers, ...records] : records, records, ranges: [] }
  }

  #fetched(look: Look | undefined): void {
    this.#pointers = []
    if (look === undefined) return this.#countRecords()
    this.#looks.shift()
    this.#countKeys(look)
  }

  /** Evaluates what has been fetched, until something else must be. */
  *#choose(): Steps<void> {
    while (this.#refusal === undefined && this.#looks.length === 0 && this.#phase !== 'ready') {
      for (const seen of this.#seen) yield* this.#chooseRecords(seen)
      this.#seen = []
      if (this.#records.length > 0) return
      if (this.#phase === 'compares') yield* this.#chooseBranches()
      else this.#phase = 'ready'
      if (this.#pointers.length > 0) return
    }
  }

  #isOver(): boolean {
    return this.#refusal !== undefined || this.#phase === 'ready'
  }

  // ------------------------------------------------------------------------------------------------------------- counting

  #countKeys(look: Look): void {
    const read = this.reads.get(look.reader)
    assert(read !== undefined, 'a range was not fetched')
    const count = this.#state.keysOf(read).length
    this.#keysLeft -= count
    const isTooLarge = this.#phase === 'compares' && count > KV_LIMITS.commandKeysMax
    if (isTooLarge || this.#keysLeft < 0) this.#refusal = 'range-too-large'
    else this.#seen.push(look)
  }

  #countRecords(): void {
    for (const key of this.#records.splice(0, this.#fetching)) {
      this.#bytesLeft -= this.#state.latestRecord(key)?.value?.length ?? 0
    }
    this.#fetching = 0
    if (this.#bytesLeft < 0) this.#refusal = 'result-too-large'
  }

  /**
   * Number of records in the next fetch: those that fit into the remaining bytes, and one more. The number affects
   * only memory and speed, never the result.
   */
  #recordsAtOnce(): number {
    const countMax = Math.min(this.#records.length, RECORDS_AT_ONCE_MAX)
    let count = 0
    for (let bytes = 0; count < countMax && bytes <= this.#bytesLeft; count++) {
      const pointer = this.#state.pointer(this.#records[count]!)
      if (pointer === undefined || pointer.isTombstone) continue
      bytes += pointer.weight === undefined ? UNKNOWN_RECORD_BYTES : pointer.weight * UNIT_BYTES
    }
    return count
  }

  // -------------------------------------------------------------------------------------------------------------- choosing

  /** Chooses the branches of all transactions of one depth. Those nested in the chosen branches are the next depth. */
  *#chooseBranches(): Steps<void> {
    const nested: TxnCommand[] = []
    for (const txn of this.#undecided) {
      const holds = yield* this.#allHold(txn.compares)
      this.#succeeded.set(txn, holds)
      for (const operation of this.chosen(txn).operations) if (operation.op === 'txn') nested.push(operation)
    }
    this.#undecided = nested
    for (const txn of nested) for (const compare of txn.compares) this.#lookForCompare(compare)
    if (nested.length > 0) return
    this.#phase = 'branches'
    this.#lookForBranch(this.#command, [])
  }

  *#allHold(compares: readonly Compare[]): Steps<boolean> {
    for (const compare of compares) {
      if (!(yield* compareHolds(compare, this.#commands, this.reads.get(compare)))) return false
    }
    return true
  }

  /** Requests the records of a range, except those of keys that the transaction deletes before. */
  *#chooseRecords({ reader, recordsWanted, gone }: Look): Steps<void> {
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

  /** Those whose records come first. */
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

  /** Plans the reads of a chosen branch. `gone`: the ranges deleted by earlier operations; this branch adds its own. */
  #lookForBranch(txn: TxnCommand, gone: KeyRange[]): void {
    for (const operation of this.chosen(txn).operations) {
      this.#operations += 1
      if (operation.op === 'get') this.#lookForGet(operation, [...gone])
      else if (operation.op === 'find') this.#lookForFind(operation, [...gone])
      else if (operation.op === 'txn') this.#lookForBranch(operation, gone)
      else if (operation.op === 'delete-range') {
        this.#lookAt(operation, { need: KV_LIMITS.commandKeysMax + 1, records: 0, gone: [...gone] })
        gone.push(operation.range)
      } else {
        touchesOf(operation, {
          key: (key, { writes, needsValues }) => {
            this.#wantKey(key, needsValues)
            if (writes === 'deletion') gone.push(rangeOfKey(key))
          },
          range: () => assert(false, `the plan of transactions does not know the range of ${operation.op}`),
        })
      }
    }
  }

  #lookForGet(get: TxnGet, gone: readonly KeyRange[]): void {
    if (get.countOnly) this.#lookAt(get, { need: KV_LIMITS.commandKeysMax + 1, records: 0, gone })
    else this.#lookAt(get, { need: get.limit + 1, records: get.limit, gone })
  }

  /** Earlier operations may move their keys behind others, which then take their places. */
  #lookForFind(find: FindOperation, gone: readonly KeyRange[]): void {
    const need = KV_LIMITS.commandKeysMax + 1
    this.#lookAt(find, { need, records: find.order === 'value' ? need : find.limit + this.#operations, gone })
  }

  #lookForCompare(compare: Compare): void {
    const need = KV_LIMITS.commandKeysMax + 1
    this.#lookAt(compare, { need, records: compare.target === 'value' ? need : 0, gone: [] })
  }

  #lookAt(reader: Reader, wanted: { need: number; records: number; gone: readonly KeyRange[] }): void {
    const key = singleKeyOf(reader.range)
    if (key !== undefined) return this.#wantKey(key, wanted.records > 0)
    const reverse = 'reverse' in reader && reader.reverse
    const keysMax = wanted.need + padding(reader.range, wanted.gone)
    this.#looks.push({ reader, reverse, keysMax, recordsWanted: wanted.records, gone: wanted.gone })
  }
}

/** Upper bound of the keys in the range that the transaction deletes before the read. A limited read must fetch this many more. */
function padding(range: KeyRange, gone: readonly KeyRange[]): number {
  let keys = 0
  for (const deleted of gone) {
    if (!overlap(deleted, range)) continue
    keys += singleKeyOf(deleted) === undefined ? KV_LIMITS.commandKeysMax : 1
  }
  // A transaction never deletes more keys than that.
  return Math.min(keys, KV_LIMITS.commandKeysMax)
}

const overlap = (a: KeyRange, b: KeyRange): boolean =>
  (a.to === undefined || b.from < a.to) && (b.to === undefined || a.from < b.to)
