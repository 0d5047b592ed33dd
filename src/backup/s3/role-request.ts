// Requests temporary credentials from their issuer. No error contains a token or any part of the credentials.
import { messageOf } from '../../lib/errors.ts'
import { withoutToken } from '../../lib/secrets.ts'
import { decodeSecretText } from '../../lib/file-text.ts'
import { readSecretFile } from '../../secret-files.ts'
import { ArchiveError } from '../format/errors.ts'
import { request } from './http-request.ts'
import type { RoleIssuer } from './role-issuer.ts'
import { TIMEOUT_MS, type S3Credentials } from './s3-client.ts'
import { serverTimeOf, textsOf, type S3Response } from './s3-response.ts'

export interface IssuedCredentials {
  readonly keys: S3Credentials
  /** How long they remain valid. It is measured by the issuer's clock, because the local one may be wrong. */
  readonly lifetimeMs: number
}

const REASON_LENGTH_MAX = 300
/** The agent of EKS Pod Identity reports a denial with status 400, which it also uses for transient failures. */
const DENIAL = /AccessDenied|does not have permissions/

const DENIAL_ADVICE: Readonly<Record<RoleIssuer['kind'], string>> = {
  'web identity': "check the role's trust policy",
  container:
    "check the role's trust policy. On EKS, it must allow sts:AssumeRole and sts:TagSession for pods.eks.amazonaws.com",
}

/** Rejects with NO_KEYS if a retry may succeed, and with PLACE_FAILED if the issuer denies access. */
export async function requestCredentials(issuer: RoleIssuer, signal?: AbortSignal): Promise<IssuedCredentials> {
  let isDenied = false
  try {
    const token = await readToken(issuer)
    const response = await send(issuer, token, signal)
    if (response.status === 200) return credentialsOf(response)
    isDenied = response.status === 403 || (response.status === 400 && DENIAL.test(response.body.toString()))
    throw new Error(rejectionOf(response, token))
  } catch (error) {
    const role = issuer.kind === 'web identity' ? ` for ${issuer.roleArn}` : ''
    // If all addresses of a host fail, the error has only a code.
    const reason = messageOf(error) || (error as NodeJS.ErrnoException).code
    const advice = isDenied ? `; ${DENIAL_ADVICE[issuer.kind]}` : ''
    throw new ArchiveError(
      isDenied ? 'PLACE_FAILED' : 'NO_KEYS',
      `cannot get ${issuer.kind} credentials${role} from ${new URL(issuer.url).origin}: ${reason}${advice}`,
      { cause: error },
    )
  }
}

/** The file is read for every request, because the platform rotates the token. */
async function readToken(issuer: RoleIssuer): Promise<string | undefined> {
  if (issuer.tokenFile === undefined) return issuer.kind === 'container' ? issuer.token : undefined
  const token = decodeSecretText(await readSecretFile(issuer.tokenFile).catch(unreadableToken)).trim()
  if (token === '') throw new Error(`the token file ${issuer.tokenFile} is empty`)
  return token
}

function unreadableToken(error: unknown): never {
  throw new Error(`the token file cannot be read: ${messageOf(error)}`)
}

async function send(issuer: RoleIssuer, token: string | undefined, signal?: AbortSignal): Promise<S3Response> {
  const call =
    issuer.kind === 'container'
      ? { method: 'GET', headers: { authorization: token } }
      : {
          method: 'POST',
          headers: { 'content-type': 'application/x-www-form-urlencoded' },
          body: new URLSearchParams({
            Action: 'AssumeRoleWithWebIdentity',
            Version: '2011-06-15',
            RoleArn: issuer.roleArn,
            RoleSessionName: issuer.sessionName,
            WebIdentityToken: token!,
          }).toString(),
        }
  const limits = { headersTimeout: TIMEOUT_MS, bodyTimeout: TIMEOUT_MS, ...(signal && { signal }) }
  const { statusCode: status, headers, body } = await request(issuer.url, { ...call, ...limits })
  return { status, headers, body: Buffer.from(await body.arrayBuffer()) }
}

/** STS responds in XML, and the agents in JSON. Returns the first of the named fields that has text. */
function fieldOf(text: string, ...names: string[]): string | undefined {
  const document = parseJson(text)
  const values = names.map((name) => (document === undefined ? textsOf(text, name)[0]?.trim() : document[name]))
  return values.find((value): value is string => typeof value === 'string' && value !== '')
}

function parseJson(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    return { ...(JSON.parse(text) as object) }
  } catch {
    // The parser's message would quote the credentials.
    return undefined
  }
}

function credentialsOf(response: S3Response): IssuedCredentials {
  const text = response.body.toString()
  const required = (...names: string[]): string => {
    const value = fieldOf(text, ...names)
    if (value === undefined) throw new Error(`the response has no ${names[0]}`)
    return value
  }
  const keys = { accessKeyId: required('AccessKeyId'), secretAccessKey: required('SecretAccessKey') }
  const sessionToken = required('SessionToken', 'Token')
  const lifetimeMs = Date.parse(required('Expiration')) - (serverTimeOf(response) ?? Date.now())
  if (!(lifetimeMs > 0)) throw new Error('the Expiration in the response is invalid or has passed')
  return { keys: { ...keys, sessionToken }, lifetimeMs }
}

function rejectionOf({ status, body }: S3Response, token: string | undefined): string {
  const text = body.toString().trim()
  const fields = [fieldOf(text, 'Code', 'code'), fieldOf(text, 'Message', 'message')]
  const plain = /^[<{]/.test(text) ? undefined : text.split('\n')[0]
  const reason = [`status ${status}`, ...fields, plain].filter(Boolean).join(', ')
  return withoutToken(reason, token).slice(0, REASON_LENGTH_MAX)
}
