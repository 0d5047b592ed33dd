// Resolves the URL of a bucket, in path style or virtual-hosted style, and follows redirects.
import { withoutSecrets } from '../../lib/secrets.ts'
import { ArchiveError } from '../format/errors.ts'
import { regionOf, textsOf, type S3Response } from './s3-response.ts'
import { parseUrl } from '../../lib/url.ts'

export interface BucketAddress {
  /** The bucket's URL, without a trailing slash. */
  readonly url: string
  readonly region: string
}

/** More permissive than the current AWS naming rules, because existing buckets may not follow them. */
const URL_FORM = /^s3:\/\/([\w.-]{3,255})(?:\/(.*))?$/

/** Parses s3://BUCKET/PREFIX. The returned prefix is empty or ends with a slash. */
export function parseBucketUrl(url: string): { readonly bucket: string; readonly prefix: string } {
  const [, bucket, prefix = ''] = URL_FORM.exec(url) ?? []
  if (bucket === undefined)
    throw new ArchiveError(
      'BAD_PLACE',
      `${withoutSecrets(url)} must be s3://BUCKET or s3://BUCKET/PREFIX. A bucket name consists of at least 3 letters, digits, dots, hyphens or underscores`,
    )
  return { bucket, prefix: prefix === '' ? '' : `${prefix.replace(/\/+$/, '')}/` }
}

const PARTITION_DOMAINS: Readonly<Record<string, string>> = { cn: 'amazonaws.com.cn', eusc: 'amazonaws.eu' }

/** The isolated partitions need an explicit endpoint. */
export const awsDomain = (region: string): string => PARTITION_DOMAINS[region.split('-')[0]!] ?? 'amazonaws.com'

/**
 * @param endpoint The URL of the service, or undefined for AWS. The URL of the bucket itself is also accepted, because
 * many providers display that one.
 */
export function bucketAddress(bucket: string, region: string, endpoint: string | undefined): BucketAddress {
  if (endpoint === undefined) return { url: `https://s3.${region}.${awsDomain(region)}/${bucket}`, region }
  if (!/^https?:\/\//.test(endpoint) || parseUrl(endpoint) === undefined)
    throw new ArchiveError(
      'BAD_PLACE',
      `the endpoint ${withoutSecrets(endpoint)} must be a URL such as https://s3.example.com`,
    )
  const url = endpoint.replace(/\/+$/, '')
  const isOfBucket = new URL(url).hostname.startsWith(`${bucket.toLowerCase()}.`) || url.endsWith(`/${bucket}`)
  return { url: isOfBucket ? url : `${url}/${bucket}`, region }
}

const REDIRECT_STATUSES: ReadonlySet<number> = new Set([301, 307, 308])

interface SentRequest {
  readonly bucket: string
  /** The configured endpoint. */
  readonly endpoint: string | undefined
  readonly url: string
  readonly at: BucketAddress
}

/** Returns the bucket address that a response indicates, or undefined if it is the current one. */
export function correctedAddress(
  response: S3Response,
  { bucket, endpoint, url, at }: SentRequest,
): BucketAddress | undefined {
  const region = regionOf(response) ?? at.region
  if (endpoint === undefined && region !== at.region) return bucketAddress(bucket, region, undefined)
  const next = REDIRECT_STATUSES.has(response.status) ? redirected(response, { bucket, url, at }) : undefined
  const changed = { url: next !== undefined && isSameService(at.url, next) ? next : at.url, region }
  return changed.url === at.url && changed.region === at.region ? undefined : changed
}

/** Returns the last two labels of a host name, or an IP address unchanged. */
const domainOf = (host: string): string => (/[a-z]$/.test(host) ? host.split('.').slice(-2).join('.') : host)

/** Signed requests and backups are never redirected to another domain, or from HTTPS to HTTP. */
function isSameService(from: string, to: string): boolean {
  const [{ protocol, hostname: a }, { protocol: next, hostname: b }] = [new URL(from), new URL(to)]
  return (protocol !== 'https:' || next === protocol) && domainOf(a) === domainOf(b)
}

function redirected(
  { headers, body }: S3Response,
  { bucket, url, at }: Omit<SentRequest, 'endpoint'>,
): string | undefined {
  const { location } = headers
  if (typeof location === 'string' && parseUrl(location, url) !== undefined) {
    const to = new URL(location, url)
    const object = url.slice(at.url.length)
    const path = to.pathname.split('/').slice(0, object === '' ? undefined : 1 - object.split('/').length)
    return `${to.origin}${path.join('/')}`.replace(/\/+$/, '')
  }
  const [host] = textsOf(body.toString(), 'Endpoint')
  if (host === undefined || parseUrl(`https://${host}`) === undefined) return undefined
  return bucketAddress(bucket, at.region, `${new URL(url).protocol}//${host}`).url
}
