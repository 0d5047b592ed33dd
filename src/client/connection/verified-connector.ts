// Asks the server of each new connection which store it belongs to, before the connection carries a token or a request.
// The question is sent on the connection itself, because another connection could reach another server.
import type { Socket } from 'node:net'
import { splitEndpoint } from './endpoint-address.ts'
import { clearTimeout, setTimeout } from './real-timers.ts'
import { header } from './responses.ts'
import type { ExpectedStore, ResponseHeaders } from './store-tracking.ts'
import type { Connect } from './tls.ts'

const LIMITS = { responseMs: 10_000, headerBytesMax: 16_384 } as const

export function verifiedConnector(connect: Connect, origin: string, store: ExpectedStore): Connect {
  const basePath = store.endpoints.map(splitEndpoint).find((endpoint) => endpoint.origin === origin)?.basePath ?? ''
  const request = `HEAD ${basePath}/version HTTP/1.1\r\nhost: ${new URL(origin).host}\r\n\r\n`
  const handOver = async (socket: Socket, ...[target, done]: Parameters<Connect>): Promise<void> => {
    try {
      const response = await exchange(socket, request)
      await store.check(response)
      if (response.status !== 503 && header(response, 'connection')?.toLowerCase() === 'close') {
        // A proxy without keep-alive, or a node that requires TLS, allows one request. The next connection is trusted.
        socket.destroy()
        return connect(target, done)
      }
      if (socket.destroyed || header(response, 'connection') === 'close')
        throw new Error(`the node responded with status ${response.status} and closed the connection`)
    } catch (error) {
      socket.destroy()
      return done(error as Error, null)
    }
    done(null, socket.ref())
  }
  return (target, done) =>
    connect(target, (...[failure, socket]) =>
      failure === null ? void handOver(socket, target, done) : done(failure, null),
    )
}

/** Sends a request whose response has no body. It does not keep the process alive, because `close` cannot cancel it. */
function exchange(socket: Socket, request: string): Promise<ResponseHeaders & { readonly status: number }> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => socket.destroy(new Error('the server did not respond')), LIMITS.responseMs).unref()
    let text = ''
    const onClose = (): void => {
      clearTimeout(timer)
      reject(new Error('the server closed the connection without an HTTP response'))
    }
    const onReadable = (): void => {
      for (let chunk; (chunk = socket.read() as Buffer | null) !== null;) text += chunk.toString('latin1')
      const end = text.indexOf('\r\n\r\n')
      if (end === -1 && text.length > LIMITS.headerBytesMax) socket.destroy()
      if (end === -1) return
      clearTimeout(timer)
      socket.off('readable', onReadable).off('close', onClose)
      const [statusLine = '', ...lines] = text.slice(0, end).split('\r\n')
      const fields = lines.map((line) => /^([^:]*):?\s*(.*?)\s*$/.exec(line) ?? [])
      const headers = Object.fromEntries(fields.map(([, name = '', value]) => [name.toLowerCase(), value]))
      resolve({ status: Number(statusLine.split(' ')[1]), headers })
    }
    socket.unref().on('error', reject).on('close', onClose).on('readable', onReadable).write(request)
  })
}
