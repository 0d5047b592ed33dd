// Writes to keys, ranges and leases. Client returns these promises directly, because an extra promise would slow small
// writes.
import type { DeleteResult, PutResult } from '../network/responses.ts'
import type { ClientCore } from '../core.ts'
import { deleteRequest, putRequest } from '../network/requests.ts'
import { addCommand, appendCommand, deleteCommand, deleteRangeCommand, putCommand } from '../values/commands.ts'
import type { Key } from '../values/keys.ts'
import type {
  AddOptions,
  CallOptions,
  DeleteOptions,
  DeleteRangeOptions,
  NotedOptions,
  PutOptions,
} from '../values/options.ts'
import { ALLOWED, checkOptions } from '../values/option-checks.ts'
import { unexpectedResultError } from '../values/result-errors.ts'
import { checkIssuers } from './issuing-store.ts'
import { addResult, deleteRangeResult, deleteResult, putResult } from './results.ts'
import type { ClientRequest } from '../network/requests.ts'
import type { AddResult, DeleteRangeResult } from './results.ts'

export async function put(
  core: ClientCore,
  key: Key,
  value: string | Uint8Array,
  options: PutOptions,
): Promise<PutResult> {
  checkOptions(options, ALLOWED.put)
  if (core.sessions === undefined) return runAlone(core, putRequest(key, value, options), options)
  const { timeoutMs, signal, prev, note } = options
  const command = putCommand(key, value, options)
  const request = { name: 'put', timeoutMs, signal, note }
  const checking = checkIssuers(core, options)
  // Only `prev` can make the result too large for a session. Plain puts skip that check, which saves a promise.
  const isPlain = prev !== true && core.metadata.isEmpty(note) && checking === undefined && !core.order.mustWait
  if (!isPlain) return putResult(await core.write(command, request, checking), key)
  return putResult(core.answer('put', await core.writeInSession(command, request)), key)
}

export async function remove(core: ClientCore, key: Key, options: DeleteOptions): Promise<DeleteResult> {
  checkOptions(options, ALLOWED.delete)
  if (core.sessions === undefined) return runAlone(core, deleteRequest(key, options), options)
  const { timeoutMs, signal, note } = options
  return deleteResult(
    await core.write(
      deleteCommand(key, options),
      { name: 'delete', timeoutMs, signal, note },
      checkIssuers(core, options),
    ),
    key,
  )
}

/** Sends the write of a client without sessions. */
async function runAlone<T>(
  core: ClientCore,
  request: ClientRequest<T>,
  options: PutOptions | DeleteOptions,
): Promise<T> {
  const checking = checkIssuers(core, options)
  if (checking !== undefined) await checking
  return core.runWrite(request, options)
}

export async function add(core: ClientCore, key: Key, by: bigint | number, options: AddOptions): Promise<AddResult> {
  checkOptions(options, ALLOWED.add)
  const { timeoutMs, signal, note } = options
  return addResult(
    await core.write(
      addCommand(key, by, options),
      { name: 'add', timeoutMs, signal, note },
      checkIssuers(core, options),
    ),
  )
}

export async function append(
  core: ClientCore,
  key: Key,
  value: string | Uint8Array,
  options: AddOptions,
): Promise<PutResult> {
  checkOptions(options, ALLOWED.add)
  const { timeoutMs, signal, note } = options
  const command = appendCommand(key, value, options)
  return putResult(
    await core.write(command, { name: 'append', timeoutMs, signal, note }, checkIssuers(core, options)),
    key,
  )
}

export async function deleteRange(core: ClientCore, options: DeleteRangeOptions): Promise<DeleteRangeResult> {
  checkOptions(options, ALLOWED.deleteRange)
  const { timeoutMs, signal, note } = options
  const command = deleteRangeCommand(options)
  return deleteRangeResult(
    await core.write(command, { name: 'deleteRange', timeoutMs, signal, note }, checkIssuers(core, options)),
  )
}

/** Resolves with the number of deleted keys. */
export async function revokeLease(core: ClientCore, lease: string, options: NotedOptions): Promise<number> {
  const result = await core.write({ op: 'lease-revoke', lease }, { ...options, name: 'revoke' })
  if (result.kind !== 'lease-revoked') throw unexpectedResultError('revoke', result)
  return result.count
}

/** Resolves with the lowest readable revision. */
export async function compact(core: ClientCore, revision: number, options: CallOptions): Promise<number> {
  const result = await core.write({ op: 'compact', revision }, { ...options, name: 'compact' })
  if (result.kind !== 'compacted') throw unexpectedResultError('compact', result)
  return result.revision
}

/** Resolves with the store revision. */
export async function advanceRevision(core: ClientCore, revision: number, options: CallOptions): Promise<number> {
  const result = await core.write({ op: 'advance-revision', revision }, { ...options, name: 'advanceRevision' })
  if (result.kind !== 'advanced') throw unexpectedResultError('advanceRevision', result)
  return result.revision
}
