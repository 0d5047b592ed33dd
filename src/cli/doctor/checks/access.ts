// Reports information that could not be retrieved, because the cluster cannot be declared healthy without it.
import { nameOf, note, problem } from '../check.ts'
import type { Finding, NodeReport, MissingSection, DiagnosisInput } from '../check.ts'

export const access = ({ nodes }: Pick<DiagnosisInput, 'nodes'>): readonly Finding[] => [
  ...nodes.flatMap(rejectedStatus),
  ...nodes.flatMap((node) => (node.unseen ?? []).map((unseen) => missingSection(node, unseen))),
]

const TOKEN = 'use a token whose account has the right status: --token-file, or QUORATE_TOKEN_FILE'

const REMEDIES: Readonly<Record<string, string>> = {
  UNAUTHENTICATED: TOKEN,
  UNEXPECTED_ANSWER: 'name the HTTP ports of the nodes with --endpoints',
}

const rejectedStatus = ({ endpoint, failure = '', refusal }: NodeReport): Finding[] =>
  refusal === undefined
    ? []
    : [problem(`${endpoint} runs, but does not say how it is`, failure, REMEDIES[refusal] ?? 'see the reason')]

function missingSection(node: NodeReport, { what, code, reason }: MissingSection): Finding {
  if (code === 'NOT_FOUND') return note(`${nameOf(node)} has no ${what}`, 'its release is older', 'upgrade it')
  const remedy =
    code === 'PERMISSION_DENIED' || code === 'UNAUTHENTICATED' ? TOKEN : 'try again, and see the log of this node'
  const parts = what === 'metrics' ? 'its disk, certificate, load and backups were' : 'the other members were'
  return problem(`${nameOf(node)} does not show its ${what}: ${parts} not looked at`, reason, remedy)
}
