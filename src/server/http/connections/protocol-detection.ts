// Peeks at the first bytes of a connection to detect its protocol, without consuming them.
import type { Socket } from 'node:net'
import { HTTP_LIMITS } from '../limits.ts'

/** The preface that a client sends to start HTTP/2 with prior knowledge (RFC 9113, section 3.4). */
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
/** Fewer bytes are ambiguous, because some HTTP/1.1 methods also start with `PR`. */
const DECISIVE_BYTES = 4

/** Returns undefined if there are too few bytes to decide. */
export function isHttp2Preface(bytes: Buffer): boolean | undefined {
  const length = Math.min(bytes.length, PREFACE.length)
  if (bytes.compare(PREFACE, 0, length, 0, length) !== 0) return false
  return length < DECISIVE_BYTES ? undefined : true
}

interface PeekOptions {
  /** Whether these bytes are sufficient to decide. */
  readonly isEnough: (bytes: Buffer) => boolean
  /** Called with the socket paused and the bytes pushed back. */
  readonly onBytes: (bytes: Buffer) => void
  /** Called if too few bytes arrive before the timeout. */
  readonly onRequestTimeout: (socket: Socket) => void
}

export function peekBytes(socket: Socket, { isEnough, onBytes, onRequestTimeout }: PeekOptions): void {
  let seen: Buffer | undefined
  const onData = (bytes: Buffer): void => {
    seen = seen === undefined ? bytes : Buffer.concat([seen, bytes])
    if (!isEnough(seen)) return
    leave()
    socket.pause()
    socket.unshift(seen)
    onBytes(seen)
  }
  const onEnd = (): void => void socket.end()
  const onError = (): void => void socket.destroy()
  const onTimeout = (): void => {
    leave()
    onRequestTimeout(socket)
  }
  const leave = (): void => {
    socket.setTimeout(0)
    socket.removeListener('data', onData)
    socket.removeListener('end', onEnd)
    socket.removeListener('error', onError)
    socket.removeListener('timeout', onTimeout)
  }
  socket.setTimeout(HTTP_LIMITS.headersTimeoutMs)
  socket.on('data', onData)
  socket.on('end', onEnd)
  socket.on('error', onError)
  socket.on('timeout', onTimeout)
}
