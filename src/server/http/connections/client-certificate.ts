// Validates the client certificate of a TLS connection. `socket.authorized` is not sufficient: Node.js sets it for
// every resumed TLS 1.3 session that has no certificate, and a resumed session keeps the result of the first handshake
// even if the certificate has since expired.
import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import { UNTRUSTED_HINTS } from '../../../tls/verification.ts'

const CERTIFICATE_REQUIRED = 'This node requires a client certificate from a trusted CA (--tls-client-ca)'

export function clientCertificateOf(socket: TLSSocket): X509Certificate | undefined {
  const certificate = socket.getPeerCertificate() as Partial<DetailedPeerCertificate> | null
  return certificate?.raw && new X509Certificate(certificate.raw)
}

/**
 * Returns the client's certificate and its CAs. Call it once per connection. `getPeerX509Certificate` leaks the CAs
 * that the client sent on Node.js 20 and 22, so it is used only where the other method would never return.
 */
export function certificatesSentOn(socket: TLSSocket, hasIssuerCycle: boolean): X509Certificate[] {
  if (hasIssuerCycle) {
    const sent: X509Certificate[] = []
    for (let next = socket.getPeerX509Certificate(); next !== undefined; next = next.issuerCertificate) sent.push(next)
    return sent
  }
  const chain = new Set<Buffer>()
  let next: Partial<DetailedPeerCertificate> | null | undefined = socket.getPeerCertificate(true)
  // A root certificate is its own issuer.
  for (; next?.raw !== undefined && !chain.has(next.raw); next = next.issuerCertificate) chain.add(next.raw)
  return Array.from(chain, (raw) => new X509Certificate(raw))
}

/** Returns an error message, or undefined if the certificate is currently valid. */
export function certificateProblem(socket: TLSSocket, certificate: X509Certificate | undefined): string | undefined {
  if (certificate === undefined)
    return `${CERTIFICATE_REQUIRED}, but the client sent none. With the CLI, use --cert and --key.`
  if (Date.parse(certificate.validTo) <= Date.now())
    return `${CERTIFICATE_REQUIRED}, but the client's certificate expired on ${certificate.validTo}.`
  if (socket.authorized) return undefined
  const error: unknown = socket.authorizationError
  const code = error instanceof Error ? ((error as NodeJS.ErrnoException).code ?? error.message) : String(error)
  return `${CERTIFICATE_REQUIRED}, but the client's certificate was rejected: ${code}${HINTS[code] ?? ''}.`
}

const HINTS: Readonly<Record<string, string>> = {
  ...UNTRUSTED_HINTS,
  CERT_HAS_EXPIRED: '. One of its CAs has expired',
  CERT_NOT_YET_VALID: ". By the node's clock, it or one of its CAs is not valid yet",
}
