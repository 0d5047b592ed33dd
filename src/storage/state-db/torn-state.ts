// Repairs a state whose manifest has a torn end. Opening a database deletes files, so the repair is made in a copy,
// which replaces the state only after it has passed verification.
import type { EntryId } from '../../raft/types.ts'
import type { EngineStore } from './disk/engine.ts'
import type { StatePointer } from './disk/pointer-file.ts'
import { StateCorruptionError } from './format/errors.ts'
import type { DigestShares } from './snapshots/state-check.ts'
import { verifyStored } from './verify.ts'

export interface TornStateOptions extends DigestShares {
  readonly store: EngineStore
  /** Whether the Raft log continues from this entry. Omitted by callers that compare the log themselves. */
  readonly isInLog?: ((applied: EntryId) => Promise<boolean>) | undefined
}

/** Returns the number of the durable, verified copy. If it fails, it leaves no copy and has changed nothing. */
export async function repairedCopy(options: TornStateOptions, { state, pendingMarker }: StatePointer): Promise<number> {
  const { store, isInLog } = options
  const [copy, where] = [state + 1, store.describe(state)]
  try {
    await store.copy(state, copy, 'repairing')
    const applied = await verifyStored(store, copy, where, options)
    // The log does not yet know a snapshot that was just installed.
    if (applied.index !== pendingMarker?.index && (await isInLog?.(applied)) === false)
      throw new StateCorruptionError(where, `a manifest is torn, and the log does not continue entry ${applied.index}`)
    await store.sync(copy)
    return copy
  } catch (error) {
    await store.remove(copy)
    throw error
  }
}
