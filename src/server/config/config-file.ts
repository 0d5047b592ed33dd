// Reads the config file, a JSON object of settings.
import { messageOf } from '../../lib/errors.ts'
import { countMembers, scanJson } from '../../lib/json-members.ts'
import { isEvidentPath, readSecretFileSync } from '../../secret-files.ts'
import { decodeFileText, FileTextError } from '../../lib/file-text.ts'
import { SETTING_NAMES, type ConfigInput } from './settings.ts'
import { pathOf } from './raw-values.ts'

export interface ConfigFile {
  readonly path: string
  /** The raw values. Empty if the file could not be read. */
  readonly settings: Readonly<Record<string, unknown>>
  /** Why the file could not be read. */
  readonly problem?: string
  readonly warnings: readonly string[]
}

/** Reads the file named by `--config` or QUORATE_CONFIG. Returns undefined if neither is set. */
export function readConfigFile({ flags, env }: ConfigInput): ConfigFile | undefined {
  const flag = flags['config']
  const typed = flag ?? env['QUORATE_CONFIG']
  if (typed === undefined || (flag === undefined && typed === '')) return undefined
  const path = pathOf(typed)
  const source = `${flag === undefined ? 'QUORATE_CONFIG' : '--config'}${isEvidentPath(path) ? `: ${path}` : ''}`
  const invalid = (reason: string): ConfigFile => ({ path, settings: {}, problem: `${source} ${reason}`, warnings: [] })
  let text = ''
  let document: unknown
  try {
    text = decodeFileText(readSecretFileSync(path))
    document = JSON.parse(text)
  } catch (error) {
    if (error instanceof FileTextError) return invalid(error.message)
    return invalid(`cannot be read as JSON: ${reasonOf(error, text)}`)
  }
  if (typeof document !== 'object' || document === null || Array.isArray(document))
    return invalid('must be a JSON object, such as {"name": "n1"}')
  return { path, settings: document as Record<string, unknown>, warnings: duplicateWarnings(path, text, document) }
}

/** For an unexpected token, V8 gives no position, but quotes the text from 10 characters before it. */
const EXCERPT = /^(?:Unexpected token '(.+?)', )?(\.\.\.)?"(.*)"(?:\.\.\.)? is not valid JSON$/s
const EXCERPT_LEAD = 10

/** Returns the parser's message with a line number, and without its excerpt, which could be part of a secret. */
function reasonOf(error: unknown, text: string): string {
  const reason = messageOf(error)
  const lineAt = (position: number): string => `(line ${text.slice(0, position).split(/\r\n|\r|\n/).length})`
  const [, token = '', isCut, excerpt] = EXCERPT.exec(reason) ?? []
  if (excerpt !== undefined)
    return `Unexpected token ${lineAt(text.indexOf(excerpt) + (isCut ? EXCERPT_LEAD : excerpt.indexOf(token)))}`
  const position = / at position (\d+)$/.exec(reason)?.[1]
  return position === undefined ? reason : `${reason} ${lineAt(Number(position))}`
}

/** Warns about duplicate settings, because JSON.parse silently keeps the last one. */
function duplicateWarnings(path: string, text: string, document: object): string[] {
  if (scanJson(text).members === countMembers(document)) return []
  const twice = SETTING_NAMES.filter((name) => text.split(new RegExp(`"${name}"\\s*:`)).length > 2)
  return [
    `${path} contains ${twice.map((name) => `"${name}"`).join(', ') || 'a setting'} more than once; the last value is used`,
  ]
}
