// Handles writes whose result exceeds 16 KiB, the most that a session can store. The store rejects such a write without
// applying it, because it could not replay the result for a retry.
//
// The client splits the write in two (see guarded-txn.ts). It first reads the values that the result needs, then writes
// on the condition that they are unchanged. The second request has a small result and is applied exactly once. If a
// value has changed, the client starts over.
import type { ClientCommand, TxnCommand } from '../../api/commands.ts'
import type { CommandResult, TxnResult } from '../../api/command-results.ts'
import { checkCommand } from './batch-request.ts'
import { ClientError } from '../values/client-error.ts'
import type { CallHost, WriteOptions } from '../network/call-host.ts'
import { isWholeAnswer, readingHalf, readOfKey, writingHalf } from './guarded-txn.ts'
import { pause } from '../network/pause.ts'
import type { Written } from './pending-write.ts'
import { pauseMs } from '../network/retry-policy.ts'
import type { RequestKind } from '../network/retry-policy.ts'

/** The part of ClientCore that executes commands. */
interface Writer extends CallHost {
  /** Executes a command in the client's session. */
  writeNumbered(command: ClientCommand, options: WriteOptions): Promise<Written>
  /** Executes a command in a separate request, without a session. */
  writeAlone(command: ClientCommand, options: WriteOptions & { readonly kind: RequestKind }): Promise<Written>
}

export const isTooLarge = ({ result }: Written): boolean => {
  const first = firstOf(result)
  return first.kind === 'refused' && first.reason === 'result-too-large'
}

/** Executes a command that was rejected because its result is too large. The timeout counts from `calledAtMs`. */
export async function writeInHalves(
  writer: Writer,
  command: ClientCommand,
  options: WriteOptions,
  madeAtMs: number,
): Promise<Written> {
  const halves = new Halves(writer, options, madeAtMs)
  for (let attempt = 0; ; attempt++) {
    const written = command.op === 'txn' ? await halves.txn(command) : await halves.oneKey(command)
    if (written !== undefined) return written
    await pause(writer.context, pauseMs(attempt, 0, writer.context.prng), options.signal)
    // Retry the original command. After the concurrent change, its result may fit, or its own condition may fail.
    const again = await writer.writeNumbered(command, halves.options())
    if (!isTooLarge(again)) return again
  }
}

class Halves {
  readonly #writer: Writer
  readonly #options: WriteOptions
  readonly #untilMs: number

  constructor(writer: Writer, options: WriteOptions, madeAtMs: number) {
    this.#writer = writer
    this.#options = options
    this.#untilMs = madeAtMs + (options.timeoutMs ?? writer.timeoutMs)
  }

  /** Returns the options for the next request, with the remaining time. Throws TIMEOUT if none remains. */
  options(): WriteOptions {
    const { name } = this.#options
    const leftMs = Math.floor(this.#untilMs - this.#writer.context.clock.now())
    if (leftMs > 0) return { ...this.#options, timeoutMs: leftMs }
    const message = `${name} failed: other clients kept changing the values that it returns until its time was over`
    throw new ClientError('TIMEOUT', message, { outcome: 'not-applied', retryable: true })
  }

  /** Executes a put or delete with `wantsPrevious`. Returns undefined if the key changed and nothing was written. */
  async oneKey(command: ClientCommand): Promise<Written | undefined> {
    if (command.op !== 'put' && command.op !== 'delete') return this.#alone(command, 'write')
    const read: TxnCommand = { op: 'txn', compares: [], success: [readOfKey(command.key)], failure: [] }
    const seen = await this.#alone(read, 'read')
    const [found] = seen.result.kind === 'txn' ? seen.result.results : []
    if (found?.kind !== 'range') return seen
    const [previous] = found.entries
    const { condition } = command
    if (previous === undefined) return undefined
    if (condition.kind === 'revision' && condition.revision !== previous.modRevision) return undefined
    const asItWas = { kind: 'revision', revision: previous.modRevision } as const
    const guarded = { ...command, condition: asItWas, wantsPrevious: false }
    const { result, attempts } = await this.#writer.writeNumbered(guarded, this.options())
    const first = firstOf(result)
    if (first.kind === 'precondition-failed') return undefined
    const whole = first.kind === 'put' || first.kind === 'deleted' ? { ...first, previous } : first
    return { result: whole, attempts }
  }

  /** Executes a transaction. Returns undefined if a key changed and nothing was written. */
  async txn(command: TxnCommand): Promise<Written | undefined> {
    const seen = await this.#alone(readingHalf(command), 'read')
    if (seen.result.kind !== 'txn' || isWholeAnswer(command, seen.result)) return seen
    const half = writingHalf(command, seen.result)
    // Comparisons cannot guard this transaction, so send it once without a session. If the response is lost, the
    // outcome is `unknown`.
    if (half === undefined || !isAllowed(half.command)) return this.#alone(command, 'write')
    const written = await this.#writer.writeNumbered(half.command, this.options())
    const first = firstOf(written.result)
    if (first.kind === 'refused' && OF_HALVES.has(first.reason)) return this.#alone(command, 'write')
    if (first.kind !== 'txn') return written
    const result: TxnResult | undefined = half.merge(first)
    return result && { result, attempts: written.attempts }
  }

  /** Results are not subject to the session's size limit here. */
  #alone(command: ClientCommand, kind: 'read' | 'write'): Promise<Written> {
    return this.#writer.writeAlone(command, { ...this.options(), kind })
  }
}

/**
 * Rejections that can apply to the write phase but not to the original transaction, for example because the added
 * comparisons read too many keys.
 */
const OF_HALVES: ReadonlySet<string> = new Set(['range-too-large', 'result-too-large'])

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
