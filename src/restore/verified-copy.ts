// Copies a state of a stopped node, and rebuilds a verified state from the copy. LevelDB aborts on some kinds of
// damage, such as a zeroed page, so only a child process reads the copy.
import { once } from 'node:events'
import { promises as fs, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { KvMeta } from '../kv/types.ts'
import { packageFile } from '../package-root.ts'
import { forkChild } from '../platform/fork-child.ts'
import { SET_ASIDE } from '../storage/state-db/disk/distrust.ts'
import { StateCorruptionError } from '../storage/state-db/format/errors.ts'
import type { VerifyProgress } from '../storage/state-db/snapshots/state-check.ts'
import { explainExit } from './damage.ts'
import type { VerifyMessage, VerifyOutcome, VerifyScope } from './verify-main.ts'

/** Built from verify-main.ts. */
const PROGRAM = 'dist/bundle/verify.js'

export interface VerifiedCopy {
  /** The number of the rebuilt state, which has no history. Opening it removes the others. */
  readonly state: number
  readonly meta: KvMeta
}

export interface CopyOptions {
  readonly scope: VerifyScope
  readonly onProgress: VerifyProgress | undefined
}

/** Copies the state in `path` into the new directory `states`, using reflinks if the file system supports them. */
export async function copyVerified(path: string, states: string, options: CopyOptions): Promise<VerifiedCopy> {
  const copy = `${states}/1`
  // Through a copied link, opening the copy would change the original.
  await fs.cp(path, copy, { recursive: true, dereference: true, mode: fs.constants.COPYFILE_FICLONE })
  await fs.rm(`${copy}/${SET_ASIDE.reasonFile}`, { force: true })
  for (const manifest of await manifestsWithoutCurrent(copy))
    await fs.writeFile(join(dirname(manifest), 'CURRENT'), `${basename(manifest)}\n`)
  const outcome = await runChild(states, options)
  if (outcome.kind === 'passed') return outcome
  if (outcome.kind === 'damaged') throw new StateCorruptionError(path, outcome.detail.replaceAll(copy, path))
  throw Object.assign(new Error(outcome.message.replaceAll(copy, path)), { code: outcome.code })
}

/** LevelDB's file CURRENT holds only the name of the manifest. Partitions with a suffix are not in use. */
export async function manifestsWithoutCurrent(state: string): Promise<string[]> {
  const names = (await fs.readdir(state, { recursive: true })).filter((name) => /^[^.]*MANIFEST-\d+$/.test(name))
  return names
    .map((name) => join(state, name))
    .filter((path) => (statSync(join(dirname(path), 'CURRENT'), { throwIfNoEntry: false })?.size ?? 0) === 0)
}

async function runChild(states: string, { scope, onProgress }: CopyOptions): Promise<VerifyOutcome> {
  const child = forkChild(packageFile(PROGRAM), [states, scope], {
    // The young generation would otherwise take over 100 MiB.
    execArgv: ['--max-semi-space-size=16'],
    serialization: 'advanced',
    pipesStderr: true,
  })
  let stderr = ''
  child.stderr?.on('data', (chunk: Buffer) => (stderr += chunk.toString()))
  let outcome: VerifyOutcome | undefined
  child.on('message', (message: VerifyMessage) => {
    if (message.kind === 'progress') onProgress?.(message.keys, message.meta)
    else outcome = message
  })
  const [exitCode, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null]
  if (outcome !== undefined) return outcome
  const { isDamage, cause } = explainExit(signal ?? exitCode!, stderr)
  if (isDamage) return { kind: 'damaged', detail: `reading it crashes LevelDB (${cause})` }
  return { kind: 'failed', code: 'INTERRUPTED', message: `the process that verifies the state has stopped (${cause})` }
}
