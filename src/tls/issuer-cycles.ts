// Guards against CAs that have signed each other, as in a rollover. `getPeerCertificate(true)` follows the issuers of a
// certificate through the trusted CAs until one is self-signed, so with such CAs it never returns.
import type { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'

/** Errs towards true, because OpenSSL's choice among several matching issuers cannot be predicted. */
export function hasIssuerCycle(trusted: readonly X509Certificate[]): boolean {
  const mayLeadTo = (one: X509Certificate, other: X509Certificate): boolean =>
    one.fingerprint256 !== other.fingerprint256 && (one.issuer === other.subject || one.checkIssued(other))
  // Certificates at which the search ends are removed, until only cycles and the paths into them remain.
  for (let rest = trusted.filter((certificate) => !certificate.checkIssued(certificate)); ;) {
    const continuing = rest.filter((one) => rest.some((other) => mayLeadTo(one, other)))
    if (continuing.length === rest.length) return rest.length > 0
    rest = continuing
  }
}

/** Call it on a connecting socket. Node.js would request the server's issuers, although it checks only the name. */
export function omitIssuers(socket: Socket): void {
  if (!(socket instanceof TLSSocket)) return
  const getPeerCertificate = socket.getPeerCertificate.bind(socket)
  Object.assign(socket, { getPeerCertificate: () => getPeerCertificate(false) })
}
