// Remembers that a command may have changed something. From then on, none of its errors says `not-applied`, because a
// script would retry the command and apply the change twice.
import type { DataIo } from './data-io.ts'

/** Each run of a command has its own `io`. */
const changed = new WeakSet<DataIo>()

export const recordChange = (io: DataIo): void => void changed.add(io)

export const mayHaveChanged = (io: DataIo): boolean => changed.has(io)

/** Awaits a write, and records it unless it was rejected or its result shows that it had no effect. */
export async function recorded<T>(
  io: DataIo,
  write: Promise<T>,
  hasChanged = (_result: T): boolean => true,
): Promise<T> {
  try {
    const result = await write
    if (hasChanged(result)) recordChange(io)
    return result
  } catch (error) {
    if (error instanceof Error && 'outcome' in error && error.outcome === 'unknown') recordChange(io)
    throw error
  }
}
