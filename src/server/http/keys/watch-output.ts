// Writes the small chunks of watch streams directly to their sockets. A reply sends a chunk as three or four writes,
// which costs about as much as the system call. Here the chunk is framed once for all streams that receive it, and all
// chunks for one socket in the same tick share a system call.
import type { Socket } from 'node:net'
import { ownBytes } from '../../../lib/bytes.ts'
import type { HttpReply } from '../exchange.ts'

/** The sockets that are corked until the end of this tick. */
let corked: Socket[] = []
/** Consecutive writes usually have the same chunk. */
let latest: { readonly chunk: string | Buffer; readonly framed: Buffer } | undefined

const CRLF = Buffer.from('\r\n')

/** Like `reply.write`, after the headers have been flushed. The chunk must not be empty. */
export function writeShared(reply: HttpReply, chunk: string | Buffer): boolean {
  const socket = reply.chunkedSocket
  // The reply handles a socket that is filling up, because it must emit `drain`.
  if (socket === undefined || 2 * (socket.writableLength + chunk.length) >= socket.writableHighWaterMark)
    return reply.write(chunk)
  if (latest?.chunk !== chunk) latest = { chunk, framed: frame(typeof chunk === 'string' ? Buffer.from(chunk) : chunk) }
  corkForTick(socket)
  socket.write(latest.framed)
  return true
}

/** Combines the writes to this socket until the end of the tick. */
export function corkForTick(socket: Socket): void {
  if (socket.writableCorked > 0) return
  socket.cork()
  if (corked.push(socket) === 1) process.nextTick(uncorkAll)
}

function uncorkAll(): void {
  const sockets = corked
  corked = []
  for (const socket of sockets) socket.uncork()
}

const frame = (bytes: Buffer): Buffer =>
  ownBytes(Buffer.concat([Buffer.from(`${bytes.length.toString(16)}\r\n`), bytes, CRLF]))
