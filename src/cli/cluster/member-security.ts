// Finds the settings with which a new member is at least as strict as every existing one, accepts the same logins, and
// prefers the same leaders.
import { ClientError, type ClusterStatus } from '../../client/index.ts'
import { CommandFailure, EXIT } from '../shared/output.ts'
import { readDiagnostics } from '../shared/read-route.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import type { CommandContext } from '../shared/run-command.ts'

export interface MemberSecurity {
  readonly hasCertificate: boolean
  readonly isRequired: boolean
  readonly hasClientCa: boolean
  readonly logsInByCertificate: boolean
  readonly acceptsJwts: boolean
  readonly hasPeerSecret: boolean
  /** Undefined if the cluster did not report its auth mode. */
  readonly enforcesAccounts: boolean | undefined
  /** The `--leader-zones` of a member that has any. */
  readonly leaderZones: string | undefined
  /** A running member did not report its settings, so it counts as requiring what this command's connection has. */
  readonly isAssumed: boolean
}

export const isHttps = (url: string | null): boolean => url?.startsWith('https:') === true

export async function memberSecurity(
  context: CommandContext,
  options: CommonOptions,
  cluster: ClusterStatus,
): Promise<MemberSecurity> {
  const [diagnostics, self] = await Promise.all([
    readDiagnostics(context, options).catch(unreported),
    context.client.auth.self({ signal: context.signal }).catch(unreported),
  ])
  const members = diagnostics?.members ?? []
  const isAssumed = members.length < cluster.members.filter(({ reachable }) => reachable !== false).length
  const isSet = (flag: string): boolean => members.some(({ settings }) => (settings[flag] ?? 'none') !== 'none')
  if (
    self !== undefined &&
    self.mode !== 'off' &&
    members.some(({ settings }) => settings['peer-secret-file'] === 'none')
  )
    throw new CommandFailure(
      'CONFLICT',
      EXIT.notApplied,
      'a cluster with accounts admits new members only if it has a peer secret; first restart all nodes with the same --peer-secret-file',
    )
  const mayBeRequired = isAssumed && context.endpoints.every(isHttps)
  return {
    hasCertificate: mayBeRequired || isSet('tls') || cluster.members.some(({ url }) => isHttps(url)),
    isRequired: mayBeRequired || members.some(({ settings }) => settings['tls'] === 'require'),
    hasClientCa: isSet('tls-client-ca') || (isAssumed && options.cert !== undefined),
    logsInByCertificate: isSet('tls-client-account'),
    acceptsJwts: isSet('jwt-issuers-file'),
    hasPeerSecret: isSet('peer-secret-file'),
    enforcesAccounts: self && self.mode === 'enforce',
    leaderZones: members.map(({ settings }) => settings['leader-zones'] ?? 'none').find((list) => list !== 'none'),
    isAssumed,
  }
}

/** The node may lack a majority, and the command does not need the `status` permission. */
function unreported(error: unknown): undefined {
  if (!(error instanceof ClientError) || error.code === 'ABORTED') throw error
  return undefined
}
