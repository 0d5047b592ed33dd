// Combines the catalog and the reports of the machines into the status of each store.
import { closedText } from '../../api/closed-node.ts'
import { QuorateError } from '../../api/errors.ts'
import type { StoreHealth, StoreList, StoreLocation, StoreStatus } from '../../api/json/stores.ts'
import { isLive, machineOfMember, storeMemberName, type StoreRow } from '../../api/stores.ts'
import { byStoreName, isNamed, notRegistered, type CatalogView } from './catalog-changes.ts'
import type { ChildReport, LeaderView, LocalStoreReport } from './reports.ts'

/** The reports of the machines that responded, by machine name. */
export type MachineReports = ReadonlyMap<string, readonly LocalStoreReport[]>

interface Copy extends LocalStoreReport {
  readonly machine: string
}

/** A store with everything that the machines report about it. */
export interface ObservedStore {
  readonly row: StoreRow
  readonly isRegistered: boolean
  /** True if it is not registered, but another store of its name is. */
  readonly isShadowed: boolean
  readonly copies: readonly Copy[]
  /** The leader with the highest term. */
  readonly leader: Copy | undefined
  /** The report of the leader or, without one, of the member with the latest state. */
  readonly report: ChildReport | undefined
}

export const locationOf = ({ name, id, phase, offset }: StoreRow, basePort: number): StoreLocation => ({
  name,
  id,
  phase: phase === 'bootstrapping' ? phase : 'running',
  offset,
  port: basePort + offset,
})

/**
 * Lists the live stores of the catalog, and the stores that exist only on the machines. After a restore of `main`,
 * several can have the same name. The current one then comes first: the registered one, or else the newest.
 */
export function observeStores({ catalog, owner }: CatalogView, reports: MachineReports): ObservedStore[] {
  const all = [...reports].flatMap(([machine, stores]) => stores.map((store) => ({ ...store, machine })))
  const rows = new Map(catalog.stores.filter(isLive).map((row) => [row.id, row]))
  const own = new Set(catalog.stores.filter((row) => row.owner === owner).map(({ id }) => id))
  // A record with this owner but without a row comes from a catalog version that this node has not applied yet.
  for (const { id, record } of all)
    if (
      record !== null &&
      isLive(record) &&
      !own.has(id) &&
      (record.owner !== owner || record.version <= catalog.version)
    )
      rows.set(id, record)
  const inOrder = (a: StoreRow, b: StoreRow): number =>
    byStoreName(a, b) || Number(own.has(b.id)) - Number(own.has(a.id)) || b.version - a.version
  return [...rows.values()].sort(inOrder).map((row) => {
    // A restore that is not registered yet has an id of its own, but concerns the store with its name.
    const copies = all.filter(({ id, name }) => id === row.id || (name === row.name && !rows.has(id) && !own.has(id)))
    const members = copies
      .filter(({ child }) => child?.isMember === true)
      .sort((a, b) => b.child!.term - a.child!.term || b.child!.revision - a.child!.revision)
    const leader = members.find(({ child }) => child!.cluster !== null)
    const isRegistered = own.has(row.id)
    const isShadowed = !isRegistered && [...rows.values()].some(({ id, name }) => name === row.name && own.has(id))
    return { row, isRegistered, isShadowed, copies, leader, report: (leader ?? members[0])?.child ?? undefined }
  })
}

/** Lists the dropped stores that machines still run or relay. */
export function stoppingStores(rows: readonly StoreRow[], reports: MachineReports): NonNullable<StoreList['stopping']> {
  const dropped = new Set(rows.filter(({ phase }) => phase === 'dropped').map(({ id }) => id))
  return [...reports].flatMap(([machine, stores]) =>
    stores
      .filter(({ id, pid, isRelaying }) => dropped.has(id) && (pid !== null || isRelaying))
      .map(({ name }) => ({ name, machine })),
  )
}

/** `members` has the names of all machines, including those that did not respond. */
export function statusOf(
  store: ObservedStore,
  reports: MachineReports,
  members: readonly string[],
  basePort: number,
): StoreStatus {
  const { row, copies, leader, report } = store
  const cluster = leader?.child?.cluster ?? undefined
  const voters = cluster?.members.filter(({ kind }) => kind === 'voter')
  return {
    ...locationOf(row, basePort),
    shards: row.shards,
    health: healthOf(store, reports),
    machines: row.machines,
    voters: voters?.map(({ name }) => machineOfMember(row.name, name)) ?? null,
    leader: leader?.machine ?? null,
    tolerance: cluster?.tolerance ?? null,
    revision: leader?.child?.revision ?? null,
    dbBytes: leader?.child?.dbBytes ?? null,
    clusterVersion: cluster?.clusterVersion ?? null,
    authMode: report?.authMode ?? null,
    backup: copies.find(({ child }) => child !== null && child.backup !== null)?.child?.backup ?? null,
    nodes: copies.flatMap((copy) => nodeOf(copy, cluster)),
    problems: problemsOf(store, reports, members),
    rejectedRestores: copies.filter(({ isRejected }) => isRejected).map(({ id }) => id),
  }
}

function nodeOf({ name, machine, pid, child }: Copy, cluster: LeaderView | undefined): StoreStatus['nodes'] {
  if (pid === null) return []
  // While a node replaces a lost one, both have the same name.
  const member = cluster?.members.find((one) => one.name === storeMemberName(name, machine) && one.reachable === true)
  return [{ machine, pid, snapshotBytes: child?.snapshotBytes, lagEntries: member?.lagEntries ?? undefined }]
}

/** Keeps a repeated drop from deleting the unregistered store that the first one has uncovered. */
export function checkNotRepeated({ catalog, owner }: CatalogView, name: string, found: readonly ObservedStore[]): void {
  const wasDropped = catalog.stores.some((row) => row.owner === owner && row.phase === 'dropped' && isNamed(row, name))
  const other = found.find(({ copies }) => copies.some(({ record }) => record !== null))?.row
  if (!wasDropped || other === undefined) return
  throw new QuorateError(
    'CONFLICT',
    `${name} has already been dropped, but an unregistered store has the same name. To delete that one too, run quorate store adopt ${name} first, or stop its machines and delete their directories stores/${other.id}.`,
  )
}

/** Throws unless it is certain that no store needs the machine. A row cannot show that, because moves take time. */
export function checkRemovable(machine: string, stores: readonly ObservedStore[], reports: MachineReports): void {
  const membersOf = ({ row, report }: ObservedStore): string[] =>
    report?.members.map((member) => machineOfMember(row.name, member)) ?? []
  const hasCopy = ({ copies }: ObservedStore): boolean =>
    copies.some((copy) => copy.machine === machine && copy.record !== null)
  const hosted = stores
    .filter(
      (store) =>
        (store.isRegistered && store.row.machines.includes(machine)) ||
        membersOf(store).includes(machine) ||
        (store.leader === undefined && hasCopy(store)),
    )
    .map(({ row }) => row.name)
  if (hosted.length > 0)
    throw new QuorateError(
      'CONFLICT',
      `${machine} hosts ${hosted.join(', ')}. Move each store first, and wait until the move is complete: quorate store move ${hosted[0]} ${machine} MACHINE`,
    )
  // Without a leader, the members that a node reports may be outdated. They count only if they confirm the row.
  const unknown = stores.find(
    (store) =>
      store.isRegistered &&
      store.row.phase === 'running' &&
      store.leader === undefined &&
      !store.row.machines.every((name) => membersOf(store).includes(name)),
  )?.row.name
  if (unknown !== undefined && !reports.has(machine))
    throw new QuorateError(
      'CONFLICT',
      `${machine} does not respond and may have data that the store ${unknown} needs, which has no leader. Start the machines that have its data or, if that is lost, restore or drop ${unknown} first.`,
    )
}

const isServing = ({ child }: Copy): boolean => child?.isListening === true && child.notReady === null

/** The reachable machines that should relay the store's port but do not. */
const missingRelays = ({ row, copies }: ObservedStore, reports: MachineReports): string[] =>
  [...reports.keys()].filter(
    (name) => !row.machines.includes(name) && !copies.some(({ machine, isRelaying }) => machine === name && isRelaying),
  )

/** Whether a restore is about to replace the store, or has replaced it and is still starting. */
const isBeingRestored = ({ copies }: ObservedStore): boolean =>
  copies.some(({ isRestoring, problem }) => isRestoring && problem === null)

function healthOf(store: ObservedStore, reports: MachineReports): StoreHealth {
  const { row, isRegistered, copies, leader } = store
  if (!isRegistered) return 'unregistered'
  if (row.phase === 'bootstrapping' || isBeingRestored(store)) return 'starting'
  const cluster = leader?.child?.cluster ?? undefined
  if (cluster === undefined) return 'unavailable'
  const { members, isChangingVoters } = cluster
  const isInPlace = members.every(
    ({ name, kind }) => kind === 'voter' && row.machines.includes(machineOfMember(row.name, name)),
  )
  if (!isInPlace || members.length !== row.machines.length || isChangingVoters) return 'moving'
  if (copies.some(({ machine, pid }) => pid !== null && !row.machines.includes(machine))) return 'moving'
  const hosts = copies.filter(({ machine }) => row.machines.includes(machine))
  const isComplete =
    hosts.filter(isServing).length === row.machines.length && missingRelays(store, reports).length === 0
  return isComplete && members.every(({ reachable }) => reachable) ? 'healthy' : 'degraded'
}

function problemsOf(store: ObservedStore, reports: MachineReports, members: readonly string[]): string[] {
  const { row, isRegistered, copies, leader, report } = store
  const { name, machines, phase } = row
  const problems = copies.flatMap(({ machine, problem }) => (problem === null ? [] : [`On ${machine}: ${problem}`]))
  if (store.isShadowed) {
    const hosts = copies.flatMap(({ machine, id }) => (id === row.id ? [machine] : [])).join(', ')
    return [
      `A newer store has the name ${name}. To keep it, stop ${hosts} and move the directory stores/${row.id} away. To use the earlier store instead, drop the newer one and then adopt ${name}.`,
    ]
  }
  if (!isRegistered) return [notRegistered(name).message, ...problems]
  for (const machine of machines) {
    const copy = copies.find((one) => one.machine === machine && one.id === row.id)
    const child = copy?.child ?? null
    if (!members.includes(machine))
      problems.push(`${machine} is not a member. Add it, or run quorate store move ${name} ${machine} MACHINE.`)
    else if (!reports.has(machine))
      problems.push(`${machine} cannot be reached. Start it or, if it is lost, run quorate member replace ${machine}.`)
    else if (phase !== 'running' || typeof copy?.problem === 'string') continue
    else if (child === null) problems.push(`The node on ${machine} is starting, waiting to join, or not responding.`)
    else if (child.notReady !== null)
      problems.push(`The node on ${machine} is not ready: ${child.notReady.replace(/\.$/, '')}.`)
    else if (child.isClosed === true) problems.push(`The node on ${machine} ${closedText(name)}.`)
  }
  for (const { machine, child } of copies)
    for (const kind of child?.faults ?? [])
      problems.push(`The node on ${machine} reports a fault: ${kind.replaceAll('-', ' ')}.`)
  const mayBeLost = phase === 'running' && report === undefined && !isBeingRestored(store)
  if (mayBeLost && machines.every((machine) => reports.has(machine)))
    problems.push(
      `No node of ${name} has started with its data yet. If this persists and the data is lost, run quorate restore --store ${name}.`,
    )
  if (healthOf(store, reports) === 'degraded')
    for (const machine of missingRelays(store, reports)) problems.push(`${machine} is not relaying the store's port.`)
  const difference = leader?.child?.cluster?.difference ?? null
  return difference === null ? problems : [...problems, `Its members have different states: ${difference}`]
}
