// Opens a bucket using the standard AWS environment variables. Credentials come from the variables, the credentials
// file, or a role, in this order. No service is asked for credentials unless its variables are set.
import { systemClock } from '../../system-clock.ts'
import { ArchiveError } from '../format/errors.ts'
import { RoleCredentials } from './role-credentials.ts'
import { roleIssuerOf, type ReadVariable, type RoleIssuer } from './role-issuer.ts'
import { requestCredentials } from './role-request.ts'
import { S3Backend } from './s3-backend.ts'
import type { BucketOptions, S3Credentials } from './s3-client.ts'
import { staticCredentials, type Environment } from './static-credentials.ts'

interface BucketSettings extends Pick<BucketOptions, 'url' | 'sse' | 'signal' | 'onNotice' | 'pauseMs'> {
  readonly region: string | undefined
  readonly endpoint: string | undefined
}

/** Rejects if no source of credentials is configured. It sends no request, so a node starts while an issuer is down. */
export async function openBucket(settings: BucketSettings, env: Environment = process.env): Promise<S3Backend> {
  const variable: ReadVariable = (...names) => names.map((name) => env[name]?.trim()).find(Boolean)
  const region = settings.region ?? variable('AWS_REGION', 'AWS_DEFAULT_REGION') ?? 'us-east-1'
  const endpoint = settings.endpoint ?? variable('AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL')
  let role: RoleCredentials | undefined
  const source = async (): Promise<S3Credentials | RoleCredentials> => {
    const found = await staticCredentials(env)
    if (!(found instanceof ArchiveError)) return found
    const issuer = roleIssuerOf(variable, region)
    if (issuer === undefined) throw found
    return (role ??= roleCredentials(issuer, settings))
  }
  const keys = async (rejected?: S3Credentials): Promise<S3Credentials> => {
    const found = await source()
    return found instanceof RoleCredentials ? found.get(rejected) : found
  }
  const backend = new S3Backend({ ...settings, region, endpoint, keys })
  await source().catch((error: unknown) => {
    // A node starts even if another process has not written the file yet. Its backups fail with a warning until then.
    if (settings.onNotice === undefined || !env['AWS_SHARED_CREDENTIALS_FILE']) throw error
    settings.onNotice(String(error))
  })
  return backend
}

const roleCredentials = (issuer: RoleIssuer, { signal, onNotice }: BucketSettings): RoleCredentials =>
  new RoleCredentials({
    issue: () => requestCredentials(issuer, signal),
    now: systemClock.now,
    onRenewalFailed(reason) {
      if (signal?.aborted !== true) onNotice?.(`${reason}. Backups use the current credentials until they expire`)
    },
  })
