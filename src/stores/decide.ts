// Decides what a machine's supervisor does next for one store. The function is pure, so that it can be simulated.
import { isLive, storeMemberName, type StoreRow } from '../api/stores.ts'
import type { ChildReport, LeaderView } from '../server/catalog/reports.ts'

export interface RunningChild {
  /** Null while the node is starting or looking for its cluster. Undefined if the process does not respond. */
  readonly report: ChildReport | null | undefined
  readonly hasRequestedLeadership: boolean
  /** Whether the node has had no leader for a while, and `main` knows an address that it was not started with. */
  readonly lacksAddresses: boolean
}

export interface StoreFacts {
  readonly machine: string
  /** The newest row that this machine has seen, in the catalog or in the store's directory. It may be outdated. */
  readonly row: StoreRow
  /**
   * The result of a linearizable read that started after all other facts were collected. `current` means that it
   * returned `row`, and `missing` that the catalog has no row of its own for the store.
   */
  readonly confirmation: 'none' | 'current' | 'missing'
  /**
   * The node's data directory. `absent`: there is neither data nor a record. `empty`: the node has never participated.
   * `removed`: it has learned of its removal.
   */
  readonly directory: 'absent' | 'empty' | 'used' | 'removed'
  /** Whether any files of the store exist, including copies that were set aside. */
  readonly hasFiles: boolean
  /** `delayed`: it may be started later. `failed`: it has recently failed permanently on this directory. */
  readonly child: RunningChild | 'stopped' | 'delayed' | 'failed'
  /** The cluster version of `main`, or 0 if it is unknown. */
  readonly mainVersion: number
}

export type SupervisorAction =
  /** Read the row linearizably, and decide again. */
  | { readonly kind: 'confirm' }
  | { readonly kind: 'start'; readonly bootstraps: boolean }
  | { readonly kind: 'stop' | 'set-aside' | 'delete' }
  | { readonly kind: 'mark-running' | 'listen' | 'lead' }
  | { readonly kind: 'raise-version'; readonly version: number }
  /** The node executes it only if it still leads in `term`. */
  | { readonly kind: 'promote' | 'remove'; readonly names: readonly string[]; readonly term: number }

/** Returns independent actions, or none if there is nothing to do. */
export function decide(facts: StoreFacts): readonly SupervisorAction[] {
  const { row, child, directory, hasFiles } = facts
  if (isLive(row)) return typeof child === 'object' ? whileRunning(facts, child) : whileStopped(facts)
  // Both remaining phases are final, so even an outdated row is enough to stop the child.
  if (typeof child === 'object') return [{ kind: 'stop' }]
  if (row.phase === 'dropped') return hasFiles ? confirmed(facts, { kind: 'delete' }) : []
  return directory === 'absent' ? [] : confirmed(facts, { kind: 'set-aside' })
}

/**
 * A host never opens a relay, because relays could then forward to each other while all nodes are down. A machine that
 * is becoming a host keeps its relay, with the former hosts as targets, until its own node listens.
 */
export function relayMode({ row, machine, directory }: StoreFacts): 'open' | 'unchanged' | 'closed' {
  if (row.phase !== 'running') return 'closed'
  return !row.machines.includes(machine) && directory === 'absent' ? 'open' : 'unchanged'
}

/** Guards an action that would be unsafe if the row were outdated. */
function confirmed({ confirmation }: StoreFacts, action: SupervisorAction): SupervisorAction[] {
  if (confirmation === 'none') return [{ kind: 'confirm' }]
  return confirmation === 'current' ? [action] : []
}

function whileStopped(facts: StoreFacts): SupervisorAction[] {
  const { row, machine, directory, child } = facts
  const isWanted = row.machines.includes(machine)
  if (directory === 'absent' && !isWanted) return []
  // A used directory is started even if the row has moved on, because the store needs its vote until it is removed.
  const isObsolete = directory === 'removed' || (!isWanted && (directory === 'empty' || child === 'failed'))
  if (isObsolete) return confirmed(facts, { kind: 'set-aside' })
  if (child !== 'stopped') return []
  if (directory === 'used') return [{ kind: 'start', bootstraps: false }]
  // In any later phase, empty directories must wait for the others or for a restore. Otherwise they would bootstrap an
  // empty store.
  return confirmed(facts, { kind: 'start', bootstraps: row.phase === 'bootstrapping' })
}

function whileRunning(
  facts: StoreFacts,
  { report, hasRequestedLeadership, lacksAddresses }: RunningChild,
): SupervisorAction[] {
  const { row, machine, mainVersion } = facts
  if (report === undefined) return []
  // A node that has a leader learns the addresses from its peers. Any other is restarted with them.
  if (lacksAddresses && report?.hasLeader !== true) return [{ kind: 'stop' }]
  // If the row no longer lists this machine, a node that has not found the store yet could wait forever, so it is
  // stopped. A node that has found it completes its join, and the leader then removes it.
  if (report?.isMember !== true)
    return !row.machines.includes(machine) && facts.directory === 'empty' ? [{ kind: 'stop' }] : []
  const { cluster, term } = report
  const isReady = report.notReady === null
  if (row.phase === 'bootstrapping') {
    const isFormed = cluster?.members.every(({ reachable, matchIndex }) => reachable === true && (matchIndex ?? 0) > 0)
    return isReady && isFormed === true ? confirmed(facts, { kind: 'mark-running' }) : []
  }
  const actions: SupervisorAction[] = report.isListening ? [] : [{ kind: 'listen' }]
  if (isReady && report.isVoter && row.machines[0] === machine && !hasRequestedLeadership)
    actions.push({ kind: 'lead' })
  if (cluster === null) return actions
  const change = nextMemberChange(row, cluster.members)
  if (change !== undefined) actions.push(...confirmed(facts, { ...change, term }))
  if (cluster.clusterVersion < mainVersion) actions.push({ kind: 'raise-version', version: mainVersion })
  return actions
}

/** The next step of a move. It depends only on the row and the members, so any later leader can continue. */
function nextMemberChange(
  { name: store, machines }: StoreRow,
  members: LeaderView['members'],
): { readonly kind: 'promote' | 'remove'; readonly names: readonly string[] } | undefined {
  const wanted = machines.map((machine) => storeMemberName(store, machine))
  const isVoter = (name: string): boolean => members.some((member) => member.name === name && member.kind === 'voter')
  const missing = wanted.filter((name) => !isVoter(name))
  const extra = [...new Set(members.map(({ name }) => name))].filter((name) => !wanted.includes(name))
  // Voters are removed last, so that the store never has fewer copies than before.
  const removable = missing.length === 0 ? extra : extra.filter((name) => !isVoter(name))
  if (removable.length > 0) return { kind: 'remove', names: removable }
  const joined = members.find(({ name, reachable }) => missing.includes(name) && reachable === true)
  return joined && { kind: 'promote', names: [joined.name] }
}
