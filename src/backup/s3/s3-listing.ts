// Reads complete bucket listings, including from services that paginate differently from AWS. A listing that may be
// incomplete is an error, because it would hide backups.
import { ArchiveError } from '../format/errors.ts'
import { textsOf } from './s3-response.ts'

type Query = Readonly<Record<string, string>>

interface Page {
  /** Object names and, if the request has a delimiter, common prefixes that end with it. */
  readonly names: readonly string[]
  /** Query parameters for the next page. Undefined on the last page. */
  readonly next: Query | undefined
}

/** Limit on consecutive empty pages. A service may return many while it skips deleted objects. */
const EMPTY_PAGES_MAX = 10_000

/** Returns the names from all pages, unordered. `fetchPage` receives the pagination parameters to add to the query. */
export async function listAllNames(
  location: string,
  fetchPage: (next: Query) => Promise<Buffer>,
): Promise<ReadonlySet<string>> {
  const found = new Set<string>()
  let emptyPages = 0
  for (let next: Query | undefined = {}; next !== undefined;) {
    const query: Query = next
    const page = pageOf(location, (await fetchPage(query)).toString())
    const known = found.size
    for (const name of page.names) found.add(name)
    next = page.next
    emptyPages = page.names.length === 0 ? emptyPages + 1 : 0
    const isRepeated = (page.names.length > 0 && found.size === known) || isSame(next, query)
    if (next !== undefined && (isRepeated || emptyPages > EMPTY_PAGES_MAX))
      throw new ArchiveError('PLACE_FAILED', `cannot list ${location}: the service keeps returning the same page`)
  }
  return found
}

const isSame = (next: Query | undefined, query: Query): boolean =>
  next !== undefined && JSON.stringify(next) === JSON.stringify(query)

function pageOf(location: string, text: string): Page {
  const isEncoded = textsOf(text, 'EncodingType')[0] === 'url'
  const [objects, folders] = [text, (text.match(/<CommonPrefixes>.*?<\/CommonPrefixes>/gs) ?? []).join('')].map(
    (part, at) =>
      textsOf(part, at === 0 ? 'Key' : 'Prefix').map((name) =>
        isEncoded ? decodeURIComponent(name.replaceAll('+', ' ')) : name,
      ),
  )
  const names = [...objects!, ...folders!]
  const truncated = textsOf(text, 'IsTruncated')[0]?.trim().toLowerCase()
  const token = textsOf(text, 'NextContinuationToken')[0]
  if (truncated === 'false' || (truncated !== 'true' && !token)) return { names, next: undefined }
  return { names, next: token ? { 'continuation-token': token } : after(location, objects!, folders!) }
}

/**
 * Without a continuation token, the listing must resume after the last name, which is safe only if the page is sorted.
 */
function after(location: string, objects: readonly string[], folders: readonly string[]): Query {
  const lasts = [objects, folders].flatMap((names) => names.slice(-1)).toSorted(byBytes)
  const last = lasts.at(-1)
  if (last === undefined || !isSorted(objects) || !isSorted(folders))
    throw new ArchiveError(
      'PLACE_FAILED',
      `cannot list ${location}: the response is truncated and has no continuation token`,
    )
  // To skip everything under a common prefix, replace its trailing slash with "0", the next character.
  const name = folders.includes(last) ? `${last.slice(0, -1)}0` : last
  return { 'start-after': name, marker: name }
}

const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b))

const isSorted = (names: readonly string[]): boolean =>
  names.every((name, at) => at === 0 || byBytes(names[at - 1]!, name) < 0)
