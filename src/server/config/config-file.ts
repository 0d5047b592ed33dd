// Reads the config file, a JSON object of settings.
import { messageOf } from '../../lib/errors.ts'
import { repeatedMembers } from '../../lib/json-members.ts'
import { isEvidentPath, readSecretFileSync } from '../../secret-files.ts'
import { readJsonFile } from './json-file.ts'
import { NEVER_FATAL, type ConfigInput } from './settings.ts'
import { pathOf } from './raw-values.ts'

export interface ConfigFile {
  readonly path: string
  /** The raw values. Empty if the file could not be read. */
  readonly settings: Readonly<Record<string, unknown>>
  /** Why the file could not be read. */
  readonly problem?: string
}

/** Reads the file named by `--config` or QUORATE_CONFIG. Returns undefined if neither is set. */
export function readConfigFile({ flags, env }: ConfigInput): ConfigFile | undefined {
  const flag = flags['config']
  const typed = flag ?? env['QUORATE_CONFIG']
  if (typed === undefined || (flag === undefined && typed === '')) return undefined
  const path = pathOf(typed)
  const source = `${flag === undefined ? 'QUORATE_CONFIG' : '--config'}${isEvidentPath(path) ? `: ${path}` : ''}`
  const invalid = (reason: string): ConfigFile => ({ path, settings: {}, problem: `${source} ${reason}` })
  let file: ReturnType<typeof readJsonFile>
  try {
    file = readJsonFile(() => readSecretFileSync(path))
  } catch (error) {
    return invalid(messageOf(error))
  }
  const { text, document } = file
  if (typeof document !== 'object' || document === null || Array.isArray(document))
    return invalid('must be a JSON object, such as {"name": "n1"}')
  // JSON.parse silently keeps the last value.
  const repeated = repeatedMembers(text).find((name) => !NEVER_FATAL.has(name))
  if (repeated !== undefined) return invalid(`contains ${JSON.stringify(repeated)} more than once`)
  return { path, settings: document as Record<string, unknown> }
}
