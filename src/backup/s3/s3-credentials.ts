// Finds the credentials for a bucket. The AWS SDK obtains and renews those of roles, SSO and helper programs.
//
// Access keys and token files are read here, because the manual promises more than the SDK does: the variables take
// precedence over AWS_PROFILE, the credentials file is read for every request, and files may be UTF-16.
// The SDK marks this function as internal, so package.json names an exact version.
import { createCredentialRefreshProvider } from '@aws-sdk/core/client'
import { defaultProvider } from '@aws-sdk/credential-provider-node'
import { fromWebToken } from '@aws-sdk/credential-provider-web-identity'
import type { AwsCredentialIdentity, AwsCredentialIdentityProvider, Logger } from '@smithy/types'
import { messageOf } from '../../lib/errors.ts'
import { decodeFileText } from '../../lib/file-text.ts'
import { readSecretFile } from '../../secret-files.ts'
import { ArchiveError } from '../format/errors.ts'
import { credentialsError } from './s3-errors.ts'
import type { CheckedHttpHandler } from './s3-http.ts'
import { credentialsPath, sectionOf, variable } from './s3-profile.ts'

interface CredentialOptions {
  /** The bucket's region. */
  readonly region: string
  readonly requestHandler: CheckedHttpHandler
  readonly onNotice: ((message: string) => void) | undefined
}

/** A container's agent may have to ask STS first, for which the SDK's default of one second is too short. */
const AGENT_TIMEOUT_MS = 5_000

const SILENT: Logger = { debug() {}, info() {}, warn() {}, error() {} }

export function credentialProvider(options: CredentialOptions): AwsCredentialIdentityProvider {
  const logger = { ...SILENT, warn: (message: string) => options.onNotice?.(message) }
  const issued = createCredentialRefreshProvider(() => issueCredentials(options), { logger })
  const provider = async () => keysOf(variable) ?? (await keysInFile()) ?? issued()
  // Without `memoized`, the SDK would keep the first result forever. It calls `invalidate` for rejected credentials.
  return Object.assign(provider, { memoized: true, invalidate: issued.invalidate?.bind(issued) })
}

function keysOf(valueOf: (name: string) => string | undefined): AwsCredentialIdentity | undefined {
  const accessKeyId = valueOf('AWS_ACCESS_KEY_ID')
  const secretAccessKey = valueOf('AWS_SECRET_ACCESS_KEY')
  const sessionToken = valueOf('AWS_SESSION_TOKEN')
  if (!accessKeyId || !secretAccessKey) return undefined
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) }
}

/** The file has `[profile]` sections with lines such as `aws_access_key_id = …`. */
async function keysInFile(): Promise<AwsCredentialIdentity | undefined> {
  const bytes = await readSecretFile(credentialsPath()).catch((error: NodeJS.ErrnoException) =>
    // Under systemd, a node may have no access to its home directory.
    error.code === 'ENOENT' || !variable('AWS_SHARED_CREDENTIALS_FILE') ? Buffer.of() : unreadable(error),
  )
  const values = sectionOf(bytes)
  return keysOf((name) => values.get(name))
}

async function issueCredentials({ region, requestHandler }: CredentialOptions): Promise<AwsCredentialIdentity> {
  // STS is asked in the machine's own region, because a private network may reach no other.
  const clientConfig = { region: variable('AWS_REGION', 'AWS_DEFAULT_REGION') ?? region, requestHandler }
  const webIdentityToken = await tokenIn('AWS_WEB_IDENTITY_TOKEN_FILE')
  if (webIdentityToken !== undefined) {
    const roleArn = variable('AWS_ROLE_ARN')
    if (roleArn === undefined) throw new ArchiveError('NO_KEYS', 'AWS_WEB_IDENTITY_TOKEN_FILE also needs AWS_ROLE_ARN')
    const roleSessionName = variable('AWS_ROLE_SESSION_NAME') ?? 'quorate'
    // A profile for other tools must not send the token elsewhere.
    const endpoint = variable('AWS_ENDPOINT_URL_STS', 'AWS_ENDPOINT_URL')
    const sts = { ...clientConfig, ignoreConfiguredEndpointUrls: true, ...(endpoint && { endpoint }) }
    return fromWebToken({ clientConfig: sts, webIdentityToken, roleArn, roleSessionName })().catch(credentialsError)
  }
  const token = await tokenIn('AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE')
  const container = token && { awsContainerAuthorizationToken: token, awsContainerAuthorizationTokenFile: '' }
  const options = { ...container, clientConfig, ignoreCache: true, maxRetries: 1, logger: SILENT }
  const hasAgent = variable('AWS_CONTAINER_CREDENTIALS_RELATIVE_URI', 'AWS_CONTAINER_CREDENTIALS_FULL_URI')
  const provider = defaultProvider({ ...options, ...(hasAgent && { timeout: AGENT_TIMEOUT_MS }) })
  return provider().catch(credentialsError)
}

/** Reads the file that a variable names. The platform rotates the token in it. */
async function tokenIn(name: string): Promise<string | undefined> {
  const path = variable(name)
  return path === undefined ? undefined : (await readSecretFile(path).then(decodeFileText).catch(unreadable)).trim()
}

function unreadable(error: unknown): never {
  throw new ArchiveError('NO_KEYS', `a file with S3 credentials cannot be read: ${messageOf(error)}`, { cause: error })
}
