// Opens a bucket using the standard AWS environment variables and credentials file. No other credential source is
// queried.
import { promises as fs } from 'node:fs'
import { join } from 'node:path'
import { ArchiveError } from '../format/errors.ts'
import { S3Backend } from './s3-backend.ts'
import type { BucketOptions, S3Credentials } from './s3-client.ts'

type Environment = Readonly<Record<string, string | undefined>>

interface BucketSettings extends Pick<BucketOptions, 'url' | 'signal' | 'onNotice'> {
  readonly region: string | undefined
  readonly endpoint: string | undefined
}

export async function openBucket(settings: BucketSettings, env: Environment = process.env): Promise<S3Backend> {
  const value = (...names: string[]): string | undefined => names.map((name) => env[name]?.trim()).find(Boolean)
  const backend = new S3Backend({
    ...settings,
    region: settings.region ?? value('AWS_REGION', 'AWS_DEFAULT_REGION') ?? 'us-east-1',
    endpoint: settings.endpoint ?? value('AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL'),
    keys: () => loadCredentials(env),
  })
  await loadCredentials(env).catch((error: unknown) => {
    // A node starts even if another process has not written the file yet. Its backups fail with a warning until then.
    if (settings.onNotice === undefined || !env['AWS_SHARED_CREDENTIALS_FILE']) throw error
    settings.onNotice(String(error))
  })
  return backend
}

const complete = (
  accessKeyId: string | undefined,
  secretAccessKey: string | undefined,
  sessionToken: string | undefined,
): S3Credentials | undefined =>
  accessKeyId && secretAccessKey ? { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) } : undefined

/**
 * The credentials file is read on every call, so that another process can renew temporary credentials. Environment
 * variables cannot change while a process runs.
 */
async function loadCredentials(env: Environment): Promise<S3Credentials> {
  const given = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN'].map((name) => env[name]?.trim())
  const keys = complete(given[0], given[1], given[2])
  if (keys !== undefined) return keys
  const file = env['AWS_SHARED_CREDENTIALS_FILE'] || join(env['HOME'] || '/', '.aws', 'credentials')
  const profile = env['AWS_PROFILE'] || 'default'
  const text = await fs.readFile(file, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined
    throw new ArchiveError('NO_KEYS', `the S3 credentials file cannot be read: ${error.message}`, { cause: error })
  })
  const found = text === undefined ? undefined : parseCredentials(text, profile)
  if (found !== undefined) return found
  const state = text === undefined ? 'does not exist' : `has no credentials for the profile ${profile}`
  throw new ArchiveError(
    'NO_KEYS',
    'no S3 credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (and AWS_SESSION_TOKEN for temporary credentials), ' +
      `or write them to ${file}, which ${state}`,
  )
}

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
