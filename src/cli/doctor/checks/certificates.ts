// Detects node certificates that have expired or expire soon.
import { nameOf, problem, type DoctorCheck, type Finding, type NodeReport } from '../check.ts'

export const certificates: DoctorCheck = ({ answering, nowMs }) => answering.flatMap((node) => expiry(node, nowMs))

const CERTIFICATE_DAYS = 14

function expiry(node: NodeReport, nowMs: number): Finding[] {
  const expiresAt = node.samples?.one('quorate_tls_certificate_expiry_timestamp_seconds')
  if (expiresAt === undefined) return []
  const days = Math.floor((expiresAt - nowMs / 1_000) / 86_400)
  if (days > CERTIFICATE_DAYS) return []
  return [
    problem(
      days < 0
        ? `the certificate of ${nameOf(node)} has expired`
        : `the certificate of ${nameOf(node)} expires in ${days < 2 ? 'less than 2' : days} days`,
      'clients reject an expired certificate',
      'replace the certificate files; the node reloads them automatically',
    ),
  ]
}
