// Finds files that no entry point reaches.
import { importsOf } from './imports.ts'
import type { SourceFile, Violation } from './source.ts'

/** Files that are executed or imported from outside the project, including workers. */
const ENTRY_POINTS = [
  /^src\/(?:client\/|testing\/)?index\.ts$/,
  /^src\/client\/adapters\/(?:keyv|unstorage)\.ts$/,
  /^src\/.*-main\.ts$/,
  /^src\/(?:cli\/quorate\.cts|ui\/app\.ts)$/,
  /^test\/.*(?:\.(?:test|setup)\.ts|-worker\.(?:ts|mjs)|-probe\.cjs)$/,
  /^scripts\/(?:(?:build(?:\/openapi)?|ci|release|simulation|deploy\/chart\/files|release\/try-kubernetes)\/[^/]+|.*\/index\.ts)$/,
]
const PRODUCT_ENTRY_POINTS = /^src\//

/** In-memory implementations of the ports may be used by tests alone. */
const IN_MEMORY_PORTS = /\/(?:memory|simulated)-[^/]*\.ts$/

export function checkDeadFiles(files: readonly SourceFile[]): Violation[] {
  const imports = new Map(files.map((file) => [file.path, importsOf(file).map(({ target }) => target)]))
  const roots = files.map(({ path }) => path).filter((path) => ENTRY_POINTS.some((pattern) => pattern.test(path)))
  const fromAnywhere = reach(imports, roots)
  const fromProduct = reach(
    imports,
    roots.filter((path) => PRODUCT_ENTRY_POINTS.test(path)),
  )
  return files.flatMap(({ path }) => {
    const isForTests = IN_MEMORY_PORTS.test(path)
    if (path.startsWith('src/') && !isForTests ? fromProduct.has(path) : fromAnywhere.has(path)) return []
    const detail = path.startsWith('src/') && fromAnywhere.has(path) ? 'only tests use it' : 'nothing uses it'
    return [{ path, line: 1, rule: 'dead file', detail }]
  })
}

function reach(imports: ReadonlyMap<string, readonly (string | undefined)[]>, roots: readonly string[]): Set<string> {
  const reached = new Set(roots)
  // Iterating a Set also visits items that are added during the loop.
  for (const path of reached) {
    for (const target of imports.get(path) ?? []) {
      if (target !== undefined && imports.has(target)) reached.add(target)
    }
  }
  return reached
}
