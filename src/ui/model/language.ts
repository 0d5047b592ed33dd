// Chooses the syntax highlighting for a value.
import { printParseErrorCode, visit } from 'jsonc-parser'
import { locateSyntaxError, type JsonSyntaxError } from '../../lib/json-syntax.ts'
import { isJson, looksLikeJson } from './json-text.ts'
import type { UiKey } from './key-names.ts'

export type ValueLanguage = 'JSON' | 'YAML' | 'Text'

/** Only the start of a value is inspected. */
const SAMPLE_LINES = 50
const MAPPING = /^\s*(?:[\w./-]+|"[^"]*"):(?:\s|$)/
const LIST_ITEM = /^\s*-(?:\s|$)/

/**
 * Almost any text is valid YAML, so this requires some structure: at least two entries, one of them a mapping, and no
 * unindented prose.
 */
function looksLikeYaml(text: string): boolean {
  const lines = text.split('\n', SAMPLE_LINES).filter((line) => !/^\s*(?:#|$)|^---\s*$/.test(line))
  const entries = lines.filter((line) => MAPPING.test(line) || LIST_ITEM.test(line))
  return (
    entries.length >= 2 &&
    entries.some((line) => MAPPING.test(line.replace(LIST_ITEM, ''))) &&
    lines.every((line) => /^\s/.test(line) || entries.includes(line))
  )
}

/** Detects the language from the content type, then from the key's extension, and finally from the text itself. */
export function languageOf(text: string, key: UiKey, contentType = ''): ValueLanguage {
  if (/[/+]json\b/i.test(contentType)) return 'JSON'
  if (/[/+-]yaml\b/i.test(contentType) || /\.ya?ml$/i.test(key)) return 'YAML'
  if (/\.json$/i.test(key)) return 'JSON'
  if (looksLikeJson(text) && isJson(text)) return 'JSON'
  return looksLikeYaml(text) ? 'YAML' : 'Text'
}

/** `text` is undefined for a value that is not UTF-8. */
export function jsonFaultOf(text: string | undefined): JsonSyntaxError | undefined {
  if (text === undefined) return { at: 0, line: 1, reason: 'the value is not UTF-8 text' }
  return isJson(text) ? undefined : locateSyntaxError(text, { visit, printParseErrorCode })
}
