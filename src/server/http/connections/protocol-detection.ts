// Waits for the first bytes of a connection, which tell what it speaks. They can be read again afterwards.
import type { Socket } from 'node:net'
import { HTTP_LIMITS } from '../limits.ts'

/** A client that speaks HTTP/2 without asking first begins with it (RFC 9113, section 3.4). */
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
/** `PR` also begins the methods of other requests. */
const DECISIVE_BYTES = 4

/** Undefined while there are too few bytes to tell. */
export function isHttp2Preface(bytes: Buffer): boolean | undefined {
  const length = Math.min(bytes.length, PREFACE.length)
  if (bytes.compare(PREFACE, 0, length, 0, length) !== 0) return false
  return length < DECISIVE_BYTES ? undefined : true
}

interface PeekOptions {
  /** Whether these bytes tell enough. */
  readonly isEnough: (bytes: Buffer) => boolean
  /** The socket is paused, and its bytes can be read again. */
  readonly onBytes: (bytes: Buffer) => void
  /** Nothing that tells enough has come for a while. */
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
