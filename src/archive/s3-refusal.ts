// Classifies S3 responses as successful, transient failures or permanent failures, and suggests a remedy for the
// latter.
import { ArchiveError } from './place.ts'
import { codeOf, isWebPage, reasonOf, regionOf, timeOf } from './s3-answer.ts'
import type { Answer } from './s3-answer.ts'

export interface Call {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  /** Undefined for a request to list the bucket. */
  readonly key?: string
  readonly query?: Readonly<Record<string, string>>
  readonly body?: Uint8Array
}

/** The bucket that an error message refers to. */
interface Asked {
  /** s3://BUCKET/PREFIX */
  readonly name: string
  readonly bucket: string
  readonly url: string
  readonly region: string
}

/** An unsuccessful response. */
export class Refusal extends ArchiveError {
  readonly status: number
  readonly reason: string
  /** Whether the same request may succeed later. */
  readonly mayPass: boolean
  /** The delay that the service requested in Retry-After, or 0. */
  readonly waitMs: number

  constructor(code: 'MISSING_OBJECT' | 'PLACE_FAILED', message: string, answer: Answer) {
    super(code, message)
    this.status = answer.status
    this.reason = reasonOf(answer)
    this.mayPass = mayPass(answer)
    this.waitMs = Number(answer.headers['retry-after']) * 1_000 || 0
  }
}

/** Clock skew above this is reported and corrected. Services reject requests that are off by 15 minutes. */
const SKEW_MS_MAX = 60_000
const PASSING =
  /^(SlowDown|Throttl|RequestTimeout$|RequestLimit|TooManyRequests|InternalError|ServiceUnavailable|OperationAborted)/
export const OLD_KEYS = /^(ExpiredToken|InvalidToken|TokenRefreshRequired|InvalidAccessKeyId|RequestExpired)/
const NEEDS_OWN_HOST = /^(SecondLevelDomain|PathStyle|VirtualHost)/

function mayPass(answer: Answer): boolean {
  const { status } = answer
  if (status === 408 || status === 429 || (status >= 500 && status !== 501)) return true
  const code = codeOf(answer)
  return code === undefined ? status < 300 && answer.body.includes('<ListBucketResult') : PASSING.test(code)
}

/**
 * Web servers and proxies may respond to anything with status 200. A backup object never starts like a web page or an
 * error.
 */
function isServed({ key }: Call, answer: Answer): boolean {
  if (answer.status >= 300 || codeOf(answer) !== undefined || isWebPage(answer)) return false
  const end = answer.body.subarray(-1_000).toString()
  return key !== undefined || /(<\/ListBucketResult>|<ListBucketResult[^>]*\/>)\s*$/.test(end)
}

/** Returns undefined if the response is successful. */
export function refusalOf(call: Call, answer: Answer, asked: Asked): Refusal | undefined {
  if (isServed(call, answer)) return undefined
  const { status } = answer
  const { key, method } = call
  const { name, url } = asked
  const reason = reasonOf(answer)
  if (status < 300 || (status < 400 && regionOf(answer) === undefined)) {
    const location = status < 300 ? '' : `, and leads to ${String(answer.headers['location'])}`
    const message = `${new URL(url).origin} does not answer as a bucket service does (${reason})${location}: check --backup-endpoint`
    return new Refusal('PLACE_FAILED', message, answer)
  }
  const what = key === undefined ? name : `${key} in ${name}`
  const isObject = key !== undefined && codeOf(answer) !== 'NoSuchBucket' && !isWebPage(answer)
  if (status === 404)
    return new Refusal(isObject ? 'MISSING_OBJECT' : 'PLACE_FAILED', `${what} does not exist (${reason})`, answer)
  const hints = [hintOf(answer, asked), clockNote(answer)].filter((hint) => hint !== undefined)
  return new Refusal('PLACE_FAILED', `${what}: ${method} was refused (${reason}); ${hints.join('; ')}`, answer)
}

function hintOf(answer: Answer, { bucket, url, region }: Asked): string {
  const code = codeOf(answer) ?? ''
  if (code.startsWith('Expired') || code === 'TokenRefreshRequired')
    return 'the temporary keys have expired. Those in variables last until the node is started again, a credentials file is read each time'
  if (NEEDS_OWN_HOST.test(code)) {
    const { protocol, host } = new URL(url)
    return `the bucket has a host of its own: --backup-endpoint ${protocol}//${bucket}.${host}`
  }
  const other = regionOf(answer)
  return other === undefined || other === region
    ? 'check the keys, their rights, and --backup-region'
    : `the bucket is in another region: --backup-region ${other}`
}

/** Returns the server's time if it differs significantly from `ownMs`. */
export function skewedTime(answer: Answer, ownMs: number): number | undefined {
  const theirsMs = timeOf(answer)
  return theirsMs === undefined || Math.abs(theirsMs - ownMs) < SKEW_MS_MAX ? undefined : theirsMs
}

export function clockNote(answer: Answer): string | undefined {
  const ownMs = Date.now()
  const theirsMs = skewedTime(answer, ownMs)
  if (theirsMs === undefined) return undefined
  const [own, theirs] = [ownMs, theirsMs].map((atMs) => new Date(atMs).toISOString().replace(/\.\d+/, ''))
  return `the clock of this machine says ${own}, that of the bucket ${theirs}: one of them is wrong`
}
