// Buffers the writes of an optimistic transaction. A command may write each key only once, so several calls for one key
// are merged into the operation that has the same effect. For example, `put(k, a, { ttlMs })` followed by
// `put(k, b, { keepTtl: true })` becomes `put(k, b, { ttlMs })`.
import type { AddCommand, DeleteCommand, PutCommand, TouchCommand, TxnOperation } from '../../api/commands.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import { REJECTIONS } from '../../api/rejections.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { withoutUndefined } from '../../lib/objects.ts'
import { keyOfString, keyText } from '../entries/keys.ts'
import { argumentError, type ClientError } from '../errors/client-error.ts'
import { addCommand, touchCommand } from '../options/commands.ts'

export type BufferedWrite = AddCommand | DeleteCommand | PutCommand | TouchCommand

export class WriteBuffer {
  readonly writes = new Map<KeyString, BufferedWrite>()
  /** The keys whose TTL restarts. That is not a write, so it can follow one. */
  readonly #restarts = new Set<KeyString>()
  /** The keys that must exist, because their put kept the TTL before it was merged with a new one. */
  readonly #required = new Set<KeyString>()

  push(later: BufferedWrite): void {
    const { key } = later
    if (later.op === 'touch' && later.newTtlMs === undefined) return void this.#restarts.add(key)
    const earlier = this.writes.get(key)
    this.writes.set(key, earlier === undefined ? later : merged(earlier, later))
    if (earlier?.op === 'touch' ? keepsTtl(later) : later.op === 'touch' && keepsTtl(earlier)) this.#required.add(key)
    if (later.op !== 'add' && !keepsTtl(later)) this.#restarts.delete(key)
  }

  removesTtl(key: KeyString): boolean {
    const write = this.writes.get(key)
    if (write?.op === 'put') return (write.lease ?? write.ttlMs ?? write.keepsTtl) === undefined
    return write?.op === 'delete' || (write?.op === 'touch' && write.newTtlMs === Infinity)
  }

  operations(): TxnOperation[] {
    const writes = this.writes.values().map((write) => (this.#required.has(write.key) ? ifExists(write) : write))
    return [...writes, ...this.#restarts.values().map((key) => touchCommand(keyOfString(key), {}))]
  }
}

const keepsTtl = (write: BufferedWrite | undefined): write is PutCommand & { readonly keepsTtl: true } =>
  write?.op === 'put' && write.keepsTtl === true

function merged(earlier: BufferedWrite, later: BufferedWrite): BufferedWrite {
  const key = JSON.stringify(keyText(keyOfString(later.key)))
  if (earlier.op === 'add' && later.op === 'add') return sumOf(earlier, later)
  if ((earlier.op === 'add' && later.op === 'touch') || (earlier.op === 'touch' && later.op === 'add'))
    throw unmergeable(
      `tx.add and tx.touch with ttlMs cannot both write ${key}; pass ttlMs to tx.add, and restart that TTL with a plain tx.touch, or read the key and put the sum`,
    )
  if (later.op === 'add')
    throw unmergeable(`tx.add cannot add to ${key} after tx.put or tx.delete of that key; put the sum instead`)
  if (later.op === 'touch' && earlier.op === 'put') return withLifetimeOf(later, earlier)
  if (later.op === 'touch') return earlier.op === 'delete' ? earlier : later
  if (!keepsTtl(later)) return later
  if (earlier.op === 'delete')
    throw argumentError(REJECTIONS['key-missing'].code, `tx.put cannot keep the TTL of ${key} after tx.delete`)
  if (earlier.op === 'add') throw unmergeable(`tx.put cannot keep the TTL of ${key} after tx.add; omit the addition`)
  return withLifetimeOf(earlier, later)
}

const unmergeable = (message: string): ClientError => argumentError('BAD_REQUEST', message)

function withLifetimeOf(source: PutCommand | TouchCommand, put: PutCommand): PutCommand {
  if (source.op === 'put') return { ...source, value: put.value, contentType: put.contentType }
  const { ttlMs: _ttlMs, lease: _lease, keepsTtl: _keepsTtl, ...plain } = put
  return source.newTtlMs === Infinity ? plain : { ...plain, ttlMs: source.newTtlMs! }
}

const INT64 = { min: -(2n ** 63n), max: 2n ** 63n - 1n }

/** A bound on the earlier sum is a bound on the final one, shifted by the later amount. */
function sumOf(earlier: AddCommand, later: AddCommand): AddCommand {
  const bound = (name: 'min' | 'max'): bigint | undefined => {
    const [first, second] = [earlier[name], later[name]]
    if (first === undefined) return second
    const shifted = clamp(first + later.by, INT64.min, INT64.max)
    return name === 'min' ? clamp(shifted, second, undefined) : clamp(shifted, undefined, second)
  }
  const sum = addCommand(keyOfString(later.key), earlier.by + later.by, { ttlMs: earlier.ttlMs })
  return { ...sum, ...withoutUndefined({ min: bound('min'), max: bound('max') }) }
}

const clamp = (value: bigint, min = value, max = value): bigint => (value < min ? min : value > max ? max : value)

/**
 * If the key is missing, the other branch makes the store reject the transaction. A later write may have replaced the
 * put.
 */
function ifExists(write: BufferedWrite): TxnOperation {
  if (write.op !== 'put') return write
  const { ttlMs: _ttlMs, lease: _lease, ...plain } = write
  const exists = { range: rangeOfKey(write.key), operator: '>', target: 'version', operand: 0 } as const
  return {
    op: 'txn',
    compares: [exists],
    success: [write],
    failure: [{ ...plain, value: new Uint8Array(), keepsTtl: true }],
  }
}
