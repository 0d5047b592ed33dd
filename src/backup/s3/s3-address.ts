// Parses the URLs of a bucket. It does not load the AWS SDK.
import { withoutSecrets } from '../../lib/secrets.ts'
import { parseUrl } from '../../lib/url.ts'
import { ArchiveError } from '../format/errors.ts'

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

/**
 * Returns the HTTP URL of a bucket, without a trailing slash.
 *
 * @param endpoint The URL of the service. The URL of the bucket itself is also accepted, because many providers display
 * that one.
 */
export function bucketEndpointOf(bucket: string, endpoint: string): string {
  const parsed = /^https?:\/\//.test(endpoint) ? parseUrl(endpoint) : undefined
  if (parsed === undefined)
    throw new ArchiveError(
      'BAD_PLACE',
      `the endpoint ${withoutSecrets(endpoint)} must be a URL such as https://s3.example.com`,
    )
  const url = parsed.origin + parsed.pathname.replace(/\/+$/, '')
  const isOfBucket = parsed.hostname.startsWith(`${bucket.toLowerCase()}.`) || url.endsWith(`/${bucket}`)
  return isOfBucket ? url : `${url}/${bucket}`
}

/** A service at `backup.example.com` with the bucket `backup` cannot be told from the URL of that bucket. */
export function endpointAdvice(bucket: string, endpoint: string): string | undefined {
  const url = bucketEndpointOf(bucket, endpoint)
  if (url.endsWith(`/${bucket}`)) return undefined
  return `the endpoint was taken for the bucket's own URL. If it is that of the service, use --backup-endpoint ${url}/${bucket}`
}
