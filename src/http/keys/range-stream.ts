// Streams a whole range as lines of JSON, at one revision. It reads page by page as the client takes them, so the memory does not depend on
// the size of the range. A listing that fails ends within a line and breaks the connection: over HTTP/1.0, which nginx may speak to its
// upstream, the end of the connection is the only end of an answer.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { writePieces } from '../../budget/output.ts'
import { nextPageWithin } from '../../budget/reads.ts'
import type { EntryStream, ListedItem, ListRequest, ReadOptions } from '../../node/facade.ts'
import { NDJSON } from '../parsing/accept.ts'
import type { HttpContext } from '../context.ts'
import { isRefusal } from '../answers/edge.ts'
import type { Edge } from '../answers/edge.ts'
import { listedLine } from '../answers/entry-json.ts'
import type { EntryShape } from '../answers/entry-json.ts'
import { stalenessHeaders } from '../parsing/read-options.ts'
import type { Registration } from '../connections/streams.ts'

/**
 * How each line ends. The end of the last line is held back until the next page, or until the listing is complete: if the connection or
 * the process ends before, the last line is not valid JSON.
 */
const LINE_END = '}\n'

export function streamRange(
  context: HttpContext,
  request: FastifyRequest,
  reply: FastifyReply,
  listing: ListRequest,
  shape: EntryShape,
  options: ReadOptions,
): void {
  const { edge, streams } = context
  const { timeoutMs } = options
  // A listing ends by itself, also during shutdown. If the client disconnects, its reservation is closed.
  const registration = streams.register(request, { onGone: () => {}, onDrain: () => {} })
  edge.nodeFor(request).stream(listing, options, (outcome) => {
    if (isRefusal(outcome)) {
      registration.leave()
      edge.fail(request, reply, outcome)
      return
    }
    const isNow = listing.revision === undefined
    const encode: Encode = (items) =>
      Buffer.from(items.map((item) => listedLine(edge.node, item, shape, isNow)).join(''))
    void send(edge, reply, outcome, { encode, timeoutMs }, registration)
  })
}

type Encode = (items: readonly ListedItem[]) => Buffer

/** Never rejects: errors end the response. `timeoutMs` limits the wait for memory before the response begins. */
async function send(
  edge: Edge,
  reply: FastifyReply,
  stream: EntryStream,
  { encode, timeoutMs }: { readonly encode: Encode; readonly timeoutMs: number },
  registration: Registration,
): Promise<void> {
  const { request, raw: response } = reply
  const memory = edge.memory.of(reply)
  const nextLines = (waitMs: number) => nextPageWithin(memory, stream, waitMs, encode, (lines) => lines.length)
  try {
    const headers = edge.head(Math.max(stream.revision, stream.listedRevision))
    headers.push('Content-Type', NDJSON, 'Cache-Control', 'no-store', ...stalenessHeaders(stream.stalenessMs))
    // Read the first page before sending the headers, so that its error can be a problem document.
    let lines = await nextLines(timeoutMs)
    reply.hijack()
    // Node sends the headers with the first lines. Headers alone, followed by the end of the connection, would look like an empty listing.
    request.record?.answered()
    if (memory.isClosed) return
    response.writeHead(200, headers)
    let held = ''
    while (lines !== undefined) {
      // A search has pages without an item.
      if (lines.length > 0) {
        if (!(await writePieces(memory, response, [held, lines.subarray(0, -LINE_END.length)]))) return
        held = LINE_END
      }
      memory.release(lines.length)
      // The page must not stay in memory during the wait for the next one.
      lines = undefined
      lines = await nextLines(Infinity)
    }
    edge.end(reply, held)
  } catch (error) {
    if (!memory.isClosed) edge.fail(request, reply, error)
  } finally {
    registration.leave()
    await stream.close().catch((error: unknown) => edge.report(error))
  }
}
