// Names the accounts that are about to be left without a valid token.
import { note, roughly, type DoctorCheck } from '../check.ts'

export const tokens: DoctorCheck = ({ answering }) => {
  const reports = answering.filter(({ diagnostics }) => diagnostics !== undefined)
  const latest = reports.find(({ status }) => status?.role === 'leader') ?? reports[0]
  return (latest?.diagnostics?.expiringTokens ?? []).map(({ account, expiresInMs }) =>
    note(
      `the last token of the account ${account} ${expiresInMs === 0 ? 'has expired' : `expires in ${roughly(expiresInMs)}`}`,
      'requests with an expired token fail',
      `run quorate auth token ${account}, and give the new token to its applications`,
    ),
  )
}
