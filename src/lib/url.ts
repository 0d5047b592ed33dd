// Parses URLs. `URL.canParse` is not usable: once it is optimized, Node.js 20 rejects host names with letters like ö.

/** Returns undefined if the text is not a URL. */
export function parseUrl(text: string, base?: string): URL | undefined {
  try {
    return new URL(text, base)
  } catch {
    return undefined
  }
}

export const isBucket = (place: string): boolean => place.startsWith('s3://')

/** The server-side encryption that an upload to a bucket can request. */
export const BUCKET_ENCRYPTION = /^(?:AES256|aws:kms|arn:[\w-]+:kms:[!-~]+)$/

/** Whether a backup destination looks like a URL, but would be used as a local path. One letter is a Windows drive. */
export const isUnsupportedUrl = (place: string): boolean => !isBucket(place) && /^[a-z][a-z\d+.-]+:\//i.test(place)
