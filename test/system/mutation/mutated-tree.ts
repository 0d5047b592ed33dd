// Creates a copy of the sources with one mutation applied, for running the simulation outside vitest.
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import type { Bug } from './bug.ts'
import { applyPatch } from './inject.ts'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
/** All that the simulation imports. */
const PARTS = [
  'package.json',
  'tsconfig.json',
  'src',
  'test/system/simulation',
  'test/kv',
  'test/system/linearizability',
  'test/support',
]

export interface MutatedTree {
  readonly root: string
  remove(): void
}

/** Without a mutation, this is a plain copy. It is removed when the process exits, at the latest. */
export function createMutatedTree(bug: Bug | undefined): MutatedTree {
  const root = mkdtempSync(join(tmpdir(), 'quorate-mutation-'))
  for (const part of PARTS) cpSync(join(ROOT, part), join(root, part), { recursive: true })
  symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'))
  for (const patch of bug?.patches ?? []) {
    const path = join(root, patch.file)
    writeFileSync(path, applyPatch(readFileSync(path, 'utf8'), patch))
  }
  const remove = (): void => {
    process.off('exit', remove)
    rmSync(root, { recursive: true, force: true })
  }
  process.on('exit', remove)
  return { root, remove }
}
