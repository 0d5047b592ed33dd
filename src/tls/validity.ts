// Tells when a certificate and its issuers are valid, and when an expiry is close enough to need attention.
import type { X509Certificate } from 'node:crypto'
import { expiryNoticeMs } from '../lib/duration.ts'

/** Unix milliseconds. */
export interface Validity {
  readonly startsAtMs: number
  readonly expiresAtMs: number
}

export const validityOf = ({ validFrom, validTo }: X509Certificate): Validity => ({
  startsAtMs: Date.parse(validFrom),
  expiresAtMs: Date.parse(validTo),
})

/** Renewing by hand means a visit to every machine. */
const NOTICE_DAYS = 30

/** Also true after the expiry. The alert QuorateCertificateExpires applies the same rule. */
export const expiresSoon = ({ startsAtMs, expiresAtMs }: Validity, nowMs: number): boolean =>
  expiresAtMs - nowMs < expiryNoticeMs(expiresAtMs - startsAtMs, NOTICE_DAYS)

/** Describes why the certificate is not valid at this time, as the predicate of a sentence. */
export function validityProblem(certificate: X509Certificate, nowMs: number): string | undefined {
  const { startsAtMs, expiresAtMs } = validityOf(certificate)
  if (expiresAtMs <= nowMs) return `expired at ${certificate.validTo}`
  return startsAtMs > nowMs ? `is not valid until ${certificate.validFrom}` : undefined
}

export function isSelfSigned(certificate: X509Certificate): boolean {
  if (certificate.subject !== certificate.issuer) return false
  try {
    return certificate.verify(certificate.publicKey)
  } catch {
    // OpenSSL does not support the type of the key, so only the names can tell.
    return true
  }
}

const byExpiry = (one: X509Certificate, other: X509Certificate): number =>
  Date.parse(one.validTo) - Date.parse(other.validTo)

/**
 * Returns the certificate's issuer, that issuer's issuer and so on, as far as `candidates` contains them. Of several
 * certificates for one CA, the one that expires last supersedes the others.
 */
export function issuersOf(certificate: X509Certificate, candidates: readonly X509Certificate[]): X509Certificate[] {
  if (isSelfSigned(certificate)) return []
  const others = candidates.filter((candidate) => candidate !== certificate)
  const issuer = others
    .filter((candidate) => certificate.checkIssued(candidate))
    .sort(byExpiry)
    .at(-1)
  return issuer === undefined ? [] : [issuer, ...issuersOf(issuer, others)]
}

/** Returns the first of the certificates to expire, but prefers one that expires soon for its lifetime. */
export function mostUrgent(certificates: readonly X509Certificate[], nowMs: number): X509Certificate | undefined {
  const sorted = certificates.toSorted(byExpiry)
  return sorted.find((certificate) => expiresSoon(validityOf(certificate), nowMs)) ?? sorted[0]
}

const endOf = (path: readonly X509Certificate[]): number => Math.min(...path.map(({ validTo }) => Date.parse(validTo)))

/**
 * Returns the CAs of a bundle on which its newest issuing CA depends, including that CA. The others may have been
 * superseded, which only their use can disprove.
 */
export function currentAuthorities(bundle: readonly X509Certificate[]): X509Certificate[] {
  const paths = bundle.map((certificate) => [certificate, ...issuersOf(certificate, bundle)])
  const isParent = (certificate: X509Certificate): boolean =>
    paths.some(([child, parent]) => parent !== undefined && child !== certificate && child!.checkIssued(certificate))
  const issuing = paths.filter(([certificate]) => !isParent(certificate!))
  // If CAs have signed each other, all of them may be parents.
  return (issuing.length > 0 ? issuing : paths).sort((one, other) => endOf(one) - endOf(other)).at(-1) ?? []
}
