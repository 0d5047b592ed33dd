// Parses a page of a listing. The client asks for the binary format, and nodes that do not know it respond with JSON.
import { isUtf8 } from 'node:buffer'
import { BINARY_PAGE, decodePage, type BinaryPage, type PageEntry } from '../../api/codec/page-codec.ts'
import { DecodeError } from '../../lib/bytes.ts'
import { isCount, isObject } from '../../lib/objects.ts'
import {
  expectStatus,
  header,
  nextCursor,
  rejectField,
  requiredNumber,
  successfulJson,
  unexpected,
} from '../connection/responses.ts'
import type { TransportResponse } from '../connection/transport.ts'
import { Entry, OCTET_STREAM } from '../entries/entry.ts'
import { entryOfJson, isStringArray, keyOfJson } from '../entries/json.ts'
import { keyOfString, type Key } from '../entries/keys.ts'

export interface Page {
  /** The entries on this page, ordered by key. */
  readonly entries: readonly Entry[]
  /**
   * With `separator`, the distinct prefixes one level down, each including the separator. For example, with the prefix
   * `a/` and the separator `/`, the keys `a/b/1` and `a/b/2` appear here once, as `a/b/`.
   */
  readonly prefixes: readonly Key[]
  /** Store revision of the page. */
  readonly revision: number
  /** Pass this to read the next page. Undefined on the last page. */
  readonly cursor: string | undefined
}

/** The `Accept` header of a request for a page. */
export const PAGE_TYPES = `${BINARY_PAGE}, application/json;q=0.5`

export function parsePage(response: TransportResponse, keysOnly: boolean): Page {
  const type = header(response, 'content-type')?.split(';', 1)[0]!.trim().toLowerCase()
  const page = type === BINARY_PAGE ? parseBinaryPage(response, keysOnly) : parseJsonPage(response, keysOnly)
  requiredNumber(response, 'quorate-revision')
  return page
}

function parseBinaryPage(response: TransportResponse, keysOnly: boolean): Page {
  expectStatus(response, 200)
  const page = decoded(response)
  if (page.keysOnly && !keysOnly) throw unexpected(response, 'the page has no values')
  const { revision, cursor, entries, prefixes } = page
  // Other conversions of the text can also leave a page that decodes.
  if (revision > requiredNumber(response, 'quorate-revision') || /[^!-~]/.test(cursor ?? ''))
    throw unexpected(response, 'the page has an impossible revision or cursor')
  const keys = prefixes.map(keyOfString)
  return {
    entries: entries.map(entryOfPage),
    // JSON lists the prefixes that are not text separately, and the order must not depend on the node's release.
    prefixes: [...keys.filter((key) => typeof key === 'string'), ...keys.filter((key) => typeof key !== 'string')],
    revision,
    cursor,
  }
}

function decoded(response: TransportResponse): BinaryPage<PageEntry> {
  // Such a page can still decode, with wrong revisions, because a replacement character is valid within a varint.
  if (isUtf8(response.body) && Buffer.from(response.body).includes('\ufffd'))
    throw unexpected(response, 'the page seems to have been converted to text')
  try {
    return decodePage(response.body)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw unexpected(response, `the body is not a page of a listing: ${error.message}`)
  }
}

function entryOfPage(entry: PageEntry): Entry {
  const { origin } = entry
  return new Entry({
    key: keyOfString(entry.key),
    value: entry.value,
    contentType: entry.contentType || OCTET_STREAM,
    revision: entry.modRevision,
    createRevision: entry.createRevision,
    version: entry.version,
    lease: entry.lease || undefined,
    ttlMs: entry.ttlMs,
    modifiedAt: origin && new Date(origin.atMs),
    modifiedBy: origin?.client || undefined,
    note: origin?.note || undefined,
  })
}

/** Listings can be large, so their entries are read directly instead of being copied by `parseDocument`. */
function parseJsonPage(response: TransportResponse, keysOnly: boolean): Page {
  const { revision, entries, prefixes = [], prefixes64 = [], more, cursor } = successfulJson(response)
  if (!isCount(revision) || !Array.isArray(entries) || typeof more !== 'boolean')
    throw unexpected(response, 'the body is not a page of a listing')
  if (!isStringArray(prefixes) || !isStringArray(prefixes64)) rejectField(response, 'prefixes')
  const options = { keysOnly }
  return {
    entries: (entries as readonly unknown[]).map((entry) => {
      const read = isObject(entry) ? entryOfJson(entry, undefined, options) : undefined
      return read ?? rejectField(response, 'entries')
    }),
    prefixes: [...prefixes, ...prefixes64.map((key64) => keyOfJson({ key64 }) ?? rejectField(response, 'prefixes64'))],
    revision,
    cursor: nextCursor(response, { more, cursor }),
  }
}
