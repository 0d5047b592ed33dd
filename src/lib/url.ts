// Parses URLs.

/** Returns undefined if the text is not a URL. */
export const parseUrl = (text: string, base?: string): URL | undefined => URL.parse(text, base) ?? undefined

export const isBucket = (place: string): boolean => place.startsWith('s3://')

/** The server-side encryption that an upload to a bucket can request. */
export const BUCKET_ENCRYPTION = /^(?:AES256|aws:kms|arn:[\w-]+:kms:[!-~]+)$/

/** Whether a backup destination looks like a URL, but would be used as a local path. One letter is a Windows drive. */
export const isUnsupportedUrl = (place: string): boolean => !isBucket(place) && /^[a-z][a-z\d+.-]+:\//i.test(place)
