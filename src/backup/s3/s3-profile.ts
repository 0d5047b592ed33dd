// Reads the profile of the AWS command line. Its region and endpoint belong to its keys, so they are used together.
import { readFileSync, statSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { decodeFileText } from '../../lib/file-text.ts'

/** Returns the first of these environment variables that is not empty. */
export const variable = (...names: string[]): string | undefined =>
  names.map((name) => process.env[name]?.trim()).find(Boolean)

export const credentialsPath = (): string =>
  variable('AWS_SHARED_CREDENTIALS_FILE') ?? join(homedir(), '.aws', 'credentials')

/**
 * Returns the settings of a section, by default of the selected profile, with their names in upper case. A setting that
 * is indented below `s3 =` gets a name such as `S3.ENDPOINT_URL`.
 */
export function sectionOf(bytes: Uint8Array, wanted = variable('AWS_PROFILE') ?? 'default'): Map<string, string> {
  const values = new Map<string, string>()
  let [section, group] = ['', '']
  for (const line of decodeFileText(bytes, { fatal: false }).split('\n')) {
    section = /^\s*\[\s*(?:profile\s+)?(.*?)\s*\]/.exec(line)?.[1] ?? section
    const [, indent, name, value] = /^(\s*)(\w+)\s*=\s*(\S*)/.exec(line) ?? []
    if (section !== wanted || name === undefined) continue
    if (indent === '') group = value === '' ? `${name}.` : ''
    if (value) values.set(`${group}${name}`.toUpperCase(), value)
  }
  return values
}

const KEY_SOURCES = ['AWS_ACCESS_KEY_ID', 'CREDENTIAL_PROCESS', 'ROLE_ARN', 'SSO_SESSION', 'SSO_START_URL']

/** Returns nothing if the keys have another source, because a profile for other tools must not redirect the backups. */
export function profileLocation(): { readonly region?: string | undefined; readonly endpoint?: string | undefined } {
  if (variable('AWS_ACCESS_KEY_ID') && variable('AWS_SECRET_ACCESS_KEY')) return {}
  const config = contentOf(variable('AWS_CONFIG_FILE') ?? join(homedir(), '.aws', 'config'))
  const credentials = sectionOf(contentOf(credentialsPath()))
  if (variable('AWS_WEB_IDENTITY_TOKEN_FILE') && !credentials.has('AWS_ACCESS_KEY_ID')) return {}
  const profile = new Map([...sectionOf(config), ...credentials])
  if (!KEY_SOURCES.some((name) => profile.has(name))) return {}
  const services = sectionOf(config, `services ${profile.get('SERVICES')}`)
  const endpoint = services.get('S3.ENDPOINT_URL') ?? profile.get('S3.ENDPOINT_URL') ?? profile.get('ENDPOINT_URL')
  const isIgnored = variable('AWS_IGNORE_CONFIGURED_ENDPOINT_URLS') ?? profile.get('IGNORE_CONFIGURED_ENDPOINT_URLS')
  return { region: profile.get('REGION'), endpoint: isIgnored?.toLowerCase() === 'true' ? undefined : endpoint }
}

/** A pipe can be read only once. A file that cannot be read supplies no keys either, and that is reported later. */
function contentOf(path: string): Uint8Array {
  try {
    return statSync(path).isFile() ? readFileSync(path) : Buffer.of()
  } catch {
    return Buffer.of()
  }
}
