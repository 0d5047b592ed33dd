// Validates the client certificate of a TLS connection. `socket.authorized` is not sufficient: Node.js sets it for
// every resumed TLS 1.3 session that has no certificate, and a resumed session keeps the result of the first handshake
// even if the certificate has since expired.
import { TLSSocket } from 'node:tls'

const CERTIFICATE_REQUIRED = 'This node requires a client certificate from a trusted CA (--tls-client-ca)'

/** Returns an error message, or undefined if the certificate is currently valid. */
export function certificateProblem(socket: TLSSocket): string | undefined {
  const certificate = socket.getPeerX509Certificate()
  if (certificate === undefined)
    return `${CERTIFICATE_REQUIRED}, but the client sent none. With the CLI, use --cert and --key.`
  if (Date.parse(certificate.validTo) <= Date.now())
    return `${CERTIFICATE_REQUIRED}, but the client's certificate expired on ${certificate.validTo}.`
  if (socket.authorized) return undefined
  const error: unknown = socket.authorizationError
  const reason = error instanceof Error ? ((error as NodeJS.ErrnoException).code ?? error.message) : String(error)
  return `${CERTIFICATE_REQUIRED}, but the client's certificate was rejected: ${reason}.`
}

/** Caches the common name and expiry of each connection's certificate, because parsing it costs more than a request. */
const subjects = new WeakMap<TLSSocket, { readonly name: string | undefined; readonly expiresAtMs: number }>()

/**
 * Returns the common name of a currently valid certificate, or undefined if there is none or it has several common
 * names.
 */
export function commonNameOf(connection: unknown): string | undefined {
  if (!(connection instanceof TLSSocket)) return undefined
  let subject = subjects.get(connection)
  if (subject === undefined) {
    const certificate = certificateProblem(connection) === undefined ? connection.getPeerX509Certificate() : undefined
    const name: unknown = certificate?.toLegacyObject().subject?.CN
    subject = { name: typeof name === 'string' ? name : undefined, expiresAtMs: Date.parse(certificate?.validTo ?? '') }
    subjects.set(connection, subject)
  }
  return Date.now() < subject.expiresAtMs ? subject.name : undefined
}
