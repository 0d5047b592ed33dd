// Limits the length of comment lines, and requires a header comment in each file.
import type { SourceFile, Violation } from './source.ts'

export function checkFirstComment(files: readonly SourceFile[]): Violation[] {
  return files.flatMap(({ path, text }) => {
    if (/^(?:#!.*\n)?(?:\/\/ ?\S|\/\*)/.test(text)) return []
    return [{ path, line: 1, rule: 'first comment', detail: 'the file has no header comment' }]
  })
}

const COLUMNS_MAX = 120

/** The formatter wraps code, but not comments. */
export function checkCommentWidth(files: readonly SourceFile[]): Violation[] {
  return files.flatMap(({ path, text }) =>
    text
      .split('\n')
      .flatMap((line, index) =>
        line.length > COLUMNS_MAX && /^\s*(?:\/\/|\/?\*)/.test(line)
          ? [{ path, line: index + 1, rule: 'comment width', detail: `${line.length} columns` }]
          : [],
      ),
  )
}
