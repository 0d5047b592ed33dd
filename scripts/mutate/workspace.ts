// Copies the checkout, so that mutated code does not run in it, and so that it can be edited during a run.
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import process from 'node:process'

export interface Workspace {
  /** The copy of the checkout. */
  readonly root: string
  /** For temporary files, which must not be below the copy's package.json. */
  readonly scratch: string
}

/** The workspace is removed when the process exits. */
export function createWorkspace(files: readonly string[], replaced: ReadonlyMap<string, string>): Workspace {
  const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'mutants-')))
  const root = join(scratch, 'checkout')
  process.on('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }))
  for (const file of files)
    if (file !== 'node_modules') cpSync(file, join(root, file), { recursive: true, dereference: true })
  for (const [file, text] of replaced) writeFileSync(join(root, file), text)
  // Tests use the built program only if it is newer than the sources.
  if (existsSync('dist')) cpSync('dist', join(root, 'dist'), { recursive: true })
  // Packages are linked individually, so that vitest's caches stay in the copy.
  mkdirSync(join(root, 'node_modules'))
  for (const name of readdirSync('node_modules'))
    if (name === '.bin' || !name.startsWith('.'))
      symlinkSync(resolve('node_modules', name), join(root, 'node_modules', name))
  return { root, scratch }
}
