// Reads credentials from the standard AWS environment variables or credentials file.
import { join } from 'node:path'
import { decodeSecretText } from '../../lib/file-text.ts'
import { isEvidentPath, readSecretFile } from '../../secret-files.ts'
import { ArchiveError } from '../format/errors.ts'
import type { S3Credentials } from './s3-client.ts'

export type Environment = Readonly<Record<string, string | undefined>>

const complete = (
  accessKeyId: string | undefined,
  secretAccessKey: string | undefined,
  sessionToken: string | undefined,
): S3Credentials | undefined =>
  accessKeyId && secretAccessKey ? { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) } : undefined

/**
 * Returns the credentials, or an error that says why there are none. The credentials file is read on every call, so
 * that another process can renew temporary credentials. Environment variables cannot change while a process runs.
 */
export async function staticCredentials(env: Environment): Promise<S3Credentials | ArchiveError> {
  const given = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN'].map((name) => env[name]?.trim())
  const keys = complete(given[0], given[1], given[2])
  if (keys !== undefined) return keys
  const named = env['AWS_SHARED_CREDENTIALS_FILE']
  const file = named || join(env['HOME'] || env['USERPROFILE'] || '/', '.aws', 'credentials')
  const profile = env['AWS_PROFILE'] || 'default'
  let text: string
  try {
    text = decodeSecretText(await readSecretFile(file))
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const shown = file !== named || isEvidentPath(file) ? file : 'the file named by AWS_SHARED_CREDENTIALS_FILE'
    if (code === 'ENOENT') return notFound(shown, 'does not exist')
    return new ArchiveError('NO_KEYS', `the S3 credentials file cannot be read: ${message}`, { cause: error })
  }
  return parseCredentials(text, profile) ?? notFound(file, `has no credentials for the profile ${profile}`)
}

const notFound = (file: string, state: string): ArchiveError =>
  new ArchiveError(
    'NO_KEYS',
    'no S3 credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (and AWS_SESSION_TOKEN for temporary credentials), ' +
      `or write them to ${file}, which ${state}. A role needs AWS_WEB_IDENTITY_TOKEN_FILE or the variables of container credentials; ` +
      'on EKS, delete a pod that is older than its role association',
  )

/** Parses an AWS credentials file: `[profile]` sections with lines such as `aws_access_key_id = …`. */
function parseCredentials(text: string, profile: string): S3Credentials | undefined {
  const values = new Map<string, string>()
  let section: string | undefined
  for (const line of text.split('\n')) {
    const [, name] = /^\s*\[\s*(?:profile\s+)?(.*?)\s*\]/.exec(line) ?? []
    if (name !== undefined) section = name
    const [, key, value] = /^\s*(\w+)\s*=\s*(\S*)/.exec(line) ?? []
    if (section === profile && key !== undefined && value !== undefined) values.set(key.toLowerCase(), value)
  }
  return complete(values.get('aws_access_key_id'), values.get('aws_secret_access_key'), values.get('aws_session_token'))
}
