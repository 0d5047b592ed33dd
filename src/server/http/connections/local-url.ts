// Returns the local URL to which a client connected.
import { isEncrypted } from './tls-acceptor.ts'
import type { HttpConnection } from '../exchange.ts'

export function localUrl(socket: HttpConnection): string {
  const { localAddress = '127.0.0.1', localPort = 0 } = socket
  const address = localAddress.replace(/^::ffff:/, '')
  const host = address.includes(':') ? `[${address}]` : address
  return `${isEncrypted(socket) ? 'https' : 'http'}://${host}:${localPort}`
}
