// Classifies S3 responses as successes, transient failures or permanent failures, and suggests a remedy for permanent
// failures.
import { ArchiveError } from '../format/errors.ts'
import { codeOf, isWebPage, reasonOf, regionOf, serverTimeOf, type S3Response } from './s3-response.ts'

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  /** Undefined for a request to list the bucket. */
  readonly key?: string
  readonly query?: Readonly<Record<string, string>>
  readonly body?: Uint8Array
}

/** The bucket that an error message refers to. */
interface BucketContext {
  /** s3://BUCKET/PREFIX */
  readonly name: string
  readonly bucket: string
  readonly url: string
  readonly region: string
}

/** An unsuccessful response. */
export class S3Error extends ArchiveError {
  override readonly isCold: boolean
  readonly status: number
  readonly reason: string
  /** Whether the same request may succeed later. */
  readonly isTransient: boolean
  /** The delay that the service requested in Retry-After, or 0. */
  readonly waitMs: number

  constructor(code: 'MISSING_OBJECT' | 'PLACE_FAILED', message: string, response: S3Response) {
    super(code, message)
    this.isCold = codeOf(response) === COLD_OBJECT
    this.status = response.status
    this.reason = reasonOf(response)
    this.isTransient = isTransient(response)
    this.waitMs = Number(response.headers['retry-after']) * 1_000 || 0
  }
}

/** Clock skew above this is reported and corrected. Services reject requests that are off by 15 minutes. */
const SKEW_MS_MAX = 60_000
const TRANSIENT_CODES =
  /^(SlowDown|Throttl|RequestTimeout$|RequestLimit|TooManyRequests|InternalError|ServiceUnavailable|OperationAborted)/
export const STALE_CREDENTIALS = /^(ExpiredToken|InvalidToken|TokenRefreshRequired|InvalidAccessKeyId|RequestExpired)/
const COLD_OBJECT = 'InvalidObjectState'
const ENCRYPTION_HINT =
  'a bucket with a KMS key needs kms:GenerateDataKey and kms:Decrypt, and a policy that demands an encryption header needs --backup-sse'
const NEEDS_VIRTUAL_HOST = /^(SecondLevelDomain|PathStyle|VirtualHost)/

function isTransient(response: S3Response): boolean {
  const { status } = response
  if (status === 408 || status === 429 || (status >= 500 && status !== 501)) return true
  const code = codeOf(response)
  return code === undefined ? status < 300 && response.body.includes('<ListBucketResult') : TRANSIENT_CODES.test(code)
}

/**
 * Whether the response is a real success. The status is not enough, because web servers and proxies may respond to any
 * request with 200. A backup object never starts like a web page or an S3 error document.
 */
function isSuccess({ key }: S3Request, response: S3Response): boolean {
  if (response.status >= 300 || codeOf(response) !== undefined || isWebPage(response)) return false
  const end = response.body.subarray(-1_000).toString()
  return key !== undefined || /(<\/ListBucketResult>|<ListBucketResult[^>]*\/>)\s*$/.test(end)
}

/** Returns undefined if the response is successful. */
export function s3ErrorOf(call: S3Request, response: S3Response, context: BucketContext): S3Error | undefined {
  if (isSuccess(call, response)) return undefined
  const { status } = response
  const { key, method } = call
  const { name, url } = context
  const reason = reasonOf(response)
  if (status < 300 || (status < 400 && regionOf(response) === undefined)) {
    const location = status < 300 ? '' : `, and redirects to ${String(response.headers['location'])}`
    const message = `${new URL(url).origin} did not respond like an S3 service (${reason})${location}; check --backup-endpoint`
    return new S3Error('PLACE_FAILED', message, response)
  }
  const what = key === undefined ? name : `${key} in ${name}`
  const isObject = key !== undefined && codeOf(response) !== 'NoSuchBucket' && !isWebPage(response)
  if (status === 404)
    return new S3Error(isObject ? 'MISSING_OBJECT' : 'PLACE_FAILED', `${what} does not exist (${reason})`, response)
  const encryption = method === 'PUT' && codeOf(response) === 'AccessDenied' ? ENCRYPTION_HINT : undefined
  const hints = [hintOf(response, context), encryption, clockSkewWarning(response)].filter((hint) => hint !== undefined)
  return new S3Error('PLACE_FAILED', `${what}: ${method} was rejected (${reason}); ${hints.join('; ')}`, response)
}

function hintOf(response: S3Response, { bucket, url, region }: BucketContext): string {
  const code = codeOf(response) ?? ''
  if (code === COLD_OBJECT)
    return "the object is in an archival storage class. To use it, retrieve it with RestoreObject, and check the bucket's lifecycle rules"
  if (code.startsWith('Expired') || code === 'TokenRefreshRequired')
    return 'the temporary credentials have expired. Restart the node with new ones, or use a role, or a credentials file, which is reread for each request'
  if (NEEDS_VIRTUAL_HOST.test(code)) {
    const { protocol, host } = new URL(url)
    return `the bucket requires a virtual-hosted URL: use --backup-endpoint ${protocol}//${bucket}.${host}`
  }
  const other = regionOf(response)
  return other === undefined || other === region
    ? 'check the credentials, their permissions, and --backup-region'
    : `the bucket is in another region: use --backup-region ${other}`
}

/** Returns the server's time if it differs significantly from `ownMs`. */
export function skewedTime(response: S3Response, ownMs: number): number | undefined {
  const serverMs = serverTimeOf(response)
  return serverMs === undefined || Math.abs(serverMs - ownMs) < SKEW_MS_MAX ? undefined : serverMs
}

export function clockSkewWarning(response: S3Response): string | undefined {
  const ownMs = Date.now()
  const serverMs = skewedTime(response, ownMs)
  if (serverMs === undefined) return undefined
  const [own, server] = [ownMs, serverMs].map((atMs) => new Date(atMs).toISOString().replace(/\.\d+/, ''))
  return `clock skew: the local time is ${own}, but the S3 service reports ${server}`
}
