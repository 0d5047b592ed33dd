// Whether the client of a TLS connection has a valid certificate, and what to tell it otherwise. `socket.authorized` alone does not say so: Node.js
// sets it for each resumed session of TLS 1.3 without a certificate, and a resumed session keeps the verdict of the first handshake, also when the
// certificate has expired since.
import { TLSSocket } from 'node:tls'

const CERTIFICATE_REQUIRED = 'This node needs a client certificate from a CA that it trusts (--tls-client-ca)'

/** Undefined if the certificate is valid now. */
export function certificateProblem(socket: TLSSocket): string | undefined {
  const certificate = socket.getPeerX509Certificate()
  if (certificate === undefined)
    return `${CERTIFICATE_REQUIRED}, and this client has sent none. Commands take it as --cert and --key.`
  if (Date.parse(certificate.validTo) <= Date.now())
    return `${CERTIFICATE_REQUIRED}, and that of this client has expired: it was valid until ${certificate.validTo}.`
  if (socket.authorized) return undefined
  const error: unknown = socket.authorizationError
  const reason = error instanceof Error ? ((error as NodeJS.ErrnoException).code ?? error.message) : String(error)
  return `${CERTIFICATE_REQUIRED}, and does not accept that of this client: ${reason}.`
}

/** The common name of each connection's certificate, and when that expires. Parsing it takes longer than a request. */
const subjects = new WeakMap<TLSSocket, { readonly name: string | undefined; readonly expiresAtMs: number }>()

/** The common name of a certificate that is valid now. Undefined without one, or if it has several common names. */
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
