// Reads the revision in an entity tag.

/**
 * Compressing proxies rewrite the tag `"17"` without changing the value: nginx to `W/"17"`, others to `"17-gzip"`,
 * `"17--gzip"` or `"17;br"`.
 */
const REVISION_TAG = /^(?:W\/)?"([1-9]\d{0,14})(?:(?:--?|;)[a-z]+)?"$/

export function revisionOfTag(tag: string): number | undefined {
  const digits = REVISION_TAG.exec(tag)?.[1]
  return digits === undefined ? undefined : Number(digits)
}
