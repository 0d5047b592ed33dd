// Splits the planned writes of a revert into transactions and commits them. Each transaction is conditional only on the
// keys that it writes.
import { NO_CONDITION, type TxnCommand, type TxnOperation } from '../api/commands.ts'
import { QuorateError } from '../api/errors.ts'
import { WIRE_LIMITS } from '../api/limits.ts'
import type { ChangeAnnotation } from '../api/change-metadata.ts'
import { rangeOfKey } from '../api/ranges.ts'
import { errorOfRejection } from '../api/rejections.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { HistoryAccess } from './history-access.ts'
import type { PlannedWrite } from './revert-plan.ts'

/** The margin leaves room for the note and the framing. */
const BATCH_BYTES = WIRE_LIMITS.txnBytesMax - 4_096
/** Encoding overhead of one write and its comparison. */
const WRITE_BYTES = 48

type Batch = readonly PlannedWrite[]

/** Returns the transactions of each pass. The first pass restores all values; later passes only restore precedence. */
export function batchesOf(writes: readonly PlannedWrite[]): Batch[][] {
  const passes = [split(writes.filter(({ pass, isPrecedenceOnly }) => pass === 1 || !isPrecedenceOnly))]
  const last = writes.reduce((max, { pass }) => Math.max(max, pass), 0)
  for (let pass = 2; pass <= last; pass++) passes.push(split(writes.filter((write) => write.pass === pass)))
  return passes
}

function split(writes: readonly PlannedWrite[]): Batch[] {
  const batches: PlannedWrite[][] = []
  let bytes = Infinity
  for (const write of writes) {
    const size = write.bytes + 3 * write.key.length + WRITE_BYTES
    if (bytes + size > BATCH_BYTES || batches.at(-1)!.length === WIRE_LIMITS.txnOperationsMax) {
      batches.push([])
      bytes = 0
    }
    batches.at(-1)!.push(write)
    bytes += size
  }
  return batches
}

/** Commits the batches and returns the revision of the last one, if any. `target` is the revision to restore. */
export async function writeBatches(
  node: HistoryAccess,
  batches: readonly Batch[],
  target: number,
  annotation: ChangeAnnotation | undefined,
): Promise<number | undefined> {
  const written = new Map<KeyString, number>()
  let revision: number | undefined
  try {
    for (const batch of batches) {
      const compares = batch.map(({ key, expected }) => ({
        range: rangeOfKey(key),
        operator: '=' as const,
        target: 'modRevision' as const,
        operand: written.get(key) ?? expected,
      }))
      revision = await node.briefly(async (reader) => {
        const success: TxnOperation[] = []
        for (const write of batch) success.push(await operationOf(reader, write, target))
        return commit(node, { op: 'txn', compares, success, failure: [], ...(annotation && { annotation }) })
      })
      for (const { key } of batch) written.set(key, revision)
    }
    return revision
  } catch (error) {
    if (written.size === 0 || !(error instanceof QuorateError)) throw error
    throw new QuorateError(
      error.code,
      `${error.message} The revert is incomplete: to resume it, revert to r${target} again.`,
      { outcome: 'unknown', details: { ...error.details, keysWritten: written.size }, cause: error },
    )
  }
}

async function operationOf(node: HistoryAccess, write: PlannedWrite, target: number): Promise<TxnOperation> {
  const { key } = write
  const entry = write.type === 'delete' ? undefined : (write.entry ?? (await node.entryAt(key, target)))
  if (entry === undefined) return { op: 'delete', key, condition: NO_CONDITION, wantsPrevious: false }
  const { value, contentType } = entry
  return { op: 'put', key, value, contentType, condition: NO_CONDITION, wantsPrevious: false }
}

async function commit(node: HistoryAccess, command: TxnCommand): Promise<number> {
  const result = await node.write(command)
  if (result.kind === 'refused') throw errorOfRejection(result.reason)
  if (result.kind !== 'txn') throw new Error(`unexpected result of kind ${result.kind} for a revert`)
  if (result.succeeded) return result.revision
  throw new QuorateError('PRECONDITION_FAILED', 'A key was changed during the revert. Review the diff and try again.')
}
