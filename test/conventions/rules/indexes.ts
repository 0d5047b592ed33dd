// Checks that the tables of contents list every module and subdirectory.
import { moduleOf } from './imports.ts'
import { LAYERS } from './layers.ts'
import type { Page } from './links.ts'
import type { SourceFile, Violation } from './source.ts'

const ARCHITECTURE = 'docs/internals/architecture.md'

const tablesOf = (pages: readonly Page[], path: string): string =>
  (pages.find((page) => page.path === path)?.text.match(/^\|.*$/gm) ?? []).join('\n')

const missing = (path: string, names: Iterable<string>): Violation[] =>
  [...names].map((name) => ({ path, line: 1, rule: 'index', detail: `no table has ${name}` }))

/** Requires each module in the architecture page, and each subdirectory of a layered module in that module's README. */
export function checkModuleIndexes(files: readonly SourceFile[], pages: readonly Page[]): Violation[] {
  const folders = new Set(files.flatMap(({ path }) => (path.startsWith('src/') && moduleOf(path)) || []))
  const layers = tablesOf(pages, ARCHITECTURE)
  const unnamed = [...folders].filter((folder) => !new RegExp(String.raw`[\[\`]${folder}[\]\`]`).test(layers))
  return [
    ...missing(ARCHITECTURE, unnamed),
    ...Object.entries(LAYERS).flatMap(([folder, layers]) => {
      const path = `src/${folder}/README.md`
      const names = layers.flat().filter((name) => !name.includes('.'))
      const tables = tablesOf(pages, path)
      return missing(
        path,
        names.filter((name) => !tables.includes(`\`${name}/\``)),
      )
    }),
  ]
}
