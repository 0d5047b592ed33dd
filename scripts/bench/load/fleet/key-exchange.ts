// Selects the key exchange of this process's TLS connections, and records their handshakes. The default depends
// on the OpenSSL configuration, and groups differ severalfold in the CPU time of a handshake.
import { syncBuiltinESMExports } from 'node:module'
import tls from 'node:tls'
import { monotonicMs } from '../commands.ts'

export const TLS_GROUP = 'X25519'

export interface HandshakeLog {
  /** The groups that full handshakes have negotiated. */
  readonly groups: ReadonlySet<string>
  /** When each handshake was completed, including those that resumed a session. */
  readonly timesMs: readonly number[]
}

/** Returns a log that receives every later handshake. Neither client library exposes its sockets. */
export function pinKeyExchange(): HandshakeLog {
  const groups = new Set<string>()
  const timesMs: number[] = []
  const { connect } = tls
  const recordingConnect = (...args: Parameters<typeof connect>): tls.TLSSocket => {
    const socket = connect(...args)
    return socket.prependOnceListener('secureConnect', () => {
      timesMs.push(monotonicMs())
      if (socket.isSessionReused()) return
      groups.add((socket.getEphemeralKeyInfo() as tls.EphemeralKeyInfo | null)?.name ?? 'an unknown group')
    })
  }
  Object.assign(tls, { DEFAULT_ECDH_CURVE: TLS_GROUP, connect: recordingConnect })
  syncBuiltinESMExports()
  return { groups, timesMs }
}
