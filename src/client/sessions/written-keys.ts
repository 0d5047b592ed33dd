// Tells which keys a write changes.
import type { CommandResult, TxnOperationResult } from '../../api/command-results.ts'
import type { ClientCommand, KeyRange, LeaseId, TxnOperation } from '../../api/commands.ts'
import { visitKeys } from '../../api/operations/table.ts'
import { rangeOfKey, rangeWithin } from '../../api/ranges.ts'
import { isObject, type JsonObject } from '../../lib/objects.ts'

interface WrittenRange extends KeyRange {
  /** Only the TTL has changed, so an earlier read of the value still matters. */
  readonly keepsValues?: true
}

/** Only the store knows the keys of a lease. */
export type WrittenKeys = readonly WrittenRange[] | { readonly lease: LeaseId }

/** Without a result, both branches of a transaction count. */
export const keysWrittenBy = (command: ClientCommand, result?: CommandResult): WrittenKeys =>
  command.op === 'lease-revoke' ? { lease: command.lease } : rangesOf(command, result)

function rangesOf(command: ClientCommand | TxnOperation, result?: CommandResult | TxnOperationResult): WrittenRange[] {
  if (command.op === 'txn' && result?.kind === 'txn')
    return (result.succeeded ? command.success : command.failure).flatMap((one, at) =>
      rangesOf(one, result.results[at]),
    )
  if (command.op === 'txn') return [...command.success, ...command.failure].flatMap((one) => rangesOf(one))
  if (result?.kind === 'deleted' ? result.count === 0 : result?.kind === 'touched' && !result.isFound) return []
  const ranges: KeyRange[] = []
  visitKeys(command, {
    key: (key, { writes }) => void (writes !== 'nothing' && ranges.push(rangeOfKey(key))),
    range: (range, { writes }) => void (writes !== 'nothing' && ranges.push(range)),
  })
  return command.op === 'touch' ? ranges.map(withValuesKept) : ranges
}

const withValuesKept = (range: KeyRange): WrittenRange => ({ ...range, keepsValues: true })

/** The same for a transaction in JSON form. It skips invalid parts, because the node rejects such a document. */
export function keysWrittenByDocument(document: unknown, result?: unknown): WrittenRange[] {
  if (!isObject(document)) return []
  const { succeeded, results } = isObject(result) ? result : ({} as JsonObject)
  const branches = succeeded === undefined ? ['then', 'else'] : [succeeded === true ? 'then' : 'else']
  return branches
    .flatMap((name) => document[name])
    .flatMap((step, at) => {
      if (!isObject(step)) return []
      const { touch } = step
      if (isObject(touch)) return 'ttl' in touch ? [withValuesKept(rangeOfTarget(touch))] : []
      const target = step['put'] ?? step['delete'] ?? step['add'] ?? step['append']
      if (isObject(target)) return [rangeOfTarget(target)]
      const inner: unknown = Array.isArray(results) ? results[at] : undefined
      return keysWrittenByDocument(step['txn'], isObject(inner) ? inner['txn'] : undefined)
    })
}

function rangeOfTarget(target: JsonObject): KeyRange {
  const [key, prefix, from, to] = ['key', 'prefix', 'from', 'to'].map((name) => {
    const [text, encoded] = [target[name], target[`${name}64`]]
    if (typeof text === 'string') return Buffer.from(text).toString('latin1')
    return typeof encoded === 'string' ? Buffer.from(encoded, 'base64url').toString('latin1') : undefined
  })
  return key === undefined ? rangeWithin(prefix ?? '', from, to || undefined) : rangeOfKey(key)
}
