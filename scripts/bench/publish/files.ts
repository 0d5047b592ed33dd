// The committed results file, and the files that are generated from it.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { BenchResults } from '../report.ts'
import { chartOf } from './chart.ts'
import { pageOf } from './page.ts'
import { withResults } from './readme.ts'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const RESULTS_FILE = 'docs/internals/benchmarks.json'

export const readResults = (path = join(ROOT, RESULTS_FILE)): BenchResults =>
  JSON.parse(readFileSync(path, 'utf8')) as BenchResults

/** The manual is part of the package, so the single measurements stay in the run's own directory. */
const withoutRaw = (key: string, value: unknown): unknown => (key === 'raw' ? undefined : value)

/** Returns the content of each file, by its path in the repository. */
export const publishedFiles = (results: BenchResults): Record<string, string> => ({
  [RESULTS_FILE]: `${JSON.stringify(results, withoutRaw, 1)}\n`,
  'docs/internals/benchmarks.md': pageOf(results),
  'docs/internals/benchmarks.svg': chartOf(results),
  'README.md': withResults(readFileSync(join(ROOT, 'README.md'), 'utf8'), results),
})

/** Writes the files, and returns their paths. */
export function publish(results: BenchResults): string[] {
  const files = publishedFiles(results)
  for (const [path, content] of Object.entries(files)) writeFileSync(join(ROOT, path), content)
  return Object.keys(files)
}
