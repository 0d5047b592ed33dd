// `quorate upgrade status` and `quorate upgrade finish`.
import { CLUSTER_VERSION_FEATURES, CLUSTER_VERSION_MAX, STORES_VERSION } from '../../api/cluster-version.ts'
import type { ClusterStatus, MemberStatus } from '../../api/json/status.ts'
import type { StoreStatus } from '../../api/json/stores.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { splitNames, type CommonOptions } from '../shared/data-options.ts'
import { CommandFailure, EXIT, printable, writeJson } from '../shared/output.ts'
import { runCommand, type CommandContext } from '../shared/run-command.ts'
import { tableText } from '../shared/table.ts'
import { storesOf, waitForStores } from '../stores/store-health.ts'

const HEAD = ['NAME', 'ROLE', 'RELEASE', 'SUPPORTS', 'WHAT TO DO']

export interface FinishOptions extends CommonOptions {
  readonly without?: readonly string[]
}

/** Exits with 1 if any member does not support the next cluster version. */
export const status = (io: DataIo, options: CommonOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    const cluster = await context.client.cluster({ signal: context.signal })
    const stores = await storesAt(context, cluster.clusterVersion)
    const next = nextVersion(cluster)
    const isReady = next === undefined || cluster.members.every((member) => supportsVersion(member, next))
    if (options.json === true) {
      const members = cluster.members.map(({ name, role, version, supports }) => ({ name, role, version, supports }))
      const versions =
        stores.length === 0 ? {} : { stores: stores.map(({ name, clusterVersion }) => ({ name, clusterVersion })) }
      await writeJson(io, { clusterVersion: cluster.clusterVersion, next: next ?? null, isReady, members, ...versions })
    } else {
      const rows = cluster.members.map((member) => [
        member.name,
        member.role,
        member.version,
        member.supports,
        next === undefined ? null : nextStepFor(member, next, cluster.members),
      ])
      await write(io.stdout, `${summary(cluster.clusterVersion, next, isReady)}\n\n${tableText(HEAD, rows)}`)
      const storeRows = stores.map((store) => [
        store.name,
        store.clusterVersion,
        isBehind(store, cluster.clusterVersion) ? STORE_STEP : null,
      ])
      if (stores.length > 0)
        await write(io.stdout, `\n${tableText(['STORE', 'CLUSTER VERSION', 'WHAT TO DO'], storeRows)}`)
    }
    return isReady ? EXIT.ok : EXIT.notApplied
  })

export const finish = (io: DataIo, options: FinishOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    const { client, signal } = context
    const without = splitNames(options.without ?? [])
    const clusterVersion = await client.finishUpgrade({ without, signal })
    if (clusterVersion < CLUSTER_VERSION_MAX) checkFinished(await client.cluster({ signal }), clusterVersion, without)
    const pending = (stores: readonly StoreStatus[]) => stores.filter((store) => isBehind(store, clusterVersion))
    if (clusterVersion >= STORES_VERSION)
      await waitForStores(context, { pending, goal: `to follow main to version ${clusterVersion}`, json: options.json })
    if (options.json === true) await writeJson(io, { clusterVersion })
    else await write(io.stdout, `the upgrade is finished: cluster version ${clusterVersion}\n`)
    return EXIT.ok
  })

/** A leader that runs the old release reports success for its own version, even if other members are ahead of it. */
function checkFinished(cluster: ClusterStatus, clusterVersion: number, without: readonly string[]): void {
  const next = nextVersion({ ...cluster, clusterVersion })
  if (next === undefined) return
  // --without cannot exclude the leader, because the leader raises the version.
  const isExcluded = ({ name, role }: MemberStatus): boolean => without.includes(name) && role !== 'leader'
  const old = cluster.members.filter((member) => !supportsVersion(member, next) && !isExcluded(member))
  const remedy = old.length === 0 ? 'try again' : `upgrade ${old.map(({ name }) => name).join(', ')} first`
  throw new CommandFailure(
    'CONFLICT',
    EXIT.notApplied,
    `the cluster is at version ${clusterVersion}, not ${next}; ${remedy}`,
  )
}

const STORE_STEP = 'start or replace its machines; it then follows main'

const storesAt = async (context: CommandContext, clusterVersion: number): Promise<readonly StoreStatus[]> =>
  clusterVersion < STORES_VERSION ? [] : storesOf(context)

/** A store without a leader reports no version, and counts as behind. */
const isBehind = ({ clusterVersion, health }: StoreStatus, version: number): boolean =>
  health !== 'unregistered' && (clusterVersion ?? 0) < version

/** The cluster version that `finish` would activate, or undefined if no upgrade is pending. */
function nextVersion({ clusterVersion, members }: ClusterStatus): number | undefined {
  const next = Math.max(...members.map(({ supports }) => supports ?? 0))
  return next > clusterVersion ? next : undefined
}

const supportsVersion = ({ supports }: MemberStatus, version: number): boolean => (supports ?? 0) >= version

function summary(version: number, next: number | undefined, isReady: boolean): string {
  if (next === undefined) return `cluster version ${version}: no upgrade is in progress`
  const features = Object.entries(CLUSTER_VERSION_FEATURES).flatMap(([at, brings]) =>
    Number(at) > version ? [brings] : [],
  )
  const versions = `cluster version ${version}; version ${next}${features.length === 0 ? ' is available' : ` adds ${features.join('; ')}`}`
  if (!isReady)
    return `${versions}\nSome members do not support version ${next} yet. All members can still be rolled back to the previous release.`
  return (
    `${versions}\nAll members support version ${next}. To enable it, run: quorate upgrade finish\n` +
    'Members can be rolled back to the previous release until then, but not afterwards.'
  )
}

function nextStepFor(member: MemberStatus, next: number, members: readonly MemberStatus[]): string {
  if (supportsVersion(member, next)) return 'ready'
  const name = printable(member.name)
  if (member.supports === null) return `start it; if it is permanently lost: quorate upgrade finish --without ${name}`
  const isLast = members.every((other) => other === member || supportsVersion(other, next))
  return member.role === 'leader' && !isLast ? 'upgrade it last, because it is the leader' : 'upgrade it'
}
