// A rewrite keeps two states on disk until it has finished, so purges and repairs first check the free space.
import type { DiskSpace, StateStorage } from './ports.ts'

const MiB = 1_048_576

export interface RewriteParts {
  readonly states: StateStorage
  readonly diskSpace: DiskSpace
  /** The free space that must remain during a rewrite of the state. */
  readonly reserveBytes: number
}

export async function checkRoomForRewrite({ states, diskSpace, reserveBytes }: RewriteParts): Promise<void> {
  const needed = states.current.stats().dbBytes + reserveBytes
  const free = await diskSpace.freeBytes()
  if (free >= needed) return
  const [neededMiB, freeMiB] = [Math.ceil(needed / MiB), Math.floor(free / MiB)]
  throw new Error(`rewriting the state needs ${neededMiB} MiB of free disk space, but there are ${freeMiB} MiB`)
}
