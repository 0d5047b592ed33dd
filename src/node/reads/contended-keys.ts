// Lets the transactions that contend for a key take turns, by delaying their first read until the transaction ahead has
// changed the key. A turn is only advice: apply still validates every commit. ../README.md explains the rules.
import type { CommandResult } from '../../api/command-results.ts'
import type { Command } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { FairQueue, NO_CLIENT, type QueueItem } from '../admission/fair-queue.ts'
import type { AppliedEntry } from '../driver/applier.ts'
import { shuttingDown } from '../errors.ts'
import type { NodeReadOptions } from '../facade.ts'
import type { Clock } from '../ports.ts'
import type { RequestTiming } from '../request-timing.ts'
import type { ReadCallback, Reads } from './reads.ts'

export const TURNS = {
  /** After one conflict, many transactions find that nothing is left to do. After two, a key gets a queue. */
  conflictsMin: 2,
  /** A turn expires if the key has not changed within this time. */
  turnMs: 100,
  /** A read waits for at most a quarter of its timeout, and this long. A client would take more for a slow node. */
  waitMsMax: 800,
  /** A first attempt may be read-only, and then gains nothing by waiting. */
  firstWaitMsMax: 200,
  /** Twice the longest backoff of a client, so that the loser of a conflict retries within it. */
  suspensionMs: 2_000,
  /** Bounds the waiting reads of a node, and also its contended keys. */
  countMax: 1_000,
} as const

interface FirstRead extends QueueItem {
  readonly options: NodeReadOptions
  readonly isRetry: boolean
  readonly arrivedAtMs: number
  readonly timing: RequestTiming | undefined
  readonly done: ReadCallback
}

interface KeyTurn {
  readonly expiresAtMs: number
  readonly followsExpiry: boolean
  /** The revision of the key that the holder has read. */
  revision: number | undefined
}

interface ContendedKey {
  readonly key: KeyString
  readonly queue: FairQueue<FirstRead>
  /** Undefined only while the queue is empty. */
  turn: KeyTurn | undefined
  /** Up to this revision, transactions have read the key without a turn, so conflicts are expected. */
  sharedRevision: number
  /** Until these times, first attempts or all attempts read without a turn. */
  firstSuspendedUntilMs: number
  allSuspendedUntilMs: number
}

export class ContendedKeys {
  readonly #clock: Clock
  readonly #state: { readonly revision: number }
  readonly #reads: Reads
  readonly #keys = new Map<KeyString, ContendedKey>()
  /** The keys that have changed since the last call of `onProgress`. */
  readonly #changed = new Set<ContendedKey>()
  #waitingCount = 0
  #isClosed = false

  constructor(clock: Clock, state: { readonly revision: number }, reads: Reads) {
    this.#clock = clock
    this.#state = state
    this.#reads = reads
  }

  get waitingCount(): number {
    return this.#waitingCount
  }

  has(key: KeyString): boolean {
    return this.#keys.has(key)
  }

  /**
   * The first read of a transaction that has had this many conflicts. It is confirmed before it waits. Any later state
   * of this node also contains every write that preceded the request, so the read stays linearizable.
   */
  read(key: KeyString, conflicts: number, options: NodeReadOptions, done: ReadCallback): void {
    const arrivedAtMs = this.#clock.now()
    this.#reads.confirm(options, (outcome, timing) => {
      if (outcome instanceof QuorateError) return done(outcome, timing)
      const requester = options.requester ?? NO_CLIENT
      const read = { requester, options, isRetry: conflicts > 0, arrivedAtMs, timing, done }
      const contended = this.#keys.get(key) ?? (conflicts >= TURNS.conflictsMin ? this.#add(key) : undefined)
      if (contended === undefined || this.#waitingCount >= TURNS.countMax || !this.#mayWait(contended, read))
        return this.#serve(key, read)
      contended.queue.add(read)
      this.#waitingCount++
      if (contended.turn === undefined) this.#passTurn(contended, false)
    })
  }

  onApplied({ batch, results, changes }: AppliedEntry): void {
    if (this.#keys.size === 0 || batch === undefined) return
    for (const { record } of changes) {
      const contended = this.#keys.get(record.key)
      if (contended !== undefined) this.#changed.add(contended)
    }
    for (const [group, { commands }] of batch.groups.entries())
      for (const [at, command] of commands.entries())
        for (const [key, revision] of conditionsOf(command)) this.#onCommit(key, revision, results[group]?.[at])
  }

  /** Called when the state can be read again, after one or more entries. */
  onProgress(): void {
    if (this.#changed.size === 0) return
    for (const contended of this.#changed) {
      this.#changed.delete(contended)
      if (this.#clock.now() < contended.allSuspendedUntilMs) this.#dismiss(contended)
      this.#passTurn(contended, false)
    }
  }

  sweep(): void {
    if (this.#keys.size === 0) return
    const nowMs = this.#clock.now()
    for (const contended of this.#keys.values()) {
      const { key, turn, firstSuspendedUntilMs, allSuspendedUntilMs } = contended
      if (turn === undefined) {
        if (nowMs >= Math.max(firstSuspendedUntilMs, allSuspendedUntilMs)) this.#keys.delete(key)
      } else if (nowMs < turn.expiresAtMs) this.#dismiss(contended)
      else {
        // The holder is slow, has crashed or only reads. Only a retry is known to write.
        contended.firstSuspendedUntilMs = nowMs + TURNS.suspensionMs
        contended.sharedRevision = this.#state.revision
        this.#dismiss(contended, turn.followsExpiry)
        this.#passTurn(contended, true)
      }
    }
  }

  close(): void {
    this.#isClosed = true
    for (const contended of this.#keys.values()) this.#dismiss(contended)
  }

  abort(): void {
    const reads = [...this.#keys.values()].flatMap(({ queue }) => queue.values())
    this.#keys.clear()
    this.#changed.clear()
    this.#waitingCount = 0
    for (const { done } of reads) done(shuttingDown())
  }

  #add(key: KeyString): ContendedKey | undefined {
    if (this.#keys.size >= TURNS.countMax) return undefined
    const contended: ContendedKey = {
      key,
      queue: new FairQueue(),
      turn: undefined,
      sharedRevision: this.#state.revision,
      firstSuspendedUntilMs: -Infinity,
      allSuspendedUntilMs: -Infinity,
    }
    this.#keys.set(key, contended)
    return contended
  }

  /**
   * Suspends turns that do not help: if a commit has left the key unchanged, or has had a conflict in spite of them.
   * The latter means that a writer does not use this queue, and would lose every race against a holder.
   */
  #onCommit(key: KeyString, revision: number, result: CommandResult | undefined): void {
    const contended = this.#keys.get(key)
    if (contended === undefined) return
    const isAboutOtherKey = revision === contended.turn?.revision && !this.#changed.has(contended)
    const hasFailed = result?.kind === 'precondition-failed' || (result?.kind === 'txn' && !result.succeeded)
    if (!isAboutOtherKey && !(hasFailed && revision > contended.sharedRevision)) return
    contended.allSuspendedUntilMs = this.#clock.now() + TURNS.suspensionMs
    this.#changed.add(contended)
  }

  #mayWait(contended: ContendedKey, { options, isRetry, arrivedAtMs }: FirstRead): boolean {
    const nowMs = this.#clock.now()
    const isSuspended = nowMs < contended.allSuspendedUntilMs || (!isRetry && nowMs < contended.firstSuspendedUntilMs)
    const waitMs = Math.min(options.timeoutMs / 4, isRetry ? TURNS.waitMsMax : TURNS.firstWaitMsMax)
    const hasTime = nowMs + TURNS.turnMs < arrivedAtMs + waitMs
    return hasTime && !isSuspended && !this.#isClosed
  }

  /** Serves the reads that may no longer wait, or all of them, without a turn. */
  #dismiss(contended: ContendedKey, isAll = false): void {
    for (const read of contended.queue.values())
      if (isAll || !this.#mayWait(contended, read)) this.#dequeue(contended, read)
  }

  #passTurn(contended: ContendedKey, followsExpiry: boolean): void {
    const next = contended.queue.next()
    contended.turn = next && { expiresAtMs: this.#clock.now() + TURNS.turnMs, followsExpiry, revision: undefined }
    if (next !== undefined) this.#dequeue(contended, next, contended.turn)
  }

  #dequeue({ key, queue }: ContendedKey, read: FirstRead, turn?: KeyTurn): void {
    queue.delete(read)
    this.#waitingCount--
    this.#serve(key, { ...read, timing: withWait(read.timing, this.#clock.now()) }, turn)
  }

  #serve(key: KeyString, { options, arrivedAtMs, timing, done }: FirstRead, turn?: KeyTurn): void {
    this.#reads.readConfirmed(key, options, arrivedAtMs, (outcome) => {
      const contended = this.#keys.get(key)
      if (contended !== undefined && !(outcome instanceof QuorateError)) {
        if (turn === undefined) contended.sharedRevision = this.#state.revision
        else turn.revision = outcome.entry?.modRevision ?? 0
      }
      done(outcome, timing)
    })
  }
}

/** Adds the time in the queue as a phase, so that it is not attributed to this node's CPU or disk. */
const withWait = (timing: RequestTiming | undefined, untilMs: number): RequestTiming => ({
  index: undefined,
  isLeading: false,
  stages: () => [...(timing?.stages() ?? []), { name: 'wait', untilMs }],
})

/** The revision that a command expects for each key. */
function conditionsOf(command: Command): (readonly [KeyString, number])[] {
  if (command.op === 'txn')
    return command.compares.flatMap((compare) =>
      compare.target === 'modRevision' ? [[compare.range.from, compare.operand] as const] : [],
    )
  return 'condition' in command && command.condition.kind === 'revision'
    ? [[command.key, command.condition.revision]]
    : []
}
