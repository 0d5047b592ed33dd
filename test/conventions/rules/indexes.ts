// The tables that lead newcomers through the project name everything that there is: pages of the manual, folders of sources, their rooms.
import { LAYERS } from './layers.ts'
import type { Page } from './links.ts'
import type { SourceFile, Violation } from './source.ts'

/** The package leaves it out, and CONTRIBUTING.md leads to it. */
const FOR_DEVELOPERS = 'docs/architecture.md'

const tablesOf = (pages: readonly Page[], path: string): string =>
  (pages.find((page) => page.path === path)?.text.match(/^\|.*$/gm) ?? []).join('\n')

const missing = (path: string, names: Iterable<string>): Violation[] =>
  [...names].map((name) => ({ path, line: 1, rule: 'map', detail: `no table has ${name}` }))

/** The table of the README has each page of docs/ once. */
export function checkManual(pages: readonly Page[]): Violation[] {
  const path = 'README.md'
  const linked = [...tablesOf(pages, path).matchAll(/\]\((docs\/[^()#]+)\)/g)].map(([, page]) => page)
  return pages.flatMap((page) => {
    if (!/^docs\/[^/]+$/.test(page.path) || page.path === FOR_DEVELOPERS) return []
    const times = linked.filter((found) => found === page.path).length
    return times === 1 ? [] : [{ path, line: 1, rule: 'map', detail: `${page.path} is ${times} times in the table` }]
  })
}

/** The table of the architecture has each folder of src, and the README of a folder with rooms has each room. */
export function checkFolders(files: readonly SourceFile[], pages: readonly Page[]): Violation[] {
  const folders = new Set(files.flatMap(({ path }) => /^src\/([^/]+)\//.exec(path)?.[1] ?? []))
  const layers = tablesOf(pages, FOR_DEVELOPERS)
  const unnamed = [...folders].filter((folder) => !new RegExp(String.raw`[\[\`]${folder}[\]\`]`).test(layers))
  return [
    ...missing(FOR_DEVELOPERS, unnamed),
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
