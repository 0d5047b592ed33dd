// Explains common TLS failures and how to fix them. This module has no imports, because health checks also load it.

const UNKNOWN_CA =
  'its certificate comes from a CA that this client does not know. Give the certificate of that CA: the option tls.ca, or --ca of commands'
const NO_TLS = 'this port speaks no TLS. Use http://, or start the node with --tls-cert'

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
  CERT_HAS_EXPIRED: 'its certificate has expired: renew it, or correct the clock of this machine',
  CERT_NOT_YET_VALID: 'its certificate is not valid yet: correct the clock of this machine, or wait',
}

/** Explains why the TLS handshake failed and what to do. Returns undefined for other errors, which may be transient. */
export function tlsAdvice(error: unknown): string | undefined {
  const { code, reason } = (error ?? {}) as { readonly code?: unknown; readonly reason?: unknown }
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `its certificate is for other names: ${String(reason)} Use one of them, or a certificate with this one`
  return typeof code === 'string' && Object.hasOwn(ADVICE, code) ? ADVICE[code] : undefined
}
