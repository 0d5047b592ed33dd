// Converts a distrust to and from its stored form, in the pointer file and in the label of a state.
//
// The files have no field for the kind, so it is derived from the reason. The sentences below are therefore part of the
// format, and no other code may interpret a reason.
import type { Distrust } from '../../../node/ports.ts'
import type { FileSystem } from '../../file-system.ts'
import { readSmallFile, replaceSmallFile } from '../../small-file.ts'
import { SET_ASIDE, type DistrustRecord } from './distrust.ts'

const FILE_FAULT = /^the state in .* is damaged: |pointer is missing, but | failed with ENOENT$/

/** Changes the wording only if it would be read as the other kind. */
function encodeReason({ kind, reason }: Distrust): string {
  if (decodeReason(reason).kind === kind) return reason
  if (kind === 'file-fault') return `the state in this data directory is damaged: ${reason}`
  return `"${reason.replaceAll('missing, but ', 'missing but ')}"`
}

const decodeReason = (reason: string): Distrust => ({
  kind: FILE_FAULT.test(reason) ? 'file-fault' : 'verdict',
  reason,
})

export interface StoredDistrust {
  readonly state: number
  readonly reason: string
  readonly atMs: number
  /** Absent if no state was distrusted before, and 0 if that is unknown. */
  readonly earlierAtMs?: number | undefined
}

export function encodeDistrust(record: DistrustRecord): StoredDistrust {
  const { state, atMs, earlier } = record
  const earlierAtMs = earlier === 'none' ? undefined : earlier === 'unknown' ? 0 : earlier.atMs
  return { state, reason: encodeReason(record), atMs, earlierAtMs }
}

export function decodeDistrust({ state, reason, atMs, earlierAtMs }: StoredDistrust): DistrustRecord {
  const earlier = earlierAtMs === undefined ? 'none' : earlierAtMs === 0 ? 'unknown' : { atMs: earlierAtMs }
  return { ...decodeReason(reason), state, atMs, earlier }
}

/** Stores in the directory of a state why it is distrusted. A file fault never replaces an earlier label. */
export async function writeLabel(fileSystem: FileSystem, state: string, distrust: Distrust): Promise<void> {
  const path = `${state}/${SET_ASIDE.reasonFile}`
  if (distrust.kind === 'file-fault' && (await fileSystem.stat(path)) !== undefined) return
  await replaceSmallFile(fileSystem, path, { reason: encodeReason(distrust) })
}

export async function readLabel(fileSystem: FileSystem, state: string): Promise<Distrust | undefined> {
  const label = (await readSmallFile(fileSystem, `${state}/${SET_ASIDE.reasonFile}`)) as { reason: string } | undefined
  return label && decodeReason(label.reason)
}
