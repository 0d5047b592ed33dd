// Finds the state that a member has distrusted and not replaced, and verifies a copy of it. If all members distrusted
// their states together, these are the only data left.
import { existsSync, promises as fs } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { recordHash, rowHash } from '../kv/digest.ts'
import type { KvMeta } from '../kv/types.ts'
import type { RaftStorage } from '../node/ports.ts'
import type { EntryId } from '../raft/index.ts'
import { DataDirectoryError } from '../storage/errors.ts'
import { nodeFileSystem } from '../storage/node-file-system.ts'
import { readSmallFile } from '../storage/small-file.ts'
import { SET_ASIDE } from '../storage/state-db/disk/distrust.ts'
import { PointerFile } from '../storage/state-db/disk/pointer-file.ts'
import { verifyState } from '../storage/state-db/verify.ts'
import { hasEntry } from '../storage/wal/open-raft-log.ts'

interface DistrustedState {
  readonly path: string
  readonly reason: string
}

/** Lists the newest state first. There are two only if another fault occurred while the member was waiting. */
export async function findDistrusted(group: string): Promise<DistrustedState[]> {
  const { state, isWaiting, distrusted } = (await new PointerFile(nodeFileSystem, group).read()) ?? {}
  if (state === undefined) {
    const names = existsSync(`${group}/state`) ? await fs.readdir(`${group}/state`) : []
    const reason = `${group}/pointer is missing, but a state exists`
    // Of several states, any could be the one that the pointer file had rejected.
    return names.length === 1 ? [{ path: `${group}/state/${names[0]}`, reason }] : []
  }
  if (distrusted === undefined || (isWaiting !== true && distrusted.state !== state)) return []
  const found = [{ path: `${group}/state/${distrusted.state}`, reason: distrusted.reason }]
  if (isWaiting === true) {
    const path = `${group}/${SET_ASIDE.directory}`
    const stored = (await readSmallFile(nodeFileSystem, `${path}/${SET_ASIDE.reasonFile}`)) as object | undefined
    // Releases up to 0.7.0 store no reason there, and the directory may be left from an earlier occurrence.
    const reason = distrusted.earlierAtMs === undefined ? distrusted.reason : 'the reason is unknown'
    found.push({ path, reason, ...stored })
  }
  return found.filter(({ path }) => existsSync(path))
}

/**
 * Copies the distrusted state of the group `from` into the group `to`, as its current state. Returns undefined if there
 * is none, and rejects if it fails verification.
 */
export async function copyDistrusted(
  from: string,
  to: string,
): Promise<{ readonly meta: KvMeta; readonly reason: string } | undefined> {
  let failure: unknown
  for (const { path, reason } of await findDistrusted(from)) {
    try {
      await fs.cp(path, `${to}/state/1`, { recursive: true, mode: fs.constants.COPYFILE_FICLONE })
      await addMissingCurrent(`${to}/state/1`)
      const meta = await verifyState(to, path, { recordDigest: recordHash, rowDigest: rowHash })
      // The empty state with which a member waits is of no use.
      if (meta.index > 0) {
        await new PointerFile(nodeFileSystem, to).write({ state: 1, pendingMarker: undefined, receivedIndex: 0 })
        return { meta, reason }
      }
    } catch (error) {
      failure = error
    }
    await fs.rm(`${to}/state`, { recursive: true, force: true })
  }
  if (failure !== undefined) throw failure
  return undefined
}

/** LevelDB's file CURRENT holds only the name of the manifest. */
async function addMissingCurrent(state: string): Promise<void> {
  for (const name of await fs.readdir(state, { recursive: true })) {
    const current = join(state, dirname(name), 'CURRENT')
    if (/MANIFEST-\d+$/.test(name) && !existsSync(current)) await fs.writeFile(current, `${basename(name)}\n`)
  }
}

/** A state that has lost its last batches passes every other check. Only the log can place it and complete it. */
export function checkAgainstLog(log: RaftStorage | undefined, { index, term }: EntryId, path: string): void {
  if (log !== undefined && hasEntry(log.recovered.tail, { index, term })) return
  throw new DataDirectoryError(
    'INCOMPLETE',
    `the distrusted state in ${path} ends at entry ${index} of term ${term}, which the log does not confirm`,
  )
}
