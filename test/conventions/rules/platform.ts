// Keeps knowledge of the operating system in src/platform.
import { lineAt, type SourceFile, type Violation } from './source.ts'

const PATTERNS = [
  /\bprocess\.(?:platform|report)\b/g,
  /(['"`])(?:win32|darwin|linux)\1/g,
  /['"`]\/(?:proc|sys)\b/g,
  /\bfrom '[./]*platform\/os\.ts'/g,
  /\bkill\(-|\bdetached:/g,
]

export function checkPlatform(files: readonly SourceFile[]): Violation[] {
  return files
    .filter(({ path }) => path.startsWith('src/') && !path.startsWith('src/platform/'))
    .flatMap(({ path, text, code }) =>
      PATTERNS.flatMap((pattern) => Array.from(text.matchAll(pattern)))
        // In `code`, comments are blank, but the quotes of strings remain.
        .filter(({ index }) => code[index] !== ' ')
        .map((match) => ({ path, line: lineAt(text, match.index), rule: 'platform', detail: match[0] })),
    )
}
