// Handles writes whose result exceeds 16 KiB, the most that a session can store. The store rejects such a write without
// applying it, because it could not replay the result for a retry.
//
// The client splits the write in two (see guarded-txn.ts). It first reads the values that the result needs, then writes
// on the condition that they are unchanged. The second request has a small result and is applied exactly once. If a
// value has changed, the client starts over.
import type { ClientCommand, TxnCommand } from '../../api/commands.ts'
import type { CommandResult, TxnResult } from '../../api/command-results.ts'
import { checkCommand } from '../calls/batch-request.ts'
import { ClientError } from '../errors/client-error.ts'
import type { CallHost, WriteCallOptions } from '../connection/call-host.ts'
import { isCompleteResult, readPhase, readOfKey, writePhase } from './guarded-txn.ts'
import type { Deadline } from '../connection/deadline.ts'
import { pause } from '../connection/pause.ts'
import type { WriteOutcome } from './pending-write.ts'
import type { RequestKind } from '../connection/retry-policy.ts'
import { backoffMs } from '../connection/timing.ts'

/** The part of ClientCore that executes commands. */
interface Writer extends CallHost {
  /** Executes a command in the client's session. */
  writeInSession(command: ClientCommand, options: WriteCallOptions): Promise<WriteOutcome>
  /** Executes a command in a separate request, without a session. */
  writeWithoutSession(
    command: ClientCommand,
    options: WriteCallOptions & { readonly kind: RequestKind },
  ): Promise<WriteOutcome>
}

export const isTooLarge = ({ result }: WriteOutcome): boolean => {
  const first = firstOf(result)
  return first.kind === 'refused' && first.reason === 'result-too-large'
}

/** Executes a command that was rejected because its result is too large. The timeout counts from `calledAtMs`. */
export async function writeInTwoPhases(
  writer: Writer,
  command: ClientCommand,
  options: WriteCallOptions,
  calledAtMs: number,
): Promise<WriteOutcome> {
  const write = new TwoPhaseWrite(writer, options, calledAtMs)
  for (let attempt = 0; ; attempt++) {
    const written = command.op === 'txn' ? await write.txn(command) : await write.oneKey(command)
    if (written !== undefined) return written
    await pause(writer.context, backoffMs(attempt, 0, writer.context.prng), options.signal)
    // Retry the original command. After the concurrent change, its result may fit, or its own condition may fail.
    const again = await writer.writeInSession(command, write.options())
    if (!isTooLarge(again)) return again
  }
}

class TwoPhaseWrite {
  readonly #writer: Writer
  readonly #options: WriteCallOptions
  readonly #deadline: Deadline

  constructor(writer: Writer, options: WriteCallOptions, calledAtMs: number) {
    this.#writer = writer
    this.#options = options
    this.#deadline = writer.context.timing.deadline(options.timeoutMs, calledAtMs)
  }

  /** Returns the options for the next request, with the remaining time. Throws TIMEOUT if none remains. */
  options(): WriteCallOptions {
    const { name } = this.#options
    if (this.#deadline.leftMs >= 1) return { ...this.#options, timeoutMs: this.#deadline.stepMs }
    const message = `${name} failed: timed out because other clients kept changing the values that it returns`
    throw new ClientError('TIMEOUT', message, { outcome: 'not-applied', retryable: true })
  }

  /** Executes a put or delete with `wantsPrevious`. Returns undefined if the key changed and nothing was written. */
  async oneKey(command: ClientCommand): Promise<WriteOutcome | undefined> {
    if (command.op !== 'put' && command.op !== 'delete') return this.#withoutSession(command, 'write')
    const read: TxnCommand = { op: 'txn', compares: [], success: [readOfKey(command.key)], failure: [] }
    const seen = await this.#withoutSession(read, 'read')
    const [found] = seen.result.kind === 'txn' ? seen.result.results : []
    if (found?.kind !== 'range') return seen
    const [previous] = found.entries
    const { condition } = command
    if (previous === undefined) return undefined
    if (condition.kind === 'revision' && condition.revision !== previous.modRevision) return undefined
    const unchanged = { kind: 'revision', revision: previous.modRevision } as const
    const guarded = { ...command, condition: unchanged, wantsPrevious: false }
    const { result, attempts } = await this.#writer.writeInSession(guarded, this.options())
    const first = firstOf(result)
    if (first.kind === 'precondition-failed') return undefined
    const complete = first.kind === 'put' || first.kind === 'deleted' ? { ...first, previous } : first
    return { result: complete, attempts }
  }

  /** Executes a transaction. Returns undefined if a key changed and nothing was written. */
  async txn(command: TxnCommand): Promise<WriteOutcome | undefined> {
    const seen = await this.#withoutSession(readPhase(command), 'read')
    if (seen.result.kind !== 'txn' || isCompleteResult(command, seen.result)) return seen
    const phase = writePhase(command, seen.result)
    // Comparisons cannot guard this transaction, so send it once without a session. If the response is lost, the
    // outcome is `unknown`.
    if (phase === undefined || !isAllowed(phase.command)) return this.#withoutSession(command, 'write')
    const written = await this.#writer.writeInSession(phase.command, this.options())
    const first = firstOf(written.result)
    if (first.kind === 'refused' && WRITE_PHASE_REJECTIONS.has(first.reason))
      return this.#withoutSession(command, 'write')
    if (first.kind !== 'txn') return written
    const result: TxnResult | undefined = phase.merge(first)
    return result && { result, attempts: written.attempts }
  }

  /** Executes a command without a session, so that the session's limit on result size does not apply. */
  #withoutSession(command: ClientCommand, kind: 'read' | 'write'): Promise<WriteOutcome> {
    return this.#writer.writeWithoutSession(command, { ...this.options(), kind })
  }
}

/**
 * Rejections that can apply to the write phase but not to the original transaction, for example because the added
 * comparisons read too many keys.
 */
const WRITE_PHASE_REJECTIONS: ReadonlySet<string> = new Set(['range-too-large', 'result-too-large'])

const firstOf = (result: CommandResult): CommandResult => (result.kind === 'replayed' ? result.result : result)

/** The added comparisons may push the command over the transaction limits. */
function isAllowed(command: TxnCommand): boolean {
  try {
    checkCommand(command)
    return true
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    return false
  }
}
