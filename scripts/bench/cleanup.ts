// Tracks every process and directory that the benchmark creates, and removes them on exit, including after an error or
// Ctrl-C.
import type { ChildProcess } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const children = new Set<ChildProcess>()
const folders = new Set<string>()

/** Kills the process when the benchmark exits. Call the returned function if the process exits first. */
export function killAtExit(child: ChildProcess): () => void {
  children.add(child)
  return () => void children.delete(child)
}

/** Creates a temporary directory that is removed when the benchmark exits. */
export function temporaryFolder(label: string): string {
  const folder = mkdtempSync(join(tmpdir(), `quorate-bench-${label}-`))
  folders.add(folder)
  return folder
}

export function removeFolder(folder: string): void {
  // A killed process may still be closing files.
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  folders.delete(folder)
}

/** Kills all registered processes. Their owners notice when they exit. */
export function killChildren(): void {
  for (const child of children) {
    child.kill('SIGCONT')
    child.kill('SIGKILL')
  }
}

/** Call once, before anything is registered. */
export function cleanUpAtExit(): void {
  // Exit handlers must be synchronous.
  process.once('exit', () => {
    killChildren()
    for (const folder of folders) removeFolder(folder)
  })
  process.once('SIGINT', () => process.exit(130))
  process.once('SIGTERM', () => process.exit(143))
}
