// What the services get to answer a call, and the ways to ask the node.
import { checkClientCommand } from '../api/client-command.ts'
import type { ClientCommand } from '../api/commands.ts'
import type { CommandResult, KeyEntry } from '../api/command-results.ts'
import { QuorateError } from '../api/errors.ts'
import { WIRE_LIMITS } from '../api/limits.ts'
import { answersWithEntries } from '../api/operations.ts'
import type { Reservation } from '../budget/memory-budget.ts'
import { reserveResults, settleResult } from '../budget/writes.ts'
import type { Measured } from '../http/guest.ts'
import { EMPTY_BYTES, keyFromBytes, keyToBytes } from '../lib/bytes.ts'
import type { NodeFacade, ReadOptions } from '../node/facade.ts'
import type { KeyValue } from './messages.ts'
import type { Given } from './schema.ts'
import { ZERO_ID } from './schema.ts'
import { refusal } from './status.ts'
import type { Allowance, Store } from './store.ts'

export interface Context {
  /** The node as this caller may use it. */
  readonly node: NodeFacade
  readonly hasToken: boolean
  readonly store: Store
  /** The share of the memory budget that the call holds until its response is sent. */
  readonly memory: Reservation
  /** The watches of its connection. */
  readonly watches: Allowance
  /** When the caller gives up, on the clock of the store. */
  readonly deadlineMs: number
  /** The address and port by which the caller has reached this node, with its scheme. */
  readonly localUrl: string
  /** Gets where the time of a write went. */
  readonly measured: Measured
}

/** Time that is left for this call. At least 1. */
export const timeLeft = ({ deadlineMs, store }: Context): number =>
  Math.max(1, Math.ceil(deadlineMs - store.clock.now()))

export const recent = (context: Context): ReadOptions => ({
  consistency: 'linearizable',
  maxStaleMs: undefined,
  minRevision: undefined,
  honorsFloor: true,
  timeoutMs: timeLeft(context),
})

/** Turns a method of the node that calls back into a promise. */
export const ask = <T extends object>(start: (done: (outcome: T | QuorateError) => void) => void): Promise<T> =>
  new Promise((resolve, reject) => {
    start((outcome) => (outcome instanceof QuorateError ? reject(outcome) : resolve(outcome)))
  })

/** The longest wait for the memory budget. A client that gives up sooner cancels its call, which ends the wait. */
export const MEMORY_WAIT_MS = WIRE_LIMITS.timeoutMsMax

/** Reserves memory for the entries that the result of a command may contain. */
const reserveFor = ({ memory, store }: Context, command: ClientCommand): Promise<number> =>
  new Promise((resolve, reject) => {
    reserveResults(memory, { node: store.node, commands: [command], timeoutMs: MEMORY_WAIT_MS }, (outcome) =>
      typeof outcome === 'number' ? resolve(outcome) : reject(outcome),
    )
  })

/** etcd allows 128 in each branch, and some of them become two here. */
const OPERATIONS_MAX = 512

type Result<K> = Extract<CommandResult, { readonly kind: K }>

/** Writes, and returns a result of one of these kinds. Anything else is thrown. */
export async function write<K extends CommandResult['kind']>(
  context: Context,
  command: ClientCommand,
  ...kinds: readonly K[]
): Promise<Result<K>> {
  checkClientCommand(command, OPERATIONS_MAX)
  // Waiting for memory must not shorten the time of the write: after a timeout its outcome would be unknown.
  const timeoutMs = timeLeft(context)
  const reserved = answersWithEntries(command) ? await reserveFor(context, command) : undefined
  const result = await ask<CommandResult>((done) =>
    context.node.write(command, timeoutMs, (outcome, course) => {
      if (reserved !== undefined) settleResult(context.memory, reserved, outcome)
      context.measured.course = course
      done(outcome)
    }),
  )
  if (result.kind === 'refused') throw refusal(result.reason)
  if ((kinds as readonly string[]).includes(result.kind)) return result as Result<K>
  throw new Error(`unexpected result of kind ${result.kind} for the command ${command.op}`)
}

export const keyValue = (entry: KeyEntry, isKeyOnly = false): Given<KeyValue> => ({
  key: keyToBytes(entry.key),
  value: isKeyOnly ? EMPTY_BYTES : entry.value,
  create_revision: entry.createRevision,
  mod_revision: entry.modRevision,
  version: entry.version,
  lease: entry.lease === '' ? ZERO_ID : entry.lease,
})

/** One key, or the keys up to `rangeEnd`. A single zero byte as the end stands for no end. */
export function rangeOf(key: Uint8Array, rangeEnd: Uint8Array): { from: string; to: string | undefined } {
  const from = keyFromBytes(key)
  if (rangeEnd.length === 0) return { from, to: `${from}\0` }
  return { from, to: rangeEnd.length === 1 && rangeEnd[0] === 0 ? undefined : keyFromBytes(rangeEnd) }
}

/** The answers of a stream. */
export interface Outlet<T> {
  /** For one piece of work. The stream itself has no deadline. */
  context(): Context
  /** Returns false when the client reads too slowly: `drained` tells when there is room again. */
  send(message: Given<T>): boolean
  /** Without an error the stream ends well. */
  end(error?: unknown): void
  /** The inlet is no longer full. Absent where all requests arrive at once. */
  resume?(): void
}

/** Gets what happens to a stream. */
export interface Inlet<T> {
  /** While this is true, no more requests are read. The inlet calls `Outlet.resume` when it has room again. */
  readonly isFull?: boolean
  /** Errors that it throws end the stream. */
  take(message: T): void
  /** The client sends nothing more. */
  ended(): void
  drained(): void
  /** Nothing can be sent any more. */
  closed(): void
}
