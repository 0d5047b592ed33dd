// Explains why OpenSSL could not link a certificate to a trusted CA. This module has no imports, because health checks
// also load it.

const NOT_SENT =
  '. If that CA is already trusted, an intermediate certificate is missing: it must follow the certificate in its file'

/** By error code, a sentence to append to the message about an untrusted CA. */
export const UNTRUSTED_HINTS: Readonly<Record<string, string>> = {
  // The verifier cannot tell an unknown root from an intermediate that was not sent.
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: NOT_SENT,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: NOT_SENT,
  UNABLE_TO_GET_ISSUER_CERT:
    '. The CA file has its intermediate CA, but not the root. Add that root, or remove all self-signed certificates',
  SELF_SIGNED_CERT_IN_CHAIN: '',
  DEPTH_ZERO_SELF_SIGNED_CERT: '',
  CERT_SIGNATURE_FAILURE: '',
}
