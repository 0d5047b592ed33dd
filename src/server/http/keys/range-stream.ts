// Streams an entire range as NDJSON at a single revision. Pages are read as the client consumes them, so memory use
// does not depend on the size of the range. A failed listing stops in the middle of a line and aborts the connection.
// Otherwise it would look complete over HTTP/1.0, which nginx may use upstream and in which closing the connection
// marks the end of the response.
import { isAscii } from 'node:buffer'
import { writePieces } from '../../budget/output.ts'
import type { ReservedStream } from '../../budget/values.ts'
import type { ListedItem, ListRequest, NodeReadOptions } from '../../../node/facade.ts'
import { NDJSON } from '../parsing/accept.ts'
import type { HttpContext } from '../context.ts'
import { isQuorateError, type Responder } from '../responses/responder.ts'
import { listedTtlMs, prefixText, type EntryShape } from '../responses/entry-json.ts'
import { jsonFormat, ListingJson } from '../responses/listing-json.ts'
import { escapeLineBreaks, streamTypeOf, UNTRANSFORMED } from '../responses/line-streams.ts'
import { stalenessHeaders } from '../parsing/read-options.ts'
import type { StreamRegistration } from '../connections/streams.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'

/**
 * The last two bytes of every line. They are withheld from the last line sent until the next page is ready or the
 * listing is complete, so that a truncated listing always ends in invalid JSON.
 */
const LINE_END = '}\n'

export function streamRange(
  context: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  listing: ListRequest,
  shape: EntryShape,
  options: NodeReadOptions,
): void {
  const { responder, streams } = context
  const { timeoutMs } = options
  // A listing is finite, so it is allowed to finish during shutdown. A disconnect closes its reservation.
  const registration = streams.register(request, { onGone: () => {}, onDrain: () => {} })
  const formatted = { ...listing, format: jsonFormat(shape, '\n') }
  // A client of release 0.14.0 resumes at a revision, and skips the first entry unseen. That entry must not vanish.
  const read = { ...options, isCurrent: listing.hasExpiries }
  responder.valuesFor(reply, responder.memory.of(reply)).stream(formatted, read, (outcome) => {
    if (isQuorateError(outcome)) {
      registration.leave()
      responder.fail(request, reply, outcome)
      return
    }
    const isNow = listing.hasExpiries === true
    const encode: Encode = (items) => encodeLines(responder, items, shape, isNow)
    void send(responder, reply, outcome, { encode, timeoutMs }, registration)
  })
}

type Encode = (items: readonly ListedItem[]) => Buffer

function encodeLines({ node }: Responder, items: readonly ListedItem[], shape: EntryShape, isNow: boolean): Buffer {
  const entries = items
    .filter((item) => item.kind !== 'prefix')
    .map((item) => (item.kind === 'entry' ? item.entry : item))
  const json = new ListingJson(shape, entries)
  for (const item of items) {
    if (item.kind === 'prefix') json.text(prefixText(item.prefix))
    else if (item.kind === 'entry') json.entry(item.entry, listedTtlMs(node, item.entry, isNow))
    else json.encoded(item)
    json.text('\n')
  }
  const lines = json.finish()
  // The lines are copied, because a slow reader's reservation would not cover the spare room in the encoder's buffer.
  return isAscii(lines) ? Buffer.from(lines) : Buffer.from(escapeLineBreaks(lines.toString()))
}

/**
 * Sends the listing. It never rejects, because an error ends the response instead. `timeoutMs` limits the wait for
 * memory before the response begins.
 */
async function send(
  responder: Responder,
  reply: HttpReply,
  stream: ReservedStream,
  { encode, timeoutMs }: { readonly encode: Encode; readonly timeoutMs: number },
  registration: StreamRegistration,
): Promise<void> {
  const { request } = reply
  const memory = responder.memory.of(reply)
  let isStarted = false
  let held = ''
  // Each page has its own call, because a suspended loop would keep the previous page alive without a reservation.
  const sendPage = async (): Promise<boolean> => {
    // Read the first page before sending the headers, so that an error can be sent as a problem document.
    const lines = await stream.next(isStarted ? Infinity : timeoutMs, encode, (page) => page.length)
    // A search can return empty pages.
    if (lines?.length === 0 && !memory.isClosed) return true
    if (!isStarted) request.record.responded()
    if (memory.isClosed) return false
    // Do not flush the headers early: headers followed by a closed connection would look like an empty listing.
    if (!isStarted) reply.writeHead(200, headersOf(responder, stream))
    isStarted = true
    if (lines === undefined) return false
    const isWritten = await writePieces(memory, reply, [held, lines.subarray(0, -LINE_END.length)])
    held = LINE_END
    memory.release(lines.length)
    return isWritten
  }
  try {
    while (await sendPage());
    if (!memory.isClosed) responder.end(reply, held)
  } catch (error) {
    if (!memory.isClosed) responder.fail(request, reply, error)
  } finally {
    registration.leave()
    await stream.close().catch((error: unknown) => responder.report(error))
  }
}

function headersOf(responder: Responder, { revision, listedRevision, stalenessMs }: ReservedStream): string[] {
  const headers = responder.head(Math.max(revision, listedRevision))
  return [...headers, 'Content-Type', streamTypeOf(NDJSON), ...UNTRANSFORMED, ...stalenessHeaders(stalenessMs)]
}
