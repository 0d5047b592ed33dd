// Selects the key exchange of this process's TLS connections, and records the groups that they negotiate. The default
// depends on the OpenSSL configuration, and groups differ severalfold in the CPU time of a handshake.
import { syncBuiltinESMExports } from 'node:module'
import tls from 'node:tls'

export const TLS_GROUP = 'X25519'

/** Returns a set that receives the group of every later handshake. Neither client library exposes its sockets. */
export function pinKeyExchange(): ReadonlySet<string> {
  const groups = new Set<string>()
  const { connect } = tls
  const recordingConnect = (...args: Parameters<typeof connect>): tls.TLSSocket => {
    const socket = connect(...args)
    return socket.prependOnceListener('secureConnect', () => {
      if (socket.isSessionReused()) return
      groups.add((socket.getEphemeralKeyInfo() as tls.EphemeralKeyInfo | null)?.name ?? 'an unknown group')
    })
  }
  Object.assign(tls, { DEFAULT_ECDH_CURVE: TLS_GROUP, connect: recordingConnect })
  syncBuiltinESMExports()
  return groups
}
