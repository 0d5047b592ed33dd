// Detects members whose settings for security, backups and leadership differ. These are notes, because members differ
// during a rollout. A member that does not report a setting is left out of its comparison.
import { memberDiagnosticsOf, note, stoppingVoter, type DoctorCheck } from '../check.ts'

const IMPACTS: Readonly<Record<string, string>> = {
  'open-access': 'while accounts are not enforced, only the members with it serve clients',
  tls: 'a member that does not require TLS serves all data over plain HTTP',
  'tls-client-ca': 'some members accept clients that others reject',
  'jwt-issuers-file': 'some members accept JWTs that others reject, or map them to other accounts',
  'audit-file': 'a member without it writes no audit trail',
  'leader-zones': 'each member ranks itself by its own list, so the leader may stay in a zone that you do not prefer',
  'backup-to': 'the destination of the backups depends on which members are running',
  'backup-key-file': 'any member may write the backups, and encrypts them only with its own key, if it has one',
}

const RESTART = 'correct the setting and restart those members one at a time'

export const settings: DoctorCheck = ({ answering }) => {
  const members = memberDiagnosticsOf(answering)
  return [...new Set(members.flatMap((member) => Object.keys(member.settings)))].flatMap((key) => {
    const groups = [...new Set(members.flatMap((member) => member.settings[key] ?? []))]
      .map((value) => ({ value, names: members.filter((one) => one.settings[key] === value).map(({ name }) => name) }))
      .sort((a, b) => a.names.length - b.names.length)
    if (groups.length === 1) return []
    // A setting may be one part of a flag, as in `jwt-issuers-file (key file of ISSUER)`.
    const flag = key.split(' ')[0]!
    const needsRestart = flag !== 'jwt-issuers-file' || groups.some(({ value }) => value === 'none')
    const finding = note(
      `the members differ in --${key}: ${groups.map(({ value, names }) => `${value} on ${names.join(', ')}`).join('; ')}`,
      IMPACTS[flag] ?? 'the result depends on which member does the work',
      `unless you are rolling out a change, ${needsRestart ? RESTART : 'correct the file; members reload it'}`,
    )
    return stoppingVoter(finding, needsRestart)
  })
}
