// Serves read-only transactions like linearizable reads, from a pinned state, while apply continues.
//
// Their size is unknown in advance, so each starts as a small one. If it reads too much, it drops what it holds and
// waits for its turn among the large ones, where it reads the same revision again.
import { callNode } from '../../api/call-node.ts'
import type { CommandResult } from '../../api/command-results.ts'
import type { ClientCommand, TxnCommand } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { hasScan, isReadOnlyTxn, versionNeededBy } from '../../api/operations/table.ts'
import { SINCE } from '../../api/replay-rules.ts'
import { executeReadOnly, recordBytesOf, type CoordinationState, type KvMeta } from '../../kv/index.ts'
import type { LogIndex } from '../../raft/index.ts'
import { Pool, type Ticket } from '../admission/pool.ts'
import { resultDropped, shuttingDown, stateUnreadable } from '../errors.ts'
import type { Clock, StateView } from '../ports.ts'
import type { ReadOnlyCall, TxnReader } from '../writes/pending-write.ts'
import { findExpired, mayHaveOverdueKeys } from './expiries.ts'
import { unlessPurged } from './purged.ts'
import type { Reads } from './reads.ts'
import { RevisionPin, type PinPort } from './revision-pin.ts'
import { SnapshotState, type KvSnapshot } from './snapshot-state.ts'
import type { TimerPort } from './timers.ts'

export interface ReadOnlyPort extends PinPort, TimerPort {
  readonly appliedIndex: LogIndex
  readonly canServe: boolean
  readonly isBootstrapping: boolean
  readonly estimatedTimeMs: number
}

/** A small transaction reads at most this much. Each key counts as KEY_BYTES, in addition to its record. */
const SMALL_BYTES_MAX = 512 * 1_024
const KEY_BYTES = 1_024
/** A count holds no keys, but one that has to scan for more than a few steps must not delay the small transactions. */
const COUNT_STEP_BYTES = SMALL_BYTES_MAX / 16
/** Up to 64 small transactions of single keys run concurrently, and 4 that scan ranges. */
const SMALL = { capacity: 64, largeFrom: 16 }
/**
 * A client assumes that each response has renewed its session, and allows a tenth of the TTL for error. The session is
 * therefore renewed through the log once this share of its TTL has passed.
 */
const RENEWAL_SHARE = 0.05

/** Ends an attempt early, and never reaches a client. `RevisionPin` would treat other types of error as fatal. */
const INTERRUPTED = new QuorateError('INTERNAL', 'The transaction was interrupted.')

interface Pinned {
  readonly pin: RevisionPin
  readonly meta: KvMeta
  readonly isFenced: boolean
  readonly mayHaveOverdueKeys: boolean
}

export class ReadOnlyTxns implements TxnReader {
  readonly #clock: Clock
  readonly #port: ReadOnlyPort
  readonly #reads: Pick<Reads, 'confirm'>
  readonly #nameBytesMax: number
  readonly #small = new Pool(SMALL)
  /** A large transaction can hold the pointers of 100,000 keys. */
  readonly #large = new Pool({ capacity: 1 })

  constructor(clock: Clock, port: ReadOnlyPort, reads: Pick<Reads, 'confirm'>, nameBytesMax = Infinity) {
    this.#clock = clock
    this.#port = port
    this.#reads = reads
    this.#nameBytesMax = nameBytesMax
  }

  accepts(command: ClientCommand): boolean {
    if (!isReadOnlyTxn(command) || command.dedup?.kind === 'key' || this.#port.isBootstrapping) return false
    return versionNeededBy(command) <= this.#port.store.meta.clusterVersion
  }

  async read(call: ReadOnlyCall): Promise<CommandResult | QuorateError | undefined> {
    try {
      const { timeoutMs, author: requester } = call.write
      const options = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs } as const
      await callNode((done) => this.#reads.confirm({ ...options, requester }, done))
      const result = await this.#readConfirmed(call)
      if (result !== undefined && 'isIncomplete' in result) return resultDropped(result.revision)
      return result && ((await this.#renewSession(call)) ?? result)
    } catch (error) {
      // A compaction or a purge has removed the revision, so a later one is read.
      if (error instanceof QuorateError) return error.code === 'COMPACTED' ? await this.read(call) : error
      this.#port.fail(error)
      return stateUnreadable(error)
    }
  }

  sweep(): void {
    for (const pool of [this.#small, this.#large]) pool.sweep(this.#clock.now())
  }

  async #readConfirmed(call: ReadOnlyCall): Promise<CommandResult | undefined> {
    let pinned: Pinned | undefined
    const attempt = async (pool: Pool, cost: number, bytesMax: number): Promise<CommandResult | undefined> => {
      const ticket = await turnIn(pool, cost, call)
      try {
        pinned ??= await this.#betweenEntries(() => this.#pin(call))
        if (pinned === undefined) return undefined
        const { pin, meta, isFenced } = pinned
        if (isFenced) return { kind: 'refused', revision: meta.revision, reason: 'fenced' }
        return await pin.use((view) => {
          const state = new SnapshotState(this.#snapshot(call, view, pinned!, bytesMax), call.txn)
          return state.run(executeReadOnly(call.txn, meta, state, this.#nameBytesMax))
        })
      } finally {
        await pinned?.pin.release()
        // Cached keys need no I/O, so a long queue would otherwise run without yielding to the event loop.
        this.#clock.soon(() => ticket.release())
      }
    }
    try {
      return await attempt(this.#small, hasScan(call.txn) ? SMALL.largeFrom : 1, SMALL_BYTES_MAX)
    } catch (error) {
      if (error !== INTERRUPTED || isOver(call)) throw error
      return await attempt(this.#large, 1, Infinity)
    }
  }

  #betweenEntries<T>(read: () => T): Promise<T> {
    const readNow = async (): Promise<T> => read()
    return new Promise((resolve, reject) => {
      this.#port.betweenEntries((isComplete) => (isComplete ? resolve(readNow()) : reject(shuttingDown())))
    })
  }

  /** Reads the tables and pins the keys at the same index. Returns undefined if only apply can give the result. */
  #pin(call: ReadOnlyCall): Pinned | undefined {
    if (isOver(call)) throw INTERRUPTED
    const { txn, write } = call
    const { coordination, store, appliedIndex, canServe } = this.#port
    const { meta } = store
    // While a snapshot is being installed, the tables belong to the previous state.
    if (!canServe || appliedIndex !== meta.index) return undefined
    const rejection = write.author.rejection(txn)
    if (rejection !== undefined) throw rejection
    if (!isNew(txn, coordination, meta)) return undefined
    call.onSnapshot()
    const isFenced = txn.fence !== undefined && !coordination.isHeld(txn.fence, meta.clusterVersion)
    return {
      pin: new RevisionPin(this.#port, undefined),
      meta,
      isFenced,
      mayHaveOverdueKeys: mayHaveOverdueKeys(this.#port),
    }
  }

  /** Interrupts the transaction when it exceeds `bytesMax`, or when its result is no longer needed. */
  #snapshot(call: ReadOnlyCall, view: StateView, pinned: Pinned, bytesMax: number): KvSnapshot {
    const { revision, clusterVersion } = pinned.meta
    let bytesLeft = bytesMax
    const spend = (bytes: number): void => {
      bytesLeft -= bytes
      if (bytesLeft < 0 || isOver(call)) throw INTERRUPTED
    }
    return {
      keys: async (wanted, leaseRanges) => {
        const keysMax = Math.floor(bytesLeft / KEY_BYTES) + 1
        const bounded = 'range' in wanted && wanted.keysMax > keysMax ? { ...wanted, keysMax } : wanted
        const keys = await view.keys(bounded, revision, leaseRanges)
        spend(keys.length * KEY_BYTES)
        return keys
      },
      records: async (keys) => {
        for (const { pointer } of keys) spend(recordBytesOf(pointer))
        return (await view.records(keys)).map((record) => unlessPurged(view.purges, record))
      },
      count: ({ range, keysMax }) => view.count(range, revision, () => spend(COUNT_STEP_BYTES), keysMax),
      mayHaveOverdueKeys: pinned.mayHaveOverdueKeys,
      expiries: async (entries) => {
        if (clusterVersion < SINCE.keyTtls) return []
        const expired = await findExpired(this.#port, entries)
        const nowMs = this.#port.estimatedTimeMs
        return entries.map((entry) => ({
          isExpired: expired.has(entry),
          remainingMs: Math.max(0, entry.expiresAtMs! - nowMs),
        }))
      },
      pause: () => new Promise((resolve) => this.#clock.soon(resolve)),
    }
  }

  /** Returns the rejection if the session has expired. */
  async #renewSession({ txn: { dedup }, submit }: ReadOnlyCall): Promise<CommandResult | undefined> {
    if (dedup?.kind !== 'session') return undefined
    const session = this.#port.coordination.session(dedup.session)
    const nowMs = this.#port.estimatedTimeMs
    if (session !== undefined && session.expiresAtMs - nowMs > session.ttlMs * (1 - RENEWAL_SHARE)) return undefined
    const result = await callNode<CommandResult>((done) =>
      submit({ op: 'session-keep-alive', session: dedup.session }, done),
    )
    return result.kind === 'refused' ? result : undefined
  }
}

/** The write path ends a transaction at its deadline, and may move it into the log. */
const isOver = ({ write }: ReadOnlyCall): boolean => write.state !== 'reading'

/** False if the session is gone, or if an earlier attempt may have gone through the log. */
function isNew(txn: TxnCommand, tables: CoordinationState, { clusterTimeMs }: KvMeta): boolean {
  if (txn.dedup?.kind !== 'session') return true
  const { session, sequence, acknowledgedBelow } = txn.dedup
  const lowest = Math.max(acknowledgedBelow, tables.session(session)?.acknowledgedBelow ?? Infinity)
  return sequence >= lowest && !tables.hasStoredResult(txn, clusterTimeMs)
}

const turnIn = (pool: Pool, cost: number, call: ReadOnlyCall): Promise<Ticket> =>
  new Promise((resolve, reject) => {
    pool.admit({
      requester: call.write.author,
      cost,
      deadlineMs: Infinity,
      isAbandoned: () => isOver(call),
      start: resolve,
      drop: () => reject(INTERRUPTED),
    })
  })
