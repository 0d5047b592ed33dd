// Formats JSON as text. Parsing and serializing it would alter large numbers, duplicate names and escapes.

import { lineSeparatorOf } from './bytes.ts'

/** Matches a string, a punctuation mark, or a number or other literal. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:]+/g

const tokensOf = (text: string): string[] => text.match(TOKENS) ?? []

export function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/**
 * Puts each property and element on its own line. Only the whitespace between tokens changes. The text must be valid
 * JSON.
 */
export function format(text: string): string {
  const tokens = tokensOf(text)
  let result = ''
  let indent = ''
  tokens.forEach((token, at) => {
    const isEmpty = /^[}\]]$/.test(tokens[at + 1] ?? '')
    if (token === '{' || token === '[') {
      indent += '  '
      result += isEmpty ? token : `${token}\n${indent}`
    } else if (token === '}' || token === ']') {
      indent = indent.slice(2)
      result += /^[{[]$/.test(tokens[at - 1]!) ? token : `\n${indent}${token}`
    } else if (token === ',') result += `,\n${indent}`
    else result += token === ':' ? ': ' : token
  })
  return result
}

const TRAILING_SPACE = /\s*$/

/** Like `format`, but preserves the line endings and trailing whitespace. Invalid JSON is returned unchanged. */
export function prettyPrint(text: string): string {
  if (!isJson(text)) return text
  return format(text).replaceAll('\n', lineSeparatorOf(text)) + TRAILING_SPACE.exec(text)![0]
}

/** Removes the whitespace between tokens. The text must be valid JSON. */
export const compact = (text: string): string => tokensOf(text).join('') + TRAILING_SPACE.exec(text)![0]

/** True if the text already has indented lines. Such formatting is the author's choice and is preserved. */
export const hasLayout = (text: string): boolean => /\n[ \t]+\S/.test(text)

/**
 * Prepares two texts for a diff. JSON is reformatted to hide whitespace changes, unless the texts differ only in
 * whitespace.
 */
export function comparable(text: string, original: string): readonly [string, string] {
  const [a, b] = [text, original].map((one) => (looksLikeJson(one) && isJson(one) ? format(one) : one))
  return a === b ? [text, original] : [a!, b!]
}

export const looksLikeJson = (text: string): boolean => /^\s*[{[]/.test(text)
