// The context that service handlers receive, and helpers for calling the node.
import { callNode } from '../../api/call-node.ts'
import { checkClientCommand } from '../../api/command-validation.ts'
import type { ClientCommand } from '../../api/commands.ts'
import type { CommandResult, KeyEntry } from '../../api/command-results.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { Reservation } from '../budget/memory-budget.ts'
import type { ValueAccess } from '../budget/values.ts'
import type { RequestMeasurement } from '../http/protocol-handler.ts'
import { EMPTY_BYTES, keyFromBytes, keyToBytes } from '../../lib/bytes.ts'
import type { NodeFacade, NodeReadOptions } from '../../node/facade.ts'
import type { KeyValue } from './messages.ts'
import { ZERO_ID, type Encodable } from './schema.ts'
import { rejectionError } from './status.ts'
import type { WatchQuota, EtcdServer } from './server.ts'

export interface RpcContext {
  /** The node, restricted to the permissions of the caller. */
  readonly node: NodeFacade
  readonly values: ValueAccess
  readonly hasToken: boolean
  readonly store: EtcdServer
  /** The memory reservation of the call, held until its response is sent. */
  readonly memory: Reservation
  /** Limits the number of watches on the call's connection. */
  readonly watches: WatchQuota
  /** The deadline of the call, on the server's clock. */
  readonly deadlineMs: number
  /** The URL (scheme, address and port) at which the caller reached this node. */
  readonly localUrl: string
  /** The host and port that the caller named in its request. */
  readonly authority: string | undefined
  /** Receives the timing of a write, for metrics and logs. */
  readonly measured: RequestMeasurement
  /** True if the response combines several ranges. They are not kept encoded, because one could starve the rest. */
  readonly hasSeveralRanges?: boolean
  /** True if a range's revision was chosen by the node, not the caller, so that the range omits expired keys. */
  readonly isCurrent?: boolean | undefined
}

/** Milliseconds until the deadline, at least 1. */
export const timeLeft = ({ deadlineMs, store }: RpcContext): number =>
  Math.max(1, Math.ceil(deadlineMs - store.clock.now()))

export const readOptions = (context: RpcContext, consistency: NodeReadOptions['consistency']): NodeReadOptions => ({
  consistency,
  maxStaleMs: undefined,
  minRevision: undefined,
  honorsFloor: true,
  isCurrent: context.isCurrent,
  timeoutMs: timeLeft(context),
})

export const linearizable = (context: RpcContext): NodeReadOptions => readOptions(context, 'linearizable')

/**
 * Maximum time to wait for the memory budget. A client with a shorter deadline cancels its call, which ends the wait.
 */
export const MEMORY_WAIT_MS = WIRE_LIMITS.timeoutMsMax

/**
 * Maximum number of native operations in a transaction. etcd allows 128 operations in each of the two branches, and
 * some of them translate to two native operations.
 */
const OPERATIONS_MAX = 512

type Result<K> = Extract<CommandResult, { readonly kind: K }>

/** Executes a write and returns its result, which must be of one of these kinds. Throws otherwise. */
export async function write<K extends CommandResult['kind']>(
  context: RpcContext,
  command: ClientCommand,
  ...kinds: readonly K[]
): Promise<Result<K>> {
  checkClientCommand(command, OPERATIONS_MAX)
  // Time spent waiting for memory does not count against the write, because a timeout would leave its outcome unknown.
  const timeoutMs = timeLeft(context)
  const result = await callNode<CommandResult>((done) =>
    context.values.write(command, timeoutMs, (outcome, timing) => {
      context.measured.timing = timing
      done(outcome)
    }),
  )
  if (result.kind === 'refused') throw rejectionError(result.reason)
  if ((kinds as readonly string[]).includes(result.kind)) return result as Result<K>
  throw new Error(`unexpected result of kind ${result.kind} for the command ${command.op}`)
}

export const keyValue = (entry: KeyEntry, isKeyOnly = false): Encodable<KeyValue> => ({
  key: keyToBytes(entry.key),
  value: isKeyOnly ? EMPTY_BYTES : entry.value,
  create_revision: entry.createRevision,
  mod_revision: entry.modRevision,
  version: entry.version,
  lease: entry.lease === '' ? ZERO_ID : entry.lease,
})

/** Converts etcd's key and range end. An empty end selects one key, and a single zero byte means no upper bound. */
export function rangeOf(key: Uint8Array, rangeEnd: Uint8Array): { from: string; to: string | undefined } {
  const from = keyFromBytes(key)
  if (rangeEnd.length === 0) return { from, to: `${from}\0` }
  return { from, to: rangeEnd.length === 1 && rangeEnd[0] === 0 ? undefined : keyFromBytes(rangeEnd) }
}

/** The sending side of a streaming call. */
export interface StreamWriter<T> {
  /** Creates a context for one operation. The stream itself has no deadline. */
  context(): RpcContext
  /** Returns false if the client is reading too slowly. `StreamHandler.drained` is called when it has caught up. */
  send(message: Encodable<T>): boolean
  /** Ends the stream, with status OK if there is no error. */
  end(error?: unknown): void
  /**
   * Resumes reading requests once the handler is no longer full. Absent in the gateway, where all requests arrive
   * together.
   */
  resume?(): void
}

/** Handles the requests and lifecycle events of a streaming call. */
export interface StreamHandler<T> {
  /** No requests are read while this is true. The handler calls `StreamWriter.resume` when it has capacity again. */
  readonly isFull?: boolean
  /** Handles one request. An exception ends the stream. */
  take(message: T): void
  /** The client has half-closed the stream. */
  ended(): void
  drained(): void
  /** The stream is closed, and no more responses can be sent. */
  closed(): void
}
