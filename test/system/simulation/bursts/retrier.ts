// A client that bypasses the library, and sends each completed write again at the end of the seed. The store must then
// return the first result, however many writes, crashes and snapshots have come in between. The library retries too
// soon to test that.
import { encodeResult } from '../../../../src/api/codec/result-codec.ts'
import type { ClientCommand, DedupId } from '../../../../src/api/commands.ts'
import type { CommandResult } from '../../../../src/api/command-results.ts'
import { equalBytes } from '../../../../src/lib/bytes.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import type { LogIndex } from '../../../../src/raft/index.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { callerOf, DirectClient } from '../direct-client.ts'
import { keyDedupOf } from '../keyed-client.ts'
import type { Member } from '../member.ts'
import { asWritten } from '../session-client.ts'
import type { Caller, CommandRequest } from '../workload.ts'

const SESSION = '00000000000000b3'
const SESSION_TTL_MS = 300_000
/** Sequence numbers are shuffled in blocks of this size, as if requests overtook each other. */
const SHUFFLED_NUMBERS = 8
/** A retry counts as late after this many entries with later writes of the client. */
const LATE_ENTRIES = 100
const TIMEOUT_MS = 5_000
const PAUSE_MS = 100

interface CompletedWrite {
  readonly command: ClientCommand
  readonly result: CommandResult
  readonly index: LogIndex
}

export class Retrier {
  readonly #cluster: SimulatedCluster
  readonly #prng: Prng
  readonly #direct: DirectClient
  /** Otherwise each write has an idempotency key. */
  readonly #hasSession: boolean
  readonly #completed: CompletedWrite[] = []
  #writes = 0
  #unusedNumbers: number[] = []
  #pending = 0

  constructor(cluster: SimulatedCluster, prng: Prng) {
    this.#cluster = cluster
    this.#prng = prng
    this.#direct = new DirectClient(cluster, prng.fork('direct'))
    this.#hasSession = prng.chance(2, 3)
  }

  /** Whether `open` and `retryAll` have finished. */
  get isIdle(): boolean {
    return this.#pending === 0
  }

  open(): void {
    if (this.#hasSession)
      this.#sendUntilResult({ op: 'session-open', session: SESSION, ttlMs: SESSION_TTL_MS }, () => {})
  }

  /** Returns a caller that sends writes to this member. */
  callerAt(member: Member): Caller {
    const caller = callerOf(this.#cluster, member)
    return {
      ask: (request, done) => {
        if (request.kind !== 'write') throw new Error(`the retrier cannot send a ${request.kind}`)
        const command = { ...request.command, dedup: this.#nextDedup(request.command) }
        caller.ask(requestOf(command, request.timeoutMs), (reply) => {
          if (reply.kind === 'result' && reply.result.kind !== 'refused') {
            const index = this.#cluster.observer.appliedIndex(member.index)
            this.#completed.push({ command, result: reply.result, index })
          }
          done(asWritten(request.command, reply))
        })
      },
    }
  }

  retryAll(): void {
    const { world, situations } = this.#cluster
    const indexes = [...new Set(this.#completed.map(({ index }) => index))]
    for (const { command, result: first, index } of this.#completed) {
      const isLate = indexes.filter((other) => other > index).length >= LATE_ENTRIES
      this.#sendUntilResult(command, (result) => {
        if (result.kind !== 'replayed' || !equalBytes(encodeResult(result.result), encodeResult(first)))
          world.violate(`a retry of the ${command.op} in entry ${index} returns a different result: ${result.kind}`)
        else if (isLate) situations.met(this.#hasSession ? 'late-replay' : 'late-key-replay')
      })
    }
  }

  /** The session never acknowledges a result, so it can take at most KV_LIMITS.sessionResultsMax writes. */
  #nextDedup(command: ClientCommand): DedupId {
    const count = this.#writes++
    if (!this.#hasSession) return keyDedupOf(command, `retrier-${count}`)
    if (this.#unusedNumbers.length === 0)
      this.#unusedNumbers = Array.from({ length: SHUFFLED_NUMBERS }, (_, at) => count + at + 1)
    const [sequence] = this.#unusedNumbers.splice(this.#prng.below(this.#unusedNumbers.length), 1)
    return { kind: 'session', session: SESSION, sequence: sequence!, acknowledgedBelow: 1 }
  }

  #sendUntilResult(command: ClientCommand, done: (result: CommandResult) => void): void {
    this.#pending++
    const attempt = (): void =>
      this.#direct.ask(requestOf(command, TIMEOUT_MS), (reply) => {
        if (reply.kind === 'result') {
          this.#pending--
          done(reply.result)
        } else this.#cluster.world.after(PAUSE_MS, attempt)
      })
    attempt()
  }
}

const requestOf = (command: ClientCommand, timeoutMs: number): CommandRequest => ({
  kind: 'command',
  command,
  isUnique: true,
  isAcquired: false,
  timeoutMs,
})
