// Requires each exported type name to have one meaning.
import { lineAt, type SourceFile, type Violation } from './source.ts'

export function checkTypeNames(files: readonly SourceFile[]): Violation[] {
  const declaredIn = new Map<string, string>()
  return files
    .filter(({ path }) => path.startsWith('src/'))
    .flatMap(({ path, code }) =>
      [...code.matchAll(/^export (?:abstract )?(?:type|interface|class) (\w+)/gm)].flatMap((match) => {
        const name = match[1]!
        const first = declaredIn.get(name) ?? path
        declaredIn.set(name, first)
        if (first === path) return []
        return [{ path, line: lineAt(code, match.index), rule: 'type name', detail: `${name} is also in ${first}` }]
      }),
    )
}
