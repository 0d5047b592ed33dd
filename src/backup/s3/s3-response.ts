// Parses responses from an S3 service, and from web servers, captive portals or proxies that respond in its place.

export interface S3Response {
  readonly status: number
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: Buffer
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }

/**
 * Returns the text of every element with this name. The elements read this way have no attributes, comments or
 * children.
 */
export const textsOf = (xml: string, element: string): string[] =>
  [...xml.matchAll(new RegExp(`<${element}>([^<]*)</${element}>`, 'g'))].map(([, text = '']) =>
    text.replaceAll(/&(?:#(\d+)|#x([0-9a-f]+)|(\w+));/gi, (all, decimal, hex, name) => {
      if (name !== undefined) return ENTITIES[name as string] ?? all
      return String.fromCodePoint(decimal === undefined ? Number.parseInt(hex as string, 16) : Number(decimal))
    }),
  )

/** Returns the start of the body, which is enough to recognize errors and web pages. Objects can be large. */
const headOf = ({ body }: S3Response): string => body.subarray(0, 16_384).toString().trimStart()

/** Returns the S3 error code, such as NoSuchKey. Some errors are sent with status 200. */
export function codeOf(response: S3Response): string | undefined {
  const text = headOf(response)
  return /^(<\?xml[^>]*>\s*)?<Error[\s>]/.test(text) ? (textsOf(text, 'Code')[0] ?? 'Error') : undefined
}

export const isWebPage = (response: S3Response): boolean =>
  /^<(!doctype html|!--|html|head|body)/i.test(headOf(response))

/** Summarizes a failed response for an error message. */
export function reasonOf(response: S3Response): string {
  const text = headOf(response)
  const words = text.startsWith('<')
    ? [codeOf(response), textsOf(text, 'Message')[0], titleOf(response)]
    : [text.split('\n')[0]!.trim().slice(0, 100)]
  return [`status ${response.status}`, ...words].filter((part) => part !== undefined && part !== '').join(', ')
}

const titleOf = (response: S3Response): string | undefined => {
  if (!isWebPage(response)) return undefined
  const title = /<title[^>]*>([^<]*)</i.exec(headOf(response))?.[1]?.trim()
  return title ? `the web page "${title.slice(0, 100)}"` : 'a web page'
}

/** Returns the server's time in Unix milliseconds. */
export function serverTimeOf(response: S3Response): number | undefined {
  const [text = String(response.headers['date'])] = textsOf(headOf(response), 'ServerTime')
  const atMs = Date.parse(text)
  return Number.isNaN(atMs) ? undefined : atMs
}

/** Returns the bucket's region if an error response names it. */
export function regionOf(response: S3Response): string | undefined {
  const header = response.headers['x-amz-bucket-region']
  if (typeof header === 'string') return header
  const text = headOf(response)
  return textsOf(text, 'Region')[0] ?? /expecting (?:'|&#39;|&apos;)([\w-]+)/.exec(text)?.[1]
}
