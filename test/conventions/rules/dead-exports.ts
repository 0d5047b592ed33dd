// Finds the functions, constants and classes of `src` that nothing but tests uses. It compares only names.
import { lineAt, type SourceFile, type Violation } from './source.ts'

/** Routes name these schemas in strings, and the OpenAPI description takes all that the files export. */
const SCHEMAS = new Set(['src/api/json/schemas.ts', 'src/api/json/requests.ts'])

export function checkDeadExports(files: readonly SourceFile[]): Violation[] {
  const mentions = new Map<string, number>()
  for (const { code } of files.filter(({ path }) => !path.startsWith('test/')))
    for (const [name] of code.matchAll(/\w+/g)) mentions.set(name, (mentions.get(name) ?? 0) + 1)
  return files
    .filter(({ path }) => path.startsWith('src/') && !SCHEMAS.has(path))
    .flatMap(({ path, code }) =>
      [...code.matchAll(/^export (?:async )?(?:function\*?|const|class) (\w+)/gm)]
        .filter(([, name]) => mentions.get(name!) === 1)
        .map((match) => ({ path, line: lineAt(code, match.index), rule: 'unused export', detail: match[1]! })),
    )
}
