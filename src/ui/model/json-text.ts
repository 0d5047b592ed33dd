// Validates and formats JSON as text. The text is never parsed into values, because that would alter large numbers,
// duplicate names and escapes.

import { lineSeparatorOf } from './bytes.ts'

interface Token {
  readonly text: string
  readonly at: number
}

/** Matches a JSON string, number, literal or punctuation mark, or a single invalid character. */
const TOKENS =
  /"(?:[^"\\\p{Cc}]|[\x7f-\x9f]|\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4}))*"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\w.])|(?:true|false|null)\b|[{}[\],:]|[^ \t\n\r]/gu

const tokensOf = (text: string): Token[] =>
  Array.from(text.matchAll(TOKENS), (match) => ({ text: match[0], at: match.index }))

export interface JsonSyntaxError {
  /** Offset in the text. */
  readonly at: number
  /** One-based line number. */
  readonly line: number
  readonly reason: string
}

const errorAt = (text: string, at: number, reason: string): JsonSyntaxError => ({
  at,
  line: text.slice(0, at).split('\n').length,
  reason,
})

type Expected = 'value' | 'value or ]' | 'name' | 'name or }' | ':' | 'end'

/** Returns undefined if the text is exactly one valid JSON value. */
export function findSyntaxError(text: string): JsonSyntaxError | undefined {
  const open: string[] = []
  let expected: Expected = 'value'
  for (const token of tokensOf(text)) {
    const next = follow(token.text, expected, open)
    if (next === undefined) return errorAt(text, token.at, reasonFor(token.text, expected, open))
    expected = next
  }
  return expected === 'end' && open.length === 0 ? undefined : errorAt(text, text.length, 'unexpected end of input')
}

/**
 * Returns what may follow `token`, or undefined if the token is not allowed here. `open` is the stack of open brackets.
 */
function follow(token: string, expected: Expected, open: string[]): Expected | undefined {
  const isValue = /^(?:".+|[-\d].*|true|false|null)$/su.test(token)
  if (expected === ':') return token === ':' ? 'value' : undefined
  if (expected === 'end') {
    if (token === ',') return open.at(-1) === '{' ? 'name' : open.at(-1) === '[' ? 'value' : undefined
    return close(token, open)
  }
  if (expected === 'name' || expected === 'name or }') {
    if (isValue && token.startsWith('"')) return ':'
    return expected === 'name or }' ? close(token, open) : undefined
  }
  if (isValue) return token === '-' ? undefined : 'end'
  if (token === '{' || token === '[') {
    open.push(token)
    return token === '{' ? 'name or }' : 'value or ]'
  }
  return expected === 'value or ]' ? close(token, open) : undefined
}

function close(token: string, open: string[]): Expected | undefined {
  if (open.length === 0 || token !== (open.at(-1) === '{' ? '}' : ']')) return undefined
  open.pop()
  return 'end'
}

function reasonFor(token: string, expected: Expected, open: readonly string[]): string {
  if (token === '"') return 'unterminated string or unescaped character'
  if (expected !== 'end') return `expected a ${expected.replace('name', 'quoted name').replace(':', 'colon')}`
  if (open.length === 0) return 'unexpected text after the value'
  return `expected a comma or ${open.at(-1) === '{' ? '}' : ']'}`
}

/**
 * Puts each property and element on its own line. Only the whitespace between tokens changes. The text must be valid
 * JSON.
 */
export function format(text: string): string {
  const tokens = tokensOf(text)
  let result = ''
  let indent = ''
  tokens.forEach(({ text: token }, at) => {
    const isEmpty = /^[}\]]$/.test(tokens[at + 1]?.text ?? '')
    if (token === '{' || token === '[') {
      indent += '  '
      result += isEmpty ? token : `${token}\n${indent}`
    } else if (token === '}' || token === ']') {
      indent = indent.slice(2)
      result += /^[{[]$/.test(tokens[at - 1]!.text) ? token : `\n${indent}${token}`
    } else if (token === ',') result += `,\n${indent}`
    else result += token === ':' ? ': ' : token
  })
  return result
}

const TRAILING_SPACE = /\s*$/

/** Like `format`, but preserves the line endings and trailing whitespace. Invalid JSON is returned unchanged. */
export function prettyPrint(text: string): string {
  if (findSyntaxError(text) !== undefined) return text
  return format(text).replaceAll('\n', lineSeparatorOf(text)) + TRAILING_SPACE.exec(text)![0]
}

/** Removes the whitespace between tokens. The text must be valid JSON. */
export const compact = (text: string): string =>
  tokensOf(text)
    .map((token) => token.text)
    .join('') + TRAILING_SPACE.exec(text)![0]

/** True if the text already has indented lines. Such formatting is the author's choice and is preserved. */
export const hasLayout = (text: string): boolean => /\n[ \t]+\S/.test(text)

/**
 * Prepares two texts for a diff. JSON is reformatted to hide whitespace changes, unless the texts differ only in
 * whitespace.
 */
export function comparable(text: string, original: string): readonly [string, string] {
  const [a, b] = [text, original].map((one) =>
    looksLikeJson(one) && findSyntaxError(one) === undefined ? format(one) : one,
  )
  return a === b ? [text, original] : [a!, b!]
}

export const looksLikeJson = (text: string): boolean => /^\s*[{[]/.test(text)
