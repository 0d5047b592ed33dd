// Finds the state that a member has distrusted and not replaced, and verifies a copy of it. If all members distrusted
// their states together, these are the only data left.
import { promises as fs, statSync } from 'node:fs'
import type { Distrust, RaftStorage } from '../node/ports.ts'
import type { EntryId } from '../raft/index.ts'
import { DataDirectoryError } from '../storage/errors.ts'
import { nodeFileSystem } from '../storage/node-file-system.ts'
import { readLabel } from '../storage/state-db/disk/distrust-codec.ts'
import { SET_ASIDE } from '../storage/state-db/disk/distrust.ts'
import { classifyPointer, PointerFile, type StatePointer } from '../storage/state-db/disk/pointer-file.ts'
import { StateCorruptionError } from '../storage/state-db/format/errors.ts'
import type { VerifyProgress } from '../storage/state-db/snapshots/state-check.ts'
import { hasEntry } from '../storage/wal/open-raft-log.ts'
import { exists, provesDamage } from './damage.ts'
import { copyVerified, manifestsWithoutCurrent, type VerifiedCopy } from './verified-copy.ts'

interface DistrustedState {
  readonly path: string
  readonly distrust: Distrust
}

/** A corrupt pointer file says no more than a missing one. */
export const readIntactPointer = (group: string): Promise<StatePointer | undefined> =>
  new PointerFile(nodeFileSystem, group).read().catch((error: unknown) => {
    if (error instanceof StateCorruptionError) return undefined
    throw error
  })

const fileFault = (reason: string): Distrust => ({ kind: 'file-fault', reason })

/** Without a known reason, a verdict cannot be ruled out. */
const UNKNOWN: Distrust = { kind: 'verdict', reason: 'the reason is unknown' }

/** Includes states that the node could not open, and would distrust if it had a peer. */
export async function findDistrusted(group: string): Promise<DistrustedState[]> {
  const pointer = await readIntactPointer(group)
  const names = exists(`${group}/state`) ? await fs.readdir(`${group}/state`) : []
  const all = (distrust: Distrust): DistrustedState[] =>
    names.map((name) => ({ path: `${group}/state/${name}`, distrust }))
  if (pointer === undefined) return withLabels(all(fileFault(`${group}/pointer is missing, but a state exists`)))
  const status = classifyPointer(pointer)
  const path = `${group}/state/${pointer.state}`
  if (status.kind === 'trusted' || status.distrust === undefined) {
    const isDamaged = exists(path) && (await manifestsWithoutCurrent(path)).length > 0
    return isDamaged ? [{ path, distrust: fileFault(`the state in ${path} is damaged: CURRENT is missing`) }] : []
  }
  const { distrust } = status
  if (status.kind === 'distrusted' && !status.wasWaiting) return withLabels([{ path, distrust }])
  // Releases up to 0.7.0 store no reason in that directory, which may be left from an earlier occurrence.
  const aside = { path: `${group}/${SET_ASIDE.directory}`, distrust: distrust.earlier === 'none' ? distrust : UNKNOWN }
  return withLabels([aside, ...all(distrust)])
}

/** Prefers the label that a state stores. One without a label may be a copy of another, so it shares any verdict. */
async function withLabels(candidates: readonly DistrustedState[]): Promise<DistrustedState[]> {
  const states = candidates.filter(({ path }) => statSync(path, { throwIfNoEntry: false })?.isDirectory())
  const labels = await Promise.all(states.map(({ path }) => readLabel(nodeFileSystem, path)))
  const verdict = labels.find((label) => label?.kind === 'verdict')
  return states.map(({ path, distrust }, nth) => ({ path, distrust: labels[nth] ?? verdict ?? distrust }))
}

export interface DistrustedCopy extends VerifiedCopy {
  readonly distrust: Distrust
}

/**
 * Copies the latest distrusted state of the group `from` into the group `to`, as its current state. Returns undefined
 * if there is none, and rejects if none passes verification.
 */
export async function copyDistrusted(
  from: string,
  to: string,
  onProgress: VerifyProgress | undefined,
): Promise<DistrustedCopy | undefined> {
  const [trial, everything] = [`${to}/trial`, { recursive: true, force: true }]
  let best: DistrustedCopy | undefined
  let failure: unknown
  for (const { path, distrust } of await findDistrusted(from)) {
    const copy = await copyVerified(path, trial, { scope: 'everything', onProgress }).catch((error: unknown) => {
      if (!provesDamage(error)) throw error
      failure ??= error
    })
    // This also skips the empty state with which a member waits.
    if (copy !== undefined && copy.meta.index > (best?.meta.index ?? 0)) {
      best = { ...copy, distrust }
      await fs.rm(`${to}/state`, everything)
      await fs.rename(trial, `${to}/state`)
      await new PointerFile(nodeFileSystem, to).write({ state: copy.state, pendingMarker: undefined, receivedIndex: 0 })
    }
    await fs.rm(trial, everything)
  }
  if (best === undefined && failure !== undefined) throw failure
  return best
}

/** A state that has lost its last batches passes every other check. Only the log can place it and complete it. */
export function checkAgainstLog(log: RaftStorage | undefined, { index, term }: EntryId, path: string): void {
  if (log !== undefined && hasEntry(log.recovered.tail, { index, term })) return
  throw new DataDirectoryError(
    'INCOMPLETE',
    `the distrusted state in ${path} ends at entry ${index} of term ${term}, which the log does not confirm`,
  )
}
