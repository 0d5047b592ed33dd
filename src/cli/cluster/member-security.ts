// Finds the settings with which a new member is at least as strict as every existing one, accepts the same logins, and
// prefers the same leaders.
import { ClientError, type ClusterStatus } from '../../client/index.ts'
import { readDiagnostics } from '../shared/read-route.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import type { CommandContext } from '../shared/run-command.ts'

export interface MemberSecurity {
  readonly hasCertificate: boolean
  readonly isRequired: boolean
  readonly hasClientCa: boolean
  readonly logsInByCertificate: boolean
  readonly acceptsJwts: boolean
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
  const diagnostics = await readDiagnostics(context, options).catch((error: unknown) => {
    // The node may run an older release, and the command itself does not need the `status` permission.
    if (!(error instanceof ClientError) || error.code === 'ABORTED') throw error
    return undefined
  })
  const members = diagnostics?.members ?? []
  const isAssumed = members.length < cluster.members.filter(({ reachable }) => reachable !== false).length
  const isSet = (flag: string): boolean => members.some(({ settings }) => (settings[flag] ?? 'none') !== 'none')
  const mayBeRequired = isAssumed && context.endpoints.every(isHttps)
  return {
    hasCertificate: mayBeRequired || isSet('tls') || cluster.members.some(({ url }) => isHttps(url)),
    isRequired: mayBeRequired || members.some(({ settings }) => settings['tls'] === 'require'),
    hasClientCa: isSet('tls-client-ca') || (isAssumed && options.cert !== undefined),
    logsInByCertificate: isSet('tls-client-account'),
    acceptsJwts: isSet('jwt-issuers-file'),
    leaderZones: members.map(({ settings }) => settings['leader-zones'] ?? 'none').find((list) => list !== 'none'),
    isAssumed,
  }
}
