// Finds import cycles between source files, including those that consist of type imports.
import { importsOf } from './imports.ts'
import type { SourceFile, Violation } from './source.ts'

/** Reports the import that closes each cycle of a depth-first search. */
export function checkCycles(files: readonly SourceFile[]): Violation[] {
  const sources = new Map(files.filter(({ path }) => path.startsWith('src/')).map((file) => [file.path, file]))
  const visited = new Set<string>()
  const visit = (path: string, ancestors: readonly string[]): Violation[] => {
    const file = sources.get(path)
    if (file === undefined || visited.has(path)) return []
    visited.add(path)
    const chain = [...ancestors, path]
    const lineByTarget = new Map(importsOf(file).map(({ target = '', line }) => [target, line]))
    return [...lineByTarget].flatMap(([target, line]) =>
      chain.includes(target)
        ? [{ path, line, rule: 'cycle', detail: chain.slice(chain.indexOf(target)).join(' -> ') }]
        : visit(target, chain),
    )
  }
  return [...sources.keys()].flatMap((path) => visit(path, []))
}
