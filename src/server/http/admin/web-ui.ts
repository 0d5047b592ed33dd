// Serves the web UI: its files under /ui/, and its index page at / for browsers. The composition root provides the
// files.
import { QuorateError } from '../../../api/errors.ts'
import { asBuffer } from '../../../lib/bytes.ts'
import { preferredType } from '../parsing/accept.ts'
import type { RouteHandler } from '../context.ts'
import type { Responder } from '../responses/responder.ts'
import { parseQuery } from '../parsing/query.ts'
import { uiFileOf, queryOf } from '../parsing/target.ts'
import type { FlatHeaders, HttpReply, HttpRequest } from '../exchange.ts'

export interface UiFile {
  readonly type: string
  readonly bytes: Uint8Array
  /** The gzip-compressed content, if available. */
  readonly gzip: Uint8Array | undefined
  /** Changes whenever the content changes. */
  readonly version: string
  /** The value of the `Content-Security-Policy` header. */
  readonly policy: string
}

/** Looks up a file of the web UI by name. Resolves with undefined if there is no such file. */
export type FindUiFile = (name: string) => Promise<UiFile | undefined>

const INDEX = 'index.html'

const REVALIDATE = 'no-cache'
/** One year, the longest that caches keep a file. */
const IMMUTABLE = 'public, max-age=31536000, immutable'

/**
 * GET /ui/<name>. If the URL contains the file's current version, the browser may cache it indefinitely. A different
 * version means that the page came from a node that runs another release behind the same address. This node's file is
 * still returned, but must not be cached under that URL.
 */
export const uiFileRoute =
  (responder: Responder, find: FindUiFile): RouteHandler =>
  (request, reply) => {
    const target = request.target
    const version = parseQuery(queryOf(target), ['v']).get('v')
    find(uiFileOf(target)).then(
      (file) =>
        responder.guarded(request, reply, () => {
          if (file === undefined) throw new QuorateError('NOT_FOUND', 'The web UI has no such file.')
          sendFile(responder, request, reply, file, version === file.version ? IMMUTABLE : REVALIDATE)
        }),
      (error: unknown) => responder.fail(request, reply, error),
    )
  }

/**
 * Serves the index page to browsers, which list text/html in `Accept`, and delegates all other requests to `otherwise`.
 */
export const uiIndexOr =
  (responder: Responder, find: FindUiFile, otherwise: RouteHandler): RouteHandler =>
  (request, reply) => {
    if (preferredType(request.headers.accept, ['text/html', 'application/json']) !== 'text/html') {
      otherwise(request, reply)
      return
    }
    find(INDEX).then(
      (file) =>
        responder.guarded(request, reply, () => {
          if (file === undefined) otherwise(request, reply)
          else
            sendFile(responder, request, reply, withPathPrefix(request.headers['x-forwarded-prefix'], file), REVALIDATE)
        }),
      (error: unknown) => responder.fail(request, reply, error),
    )
  }

/** Rewrites the index page for a reverse proxy that serves this node under `path` (X-Forwarded-Prefix). */
function withPathPrefix(path: string | string[] | undefined, file: UiFile): UiFile {
  if (typeof path !== 'string' || !/^(?:\/[\w.~-]+)+\/?$/.test(path)) return file
  const html = asBuffer(file.bytes)
    .toString('utf8')
    .replace('href="/ui/', `href="${path.replace(/\/$/, '')}/ui/`)
  const bytes = Buffer.from(html)
  return { ...file, bytes, gzip: undefined }
}

function sendFile(responder: Responder, request: HttpRequest, reply: HttpReply, file: UiFile, caching: string): void {
  const { 'accept-encoding': encodings, 'if-none-match': known } = request.headers
  const headers: FlatHeaders = responder.head(undefined)
  // The ETag is weak because both encodings share it.
  const tag = `"${file.version}"`
  headers.push('ETag', `W/${tag}`, 'Cache-Control', caching, 'Vary', 'Accept, Accept-Encoding')
  if (known?.includes(tag) === true) {
    responder.finish(reply, 304, headers, undefined)
    return
  }
  headers.push('Content-Type', file.type, 'X-Content-Type-Options', 'nosniff')
  headers.push('Content-Security-Policy', file.policy, 'Referrer-Policy', 'no-referrer', 'X-Frame-Options', 'DENY')
  const { bytes, gzip } = file
  const isZipped = gzip !== undefined && /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?(?:,|$))/.test(encodings ?? '')
  if (isZipped) headers.push('Content-Encoding', 'gzip')
  responder.finish(reply, 200, headers, isZipped ? gzip : bytes)
}
