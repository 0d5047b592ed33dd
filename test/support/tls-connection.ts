// Raw HTTP over TLS, for tests of the port.
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls'
import { onTestFinished } from 'vitest'
import { RawConnection } from './raw-http.ts'

/** Rejects if the handshake fails. */
export async function openTls(port: number, options: ConnectionOptions) {
  const socket = await new Promise<TLSSocket>((resolve, reject) => {
    const opened = connect({ port, host: '127.0.0.1', ...options })
    opened.once('secureConnect', () => resolve(opened))
    opened.once('error', reject)
  })
  const connection = RawConnection.over(socket)
  onTestFinished(() => connection.close())
  return { socket, connection }
}
