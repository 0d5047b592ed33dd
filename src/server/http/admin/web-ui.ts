// Serves the web UI: its files under /ui/, and its index page at / for browsers. The composition root provides the
// files.
import { QuorateError } from '../../../api/errors.ts'
import type { EndpointCall, UiFile } from '../context.ts'
import { endpoint } from '../endpoint.ts'
import { preferredType } from '../parsing/accept.ts'
import * as param from '../parsing/parameters.ts'
import { parseQuery } from '../parsing/query.ts'
import { queryOf } from '../parsing/target.ts'
import type { FlatHeaders } from '../exchange.ts'

const LINKS = {
  openapi: '/v1/openapi.json',
  status: '/v1/status',
  cluster: '/v1/cluster',
  livez: '/livez',
  readyz: '/readyz',
  version: '/version',
}

const INDEX = 'index.html'

const REVALIDATE = 'no-cache'
/** One year, the longest that caches keep a file. */
const IMMUTABLE = 'public, max-age=31536000, immutable'

export const webUiEndpoints = [
  endpoint({
    method: 'GET',
    path: '/',
    operationId: 'getRoot',
    summary: 'List links to other paths. Clients that accept text/html receive the web UI',
    permission: 'none',
    isLenient: true,
    responses: {
      200: { description: 'The links or the web UI', json: 'RootAnswer', types: ['text/html'] },
      304: { description: 'The web UI has not changed' },
    },
    responseHeaders: { ETag: 'The version of the web UI' },
    handle(call) {
      const { headers } = call.request
      if (preferredType(headers.accept, ['text/html', 'application/json']) !== 'text/html') return sendLinks(call)
      withFile(call, INDEX, (file) => {
        if (file === undefined) sendLinks(call)
        else sendFile(call, file, REVALIDATE)
      })
    },
  }),
  // If the URL contains the file's current version, the browser may cache it indefinitely. A different version means
  // that the page came from a node that runs another release behind the same address. This node's file is still
  // returned, but must not be cached under that URL.
  endpoint({
    method: 'GET',
    path: '/ui/{file}',
    summary: 'Read a file of the web UI',
    permission: 'none',
    isUnlisted: true,
    parameters: { v: param.text('The version of the file') },
    responses: { 200: { description: 'The file' } },
    handle: (call) =>
      withFile(call, call.subject, (file) => {
        if (file === undefined) throw new QuorateError('NOT_FOUND', 'The web UI has no such file.')
        sendFile(call, file, call.query.get('v') === file.version ? IMMUTABLE : REVALIDATE)
      }),
  }),
]

function withFile(call: EndpointCall, name: string, then: (file: UiFile | undefined) => void): void {
  const { findUiFile } = call.context.services
  if (findUiFile === undefined) then(undefined)
  else call.responder.whenResolved(call.request, call.reply, findUiFile(name), then)
}

function sendLinks({ context, responder, request, reply }: EndpointCall): void {
  parseQuery(queryOf(request.target), [])
  const { versions, stores } = context.services
  responder.json(reply, 200, { name: 'quorate', version: versions.release, links: LINKS, store: stores?.self })
}

function sendFile({ responder, request, reply }: EndpointCall, file: UiFile, caching: string): void {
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
