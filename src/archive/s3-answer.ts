// Parses responses from an S3 service, and from web servers, captive portals or proxies that respond in its place.

export interface Answer {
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
const beginningOf = ({ body }: Answer): string => body.subarray(0, 16_384).toString().trimStart()

/** Returns the S3 error code, such as NoSuchKey. Some errors are sent with status 200. */
export function codeOf(answer: Answer): string | undefined {
  const text = beginningOf(answer)
  return /^(<\?xml[^>]*>\s*)?<Error[\s>]/.test(text) ? (textsOf(text, 'Code')[0] ?? 'Error') : undefined
}

export const isWebPage = (answer: Answer): boolean => /^<(!doctype html|!--|html|head|body)/i.test(beginningOf(answer))

/** Summarizes a failed response for an error message. */
export function reasonOf(answer: Answer): string {
  const text = beginningOf(answer)
  const words = text.startsWith('<')
    ? [codeOf(answer), textsOf(text, 'Message')[0], titleOf(answer)]
    : [text.split('\n')[0]!.trim().slice(0, 100)]
  return [`status ${answer.status}`, ...words].filter((part) => part !== undefined && part !== '').join(', ')
}

const titleOf = (answer: Answer): string | undefined => {
  if (!isWebPage(answer)) return undefined
  const title = /<title[^>]*>([^<]*)</i.exec(beginningOf(answer))?.[1]?.trim()
  return title ? `the web page "${title.slice(0, 100)}"` : 'a web page'
}

/** Returns the server's time in Unix milliseconds. */
export function timeOf(answer: Answer): number | undefined {
  const [text = String(answer.headers['date'])] = textsOf(beginningOf(answer), 'ServerTime')
  const atMs = Date.parse(text)
  return Number.isNaN(atMs) ? undefined : atMs
}

/** Returns the bucket's region if an error response names it. */
export function regionOf(answer: Answer): string | undefined {
  const header = answer.headers['x-amz-bucket-region']
  if (typeof header === 'string') return header
  const text = beginningOf(answer)
  return textsOf(text, 'Region')[0] ?? /expecting (?:'|&#39;|&apos;)([\w-]+)/.exec(text)?.[1]
}
