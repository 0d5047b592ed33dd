// Explains common TLS failures and how to fix them. This module has no imports, because health checks also load it.

const UNKNOWN_CA =
  'its certificate is signed by an untrusted CA. Pass the CA certificate with the option tls.ca, or with --ca in the CLI'
const NO_TLS = 'this port does not use TLS. Use http://, or start the node with --tls-cert'

/** Node.js and OpenSSL error codes for a certificate signed by an untrusted CA. */
const UNKNOWN_CA_CODES = [
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'CERT_SIGNATURE_FAILURE',
]
/** Error codes for a port that does not use TLS. */
const NO_TLS_CODES = ['ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG']

/** Maps the error codes of the two most common mistakes to the given advice. */
export const adviceByCode = (unknownCa: string, noTls: string): Readonly<Record<string, string>> =>
  Object.fromEntries([
    ...UNKNOWN_CA_CODES.map((code) => [code, unknownCa] as const),
    ...NO_TLS_CODES.map((code) => [code, noTls] as const),
  ])

const ADVICE: Readonly<Record<string, string>> = {
  ...adviceByCode(UNKNOWN_CA, NO_TLS),
  CERT_HAS_EXPIRED: "its certificate has expired. Renew it, or check this machine's clock",
  CERT_NOT_YET_VALID: "its certificate is not valid yet. Check this machine's clock, or wait",
}

/** Explains why the TLS handshake failed and what to do. Returns undefined for other errors, which may be transient. */
export function tlsAdvice(error: unknown): string | undefined {
  const { code, reason } = (error ?? {}) as { readonly code?: unknown; readonly reason?: unknown }
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `its certificate does not cover this host name${typeof reason === 'string' ? ` (${reason})` : ''}. Connect by a name in the certificate, or reissue it with this name`
  return typeof code === 'string' && Object.hasOwn(ADVICE, code) ? ADVICE[code] : undefined
}
