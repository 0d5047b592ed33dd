// Describes whether the voters and the stores survive the loss of a zone, and warns after a command if they do not.
import { MAIN_STORE } from '../../api/stores.ts'
import { hasZones, withZones, zoneRisk, type ZonedMember, type ZoneRisk } from '../../api/zones.ts'
import { ClientError, type MemberStatus, type StoreStatus } from '../../client/index.ts'
import type { DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { warnOfMistake } from '../shared/output.ts'
import type { CommandContext } from '../shared/run-command.ts'
import { suggestedCommand } from '../shared/suggested-command.ts'

export interface RaftGroup {
  readonly name: string
  readonly voters: readonly ZonedMember[]
}

export const votersOf = (members: readonly MemberStatus[]): MemberStatus[] =>
  members.filter(({ kind }) => kind === 'voter')

export const groupsOf = (stores: readonly StoreStatus[], members: readonly ZonedMember[]): RaftGroup[] =>
  stores.map(({ name, machines }) => ({ name, voters: withZones(machines, members) }))

export const unknownText = (names: readonly string[]): string => `no zone is known for ${names.join(', ')}`

/** Describes a risk that is not safe. */
export const riskText = (subject: string, { critical, unknown }: ZoneRisk): string =>
  critical.length > 0
    ? `the loss of zone ${critical.join(' or ')} would stop ${subject}`
    : `the loss of a zone may stop ${subject}, because ${unknownText(unknown)}`

export function zoneSummary(members: readonly MemberStatus[]): string {
  const voters = votersOf(members)
  const risk = zoneRisk(voters)
  const isWhole = voters.every(({ reachable, behind }) => reachable !== false && behind !== true)
  const safe = `${isWhole ? 'the voters' : 'once all voters are healthy, they'} survive the loss of any one zone`
  const verdict = risk.isSafe ? safe : riskText('the cluster', risk)
  const isNamed = (name: string): boolean => !risk.isSafe && risk.critical.length === 0 && risk.unknown.includes(name)
  const unknown = zoneRisk(members).unknown.filter((name) => !isNamed(name))
  return unknown.length === 0 ? verdict : `${verdict}; ${unknownText(unknown)}`
}

/** For a warning after a change has succeeded. A failure to read the members must not fail the command. */
export async function membersOrNone({ client, signal }: CommandContext): Promise<readonly MemberStatus[]> {
  try {
    return (await client.cluster({ signal })).members
  } catch (error) {
    if (error instanceof ClientError) return []
    throw error
  }
}

async function warnOfGroups(io: DataIo, options: CommonOptions, groups: readonly RaftGroup[]): Promise<void> {
  const remedy = `${suggestedCommand(options, ['doctor'])} shows the remedy`
  for (const { name, voters } of groups) {
    const risk = zoneRisk(voters)
    if (!risk.isSafe) await warnOfMistake(io, options, `${riskText(name, risk)}; ${remedy}`)
  }
}

export const warnOfVoters = (io: DataIo, options: CommonOptions, members: readonly MemberStatus[]): Promise<void> =>
  warnOfGroups(io, options, hasZones(members) ? [{ name: MAIN_STORE, voters: votersOf(members) }] : [])

export const warnOfStores = (
  io: DataIo,
  options: CommonOptions,
  stores: readonly StoreStatus[],
  members: readonly ZonedMember[],
): Promise<void> => warnOfGroups(io, options, hasZones(members) ? groupsOf(stores, members) : [])

/** Without zones, only the number of machines shows that a store can stop while `main` survives. */
export async function warnOfNewStores(
  io: DataIo,
  options: CommonOptions,
  stores: readonly StoreStatus[],
  members: readonly MemberStatus[],
): Promise<void> {
  if (hasZones(members)) return warnOfStores(io, options, stores, members)
  // All shards have the same number of machines.
  const [own, main] = [stores[0]!.machines, votersOf(members)].map(({ length }) => Math.floor((length - 1) / 2))
  if (own! >= main!) return
  const what = `${stores.map(({ name }) => name).join(', ')} can tolerate fewer failed machines (${own}) than ${MAIN_STORE} (${main})`
  await warnOfMistake(
    io,
    options,
    `${what}; a store created with more machines in --on tolerates more, and --zone on the members spreads new stores over zones`,
  )
}
