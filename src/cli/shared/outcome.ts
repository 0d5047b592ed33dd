// Remembers that a command may have changed something. From then on, none of its errors says `not-applied`, because a
// script would retry the command and apply the change twice.
import type { DataIo } from './data-io.ts'

/** Each run of a command has its own `io`. */
const changed = new WeakSet<DataIo>()

export const recordChange = (io: DataIo): void => void changed.add(io)

export const mayHaveChanged = (io: DataIo): boolean => changed.has(io)

/** Awaits a write, and records it unless it was rejected. */
export async function recorded<T>(io: DataIo, write: Promise<T>): Promise<T> {
  try {
    const result = await write
    recordChange(io)
    return result
  } catch (error) {
    if (error instanceof Error && 'outcome' in error && error.outcome === 'unknown') recordChange(io)
    throw error
  }
}
