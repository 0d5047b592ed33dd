// Locates the mistake in a text that JSON.parse has rejected. The messages of JSON.parse differ between engines, often
// lack a position, and quote the text, which could be a secret.
import type * as JsoncParser from 'jsonc-parser'

export interface JsonSyntaxError {
  /** Offset in the text. */
  readonly at: number
  /** One-based line number. */
  readonly line: number
  readonly reason: string
}

/** The caller passes the library, so that a node loads it only after an error. */
export function locateSyntaxError(
  text: string,
  { visit, printParseErrorCode }: Pick<typeof JsoncParser, 'visit' | 'printParseErrorCode'>,
): JsonSyntaxError {
  let first: JsonSyntaxError | undefined
  const onError: JsoncParser.JSONVisitor['onError'] = (code, at, _length, line) => {
    // The name of a code, such as CommaExpected, becomes "comma expected".
    first ??= {
      at,
      line: line + 1,
      reason: printParseErrorCode(code)
        .replaceAll(/\B[A-Z]/g, ' $&')
        .toLowerCase(),
    }
  }
  try {
    visit(text, { onError }, { disallowComments: true })
  } catch {
    // The parser is recursive, so deep nesting overflows the stack.
  }
  return first ?? { at: 0, line: 1, reason: 'invalid, and nested too deeply to locate the error' }
}
