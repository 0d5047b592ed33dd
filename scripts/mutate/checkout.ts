// Finds the files and the changed lines of the git checkout in the current directory.
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { relative } from 'node:path'
import { UsageError } from './options.ts'

/** Both bounds are inclusive, and lines count from 1. */
export type LineRange = readonly [first: number, last: number]
export const ALL_LINES: readonly LineRange[] = [[1, Infinity]]

const git = (...args: string[]): string =>
  execFileSync('git', ['-c', 'core.quotePath=false', ...args], { encoding: 'utf8', maxBuffer: Infinity })

const listFiles = (...flags: string[]): string[] =>
  [...new Set(git('ls-files', '-z', '--exclude-standard', ...flags).split('\0'))]
    .filter((file) => existsSync(file))
    .sort()

export const checkoutFiles = (): string[] => listFiles('--cached', '--others')

/** Includes uncommitted changes and untracked files. */
export function changesSince(base: string): Map<string, readonly LineRange[]> {
  if (spawnSync('git', ['rev-parse', '--verify', '--end-of-options', `${base}^{commit}`]).status !== 0)
    throw new UsageError(`git finds no commit "${base}" here. Name a branch, tag or commit of this clone.`)
  const format = ['--unified=0', '--inter-hunk-context=0', '--no-prefix', '--no-color', '--no-ext-diff']
  const diff = git('diff', ...format, '--find-renames', base, '--', 'src', 'test')
  return new Map([...addedLines(diff), ...listFiles('--others').map((file) => [file, ALL_LINES] as const)])
}

/** Parses a diff without context or path prefixes. */
export function addedLines(diff: string): Map<string, LineRange[]> {
  const files = new Map<string, LineRange[]>()
  for (const part of diff.split(/^diff --git /m)) {
    const ranges = [...part.matchAll(/^@@ \S+ \+(\d+)(?:,(\d+))? @@/gm)]
      .map(([, first, count]): LineRange => [Number(first), Number(first) + Number(count ?? 1) - 1])
      .filter(([first, last]) => first <= last)
    if (ranges.length > 0) files.set(/^\+\+\+ ([^\t\n]+)/m.exec(part)![1]!, ranges)
  }
  return files
}

const contains = (path: string, file: string): boolean => !relative(path, file).startsWith('..')

/** Returns the files that the paths name or contain. `what` describes the files, for the error if a path has none. */
export function filesUnder(paths: readonly string[], files: readonly string[], what: string): string[] {
  const empty = paths.find((path) => !files.some((file) => contains(path, file)))
  if (empty !== undefined) throw new UsageError(`${empty} matches no ${what}. Paths start at the root of the checkout.`)
  return files.filter((file) => paths.some((path) => contains(path, file)))
}
