// Computes the expected results with a second, simple state machine (test/kv/model.ts). Each committed entry is applied
// to it when the first node applies that entry. The node's changes, and every response, read and watch event, must
// match the model. A response must come from an entry that was applied during its call. That of a read-only transaction
// may instead match any state that was current during its call. Reads omit the keys that have expired
// (expired-keys.ts).
import { encodeCommand, decodeEntry } from '../../../src/api/codec/command-codec.ts'
import type { Command, TxnCommand } from '../../../src/api/commands.ts'
import type { CommandResult, KeyEntry, TxnOperationResult } from '../../../src/api/command-results.ts'
import { encodeResult } from '../../../src/api/codec/result-codec.ts'
import { isReadOnlyTxn } from '../../../src/api/operations/table.ts'
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import type { KeyChange, KvMeta } from '../../../src/kv/types.ts'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import type { LogEntry, LogIndex, Term } from '../../../src/raft/index.ts'
import { Model } from '../../kv/model.ts'
import { hasAppend, type ModelChange, type State } from '../../kv/model-state.ts'
import type { LoggedChange } from '../linearizability/models/quorate-order.ts'
import { entryOf, outputOfResult, valueText, type QuorateOutput } from '../linearizability/models/quorate-types.ts'
import { CoordinationChecker, FAST_MAX, ROUNDING_MS } from './coordination-checker.ts'
import { entriesOf, ExpiredKeys, overdueIn, withOverdue, type CurrentRead } from './expired-keys.ts'
import type { Situations } from './situations.ts'
import { TtlChecker } from './ttl-checker.ts'
import { VersionChecker } from './version-checker.ts'
import type { World } from './world.ts'

/** One appearance of a command in the log. */
export interface Application {
  readonly index: LogIndex
  readonly term: Term
  /** Of the first one, if this was a repeat. */
  readonly result: CommandResult
  readonly isReplay: boolean
}

interface Applied {
  readonly index: LogIndex
  readonly state: State
  readonly timeMs: number
}

/** A change by a command that the register model does not know. It counts from when it was first applied. */
export type OnOtherChange = (change: ModelChange, before: KeyEntry | undefined) => void

const NONE: readonly ModelChange[] = []
/** Bounds the search for the keys that a read-only transaction has omitted because they expired during its call. */
const LATE_EXPIRIES_MAX = 8

/** The same content twice is a repeat, and must be recognised as one. */
const UNIQUE: ReadonlySet<Command['op']> = new Set([
  'put',
  'append',
  'txn',
  'add',
  'delete-range',
  'lock',
  'lease-grant',
])

/** The process names of TypeScript clients, with which the owners of their locks start. */
export const CLIENT_NAMES = { withSessions: 'client', withoutSessions: 'sessionless' } as const

/**
 * Without a session, only the id of a lease identifies a retry, so a late one grants the lease again after it has
 * ended. That includes the lease of a lock, if the client has no sessions or the store has rejected its session.
 */
function mayApplyAgain(command: Command, earlier: readonly Application[]): boolean {
  if (isReadOnlyTxn(command)) return true
  // A retry does not change the position of a permit's key.
  if (command.op === 'put' && command.key.includes('/permit/')) return true
  if (command.op === 'lease-grant') return command.dedup === undefined
  if (command.op !== 'lock') return !UNIQUE.has(command.op)
  const [client] = command.owner.split('/')
  const isSessionGone = earlier.some(({ result }) => result.kind === 'refused' && result.reason === 'session-gone')
  return client === CLIENT_NAMES.withoutSessions || (client === CLIENT_NAMES.withSessions && isSessionGone)
}

export class Oracle {
  readonly model = new Model()
  readonly versions: VersionChecker
  readonly ttls: TtlChecker
  readonly expired = new ExpiredKeys()
  onOtherChange: OnOtherChange = () => {}
  readonly #world: World
  readonly #situations: Situations
  readonly #coordination: CoordinationChecker
  /** By `index/term`: entries that nobody has applied yet. */
  readonly #entries = new Map<string, LogEntry>()
  readonly #applications = new Map<string, Application[]>()
  readonly #refused = new Map<string, string>()
  readonly #changes: ModelChange[][] = []
  /** The state and the cluster time after each entry, by index. */
  readonly #states: Applied[] = []

  constructor(world: World, situations: Situations) {
    this.#world = world
    this.#situations = situations
    this.#coordination = new CoordinationChecker(world, situations, this.model)
    this.versions = new VersionChecker(world, situations)
    this.ttls = new TtlChecker(world, situations)
  }

  onEntry(entry: LogEntry): void {
    this.versions.onEntry(entry)
    this.#entries.set(`${entry.index}/${entry.term}`, entry)
  }

  /** The first node has applied it, and says that it changed so much. */
  onFirstApplied(name: string, meta: KvMeta, changed: readonly KeyChange[] | undefined): void {
    this.versions.onFirstApplied(name, meta)
    const { index, term } = meta
    const entry = this.#entries.get(`${index}/${term}`)
    if (entry === undefined) return
    this.#entries.delete(`${index}/${term}`)
    const { model } = this
    const before = model.live
    model.state.changes = []
    const batch = entry.kind === 'normal' ? decodeEntry(entry.data) : { clusterTimeMs: 0, groups: [] }
    const commands = batch.groups.flatMap((group) => group.commands)
    this.#coordination.beforeEntry(batch.clusterTimeMs)
    this.ttls.beforeEntry(term, this.timeMs)
    model.entry([], batch.clusterTimeMs)
    const others = new Set<ModelChange>()
    for (const command of commands) {
      const from = model.state.changes.length
      this.#coordination.before(command)
      const result = model.execute(command)
      this.#coordination.after(command, result)
      const changes = model.state.changes.slice(from)
      this.ttls.after(command, result, changes, model.state.version)
      this.#note(command, result, { index, term })
      for (const change of changes) if (!isOfRegister(command) || change.ended !== '') others.add(change)
    }
    this.#states[index] = { index, state: { ...model.state }, timeMs: this.timeMs }
    this.#compare(name, meta, changed)
    this.#publish(index, before, others)
    this.expired.afterEntry(index, model.state, this.timeMs)
  }

  #note(command: Command, result: CommandResult, at: { index: LogIndex; term: Term }): void {
    if (hasEffect(result) && hasAppend(command)) this.#situations.met('append')
    const key = identityOf(command)
    const first = result.kind === 'replayed' ? result.result : result
    const application = { ...at, result: first, isReplay: result.kind === 'replayed' }
    const known = this.#applications.get(key)
    if (known === undefined) this.#applications.set(key, [application])
    else known.push(application)
    const before = known?.find((other) => other !== application && !other.isReplay && hasEffect(other.result))
    if (before !== undefined && !application.isReplay && hasEffect(first) && !mayApplyAgain(command, known!))
      this.#world.violate(`entry ${at.index} applies a ${command.op} that entry ${before.index} applied before`)
    if (application.isReplay) {
      this.#situations.met('replay')
      if (known !== undefined && known[0]!.term < at.term) this.#situations.met('replay-after-election')
    }
    const refused = this.#refused.get(key)
    if (refused !== undefined && hasEffect(first))
      this.#world.violate(
        `a ${command.op} is applied at ${at.index}, and its caller was told that it is not: ${refused}`,
      )
  }

  #compare(name: string, meta: KvMeta, changed: readonly KeyChange[] | undefined): void {
    const { model } = this
    const { state } = model
    const said = [meta.revision, meta.compactRevision, meta.lastToken, meta.liveKeys, meta.clusterVersion].join(' ')
    const wanted = [state.revision, state.compactRevision, state.lastToken, state.live.size, state.version].join(' ')
    if (said !== wanted)
      this.#world.violate(
        `${name} is at ${said} after entry ${meta.index}, and the model at ${wanted} (revision, compacted, token, keys, version)`,
      )
    if (changed === undefined) return
    const theirs = changed.map(({ record }) => `${record.at.revision}.${record.at.sub} ${record.key} ${textOf(record)}`)
    const ours = state.changes.map(
      ({ key, revision, sub, entry, ended }) =>
        `${revision}.${sub} ${key} ${textOf(entry ?? { lease: ended, version: 0 })}`,
    )
    if (theirs.join('\n') !== ours.join('\n'))
      this.#world.violate(`${name} makes of entry ${meta.index}: ${theirs.join(', ')}; the model: ${ours.join(', ')}`)
  }

  #publish(index: LogIndex, before: ReadonlyMap<string, KeyEntry>, others: ReadonlySet<ModelChange>): void {
    const { changes } = this.model.state
    const last = new Map<string, KeyEntry | undefined>()
    for (const change of changes) {
      const previous = last.has(change.key) ? last.get(change.key) : before.get(change.key)
      if (others.has(change)) this.onOtherChange(change, previous)
      if (change.ended !== '') this.expired.onDeleted(previous!, index, this.model.state)
      last.set(change.key, change.entry)
    }
    for (const change of changes) (this.#changes[change.revision] ??= []).push(change)
  }

  /** In the order of their making. */
  changesOf(revision: number): readonly ModelChange[] {
    return this.#changes[revision] ?? NONE
  }

  /** All changes, in the order of the log. */
  logged(): LoggedChange[] {
    return this.#changes.flatMap((changes) =>
      changes.map(({ key, revision, entry }) => ({ key, revision, value: entry && valueText(entry.value) })),
    )
  }

  // ------------------------------------------------------------------------------------------- what clients were told

  /** `after`: entries up to here were applied when the call began. */
  onResult(command: Command, result: CommandResult, after: LogIndex): void {
    const wanted = bytesOf(result)
    if (isReadOnlyTxn(command) && this.#wasReadable(command, result, after))
      return this.#situations.met('read-only-txn')
    this.#expect(
      command,
      after,
      (application) => bytesOf(application.result) === wanted,
      () => JSON.stringify(result, plain),
    )
  }

  /** The node looks up the timers after it has chosen the state, so keys that expire meanwhile may be missing too. */
  #wasReadable(txn: TxnCommand, result: CommandResult, after: LogIndex): boolean {
    const wanted = bytesOf(withoutTtls(result))
    // The command does not show whether it was sent in a session, which limits the size of the result.
    const limits = [Infinity, KV_LIMITS.resultBytesMax]
    const isResultIn = (state: State, timeMs: number): boolean =>
      limits.some((max) => bytesOf(withoutTtls(this.model.readIn(state, txn, max, timeMs))) === wanted)
    const states = this.#statesFrom(after).filter(({ state }) => state.revision === result.revision)
    const found =
      states.find(({ state, timeMs }) => isResultIn(state, timeMs)) ??
      states.find(({ index, state, timeMs }) =>
        subsetsOf(this.#expiringAfter(index, state)).some((late) => isResultIn(withOverdue(state, late), timeMs)),
      )
    if (found === undefined) return false
    for (const entry of entriesIn(result)) this.#checkRemaining(entry, found)
    const { state, timeMs } = found
    if (overdueIn(state, timeMs).length > 0 && !isResultIn(state, -Infinity)) this.#situations.met('overdue-in-txn')
    return true
  }

  /** The keys of a state that were the first to expire afterwards. */
  #expiringAfter(index: LogIndex, { live }: State): KeyEntry[] {
    const { expired } = this
    return [...live.values()]
      .filter((entry) => expired.indexOf(entry) > index && expired.indexOf(entry) < Infinity)
      .sort((a, b) => expired.indexOf(a) - expired.indexOf(b))
      .slice(0, LATE_EXPIRIES_MAX)
  }

  /** The node estimates the cluster time. That estimate lies between the time of its state and the fastest clock. */
  #checkRemaining(entry: KeyEntry, { index, timeMs }: Applied): void {
    const { key, ttlMs } = entry
    if (ttlMs === undefined) return
    const expiries = this.#expiriesOf(entry, index)
    const least = Math.min(...expiries) - this.#world.nowMs * FAST_MAX - ROUNDING_MS
    const most = Math.max(0, Math.max(...expiries) - timeMs)
    if (ttlMs < least || ttlMs > most)
      this.#world.violate(`a transaction reads ${key} with a TTL of ${ttlMs} ms, not from ${least} to ${most}`)
  }

  /** The same as the register model reads it. */
  onOutput(command: Command, output: QuorateOutput, after: LogIndex): void {
    const wantsPrevious = 'wantsPrevious' in command && command.wantsPrevious
    const isSame = ({ result }: Application): boolean => {
      if (result.kind !== 'put' && result.kind !== 'deleted' && result.kind !== 'precondition-failed') return false
      const told = output.revision === undefined ? { ...output, revision: result.revision } : output
      return canonical(outputOfResult(result, wantsPrevious)) === canonical(told)
    }
    this.#expect(command, after, isSame, () => canonical(output))
  }

  #expect(command: Command, after: LogIndex, isSame: (application: Application) => boolean, say: () => string): void {
    const found = this.#applications.get(identityOf(command)) ?? []
    if (found.some((application) => application.index > after && isSame(application))) return
    const log = found.map(({ index, result }) => `${index}: ${JSON.stringify(result, plain)}`)
    this.#world.violate(
      `a ${command.op} called after entry ${after} is answered ${say()}; the log has ${log.join('; ') || 'nothing'}`,
    )
  }

  /** Only for commands that are not asked for twice in the same words, but as repeats in a session. */
  onRejected(command: Command, how: string): void {
    const key = identityOf(command)
    const found = this.#applications.get(key) ?? []
    const effective = found.find(({ result }) => hasEffect(result))
    if (effective !== undefined)
      this.#world.violate(
        `the caller of a ${command.op} is told that it is not applied (${how}); entry ${effective.index} applied it`,
      )
    this.#refused.set(key, how)
  }

  /** A read at a revision shows what the key was then, to the last counter. Without `read`, that revision is past. */
  onRead(name: string, key: string, entry: KeyEntry | undefined, revision: number, read?: CurrentRead): void {
    const stored = this.model.at(revision).get(key)
    const [wanted] = this.visible(stored === undefined ? [] : [stored], entry === undefined ? [] : [entry], read)
    if (stored !== wanted) this.#situations.met('overdue-read')
    if (canonical(wanted && entryOf(wanted)) !== canonical(entry && entryOf(entry)) || wanted?.lease !== entry?.lease)
      this.#world.violate(
        `${name} reads ${key} at revision ${revision} as ${canonical(entry && entryOf(entry))}, not ${canonical(wanted && entryOf(wanted))}`,
      )
  }

  /** The stored entries that a read must return. If it may either return or omit one, `returned` decides. */
  visible(stored: readonly KeyEntry[], returned: readonly KeyEntry[], read: CurrentRead | undefined): KeyEntry[] {
    const keys = new Set(returned.map(({ key }) => key))
    const { expired } = this
    return stored.filter(
      (entry) => !(keys.has(entry.key) ? expired.mustOmit(entry, read) : expired.mayOmit(entry, read)),
    )
  }

  /** A read of the current state returns an expiry that the key had at some time during the call. */
  onExpiryRead(name: string, entry: KeyEntry, after: LogIndex): void {
    const { key, lease, expiresAtMs } = entry
    const allowed = new Set(lease === '' ? [undefined] : this.#expiriesOf(entry, after))
    if (this.ttls.timers.has(lease)) this.#situations.met('timer-read')
    if (!allowed.has(expiresAtMs))
      this.#world.violate(`${name} reads ${key} with the expiry ${expiresAtMs}, not ${[...allowed].join(' or ')}`)
  }

  /** Once the key has left the entry's lease, its next lease counts too. A key without one has the expiry 0. */
  #expiriesOf({ key, lease, createRevision, modRevision }: KeyEntry, after: LogIndex): number[] {
    return this.#statesFrom(after)
      .filter(({ state }) => state.revision >= modRevision)
      .flatMap(({ state: { leases, live } }) => {
        const latest = live.get(key)
        const next = latest?.createRevision === createRevision ? leases.get(latest.lease) : undefined
        return [leases.get(lease) ?? next, next].map((found) => found?.expiresAtMs ?? 0)
      })
  }

  /** A linearizable lookup returns the keys that the lease had at some time during the call, unless it was overdue. */
  onLeaseKeys(name: string, lease: string, keys: readonly string[], after: LogIndex): void {
    const keysIn = ({ state, timeMs }: Applied): string[] =>
      overdueIn(state, timeMs).some((entry) => entry.lease === lease)
        ? []
        : entriesOf(state, lease).map(({ key }) => key)
    const allowed = new Set(this.#statesFrom(after).map((applied) => keysIn(applied).sort().join()))
    const found = keys.toSorted().join()
    if (keys.length > 0) this.#situations.met('timer-inspected')
    if (!allowed.has(found))
      this.#world.violate(`${name} finds [${found}] in lease ${lease}, not [${[...allowed].join('] or [')}]`)
  }

  /** Whether the state after this entry has a timer. */
  hasTimersAt(index: LogIndex): boolean {
    return this.#states[index]?.state.leases.values().some(({ isTimer }) => isTimer === true) === true
  }

  #statesFrom(index: LogIndex): readonly Applied[] {
    return this.#states.slice(index).filter((applied) => applied !== undefined)
  }

  /** A caller that is told that it holds a lock held it at some time. */
  onHeld(token: number): void {
    if (!this.#coordination.hasHeld(token))
      this.#world.violate(`token ${token} is told to hold its lock, and never did`)
  }

  /** All that led an election so far, in their order. */
  leadersOf(election: string): readonly string[] {
    return this.#coordination.leaders.get(election) ?? []
  }

  /** The cluster time of the last entry that was applied. */
  get timeMs(): number {
    return this.#coordination.timeMs
  }

  /** A state with sessions in it took the place of another. */
  get hasSessions(): boolean {
    return this.model.state.sessions.size > 0
  }
}

/** A repeat in a session has other numbers, but asks for the same. */
export function identityOf(command: Command): string {
  const bare = { ...command }
  if ('dedup' in bare) delete (bare as { dedup?: unknown }).dedup
  const writer = new ByteWriter(64)
  encodeCommand(writer, bare)
  return writer.finish().toString('latin1')
}

const isOfRegister = (command: Command): boolean =>
  (command.op === 'put' && (command.lease ?? command.ttlMs ?? command.keepsTtl ?? command.fence) === undefined) ||
  (command.op === 'delete' && command.fence === undefined)

function entriesIn(result: CommandResult | TxnOperationResult): readonly KeyEntry[] {
  if (result.kind === 'txn') return result.results.flatMap(entriesIn)
  return result.kind === 'range' ? result.entries : []
}

/** Keeps only whether each entry has a remaining TTL. */
function withoutTtls<T extends CommandResult | TxnOperationResult>(result: T): T {
  if (result.kind === 'txn') return { ...result, results: result.results.map(withoutTtls) }
  if (result.kind !== 'range') return result
  return {
    ...result,
    entries: result.entries.map((entry) => (entry.ttlMs === undefined ? entry : { ...entry, ttlMs: 0 })),
  }
}

const subsetsOf = <T>(items: readonly T[]): T[][] =>
  Array.from({ length: 2 ** items.length }, (_, mask) => items.filter((_item, at) => ((mask >> at) & 1) === 1))

const hasEffect = ({ kind }: CommandResult): boolean => kind !== 'refused' && kind !== 'precondition-failed'

const bytesOf = (result: CommandResult): string => Buffer.from(encodeResult(result)).toString('latin1')

const textOf = ({
  value,
  lease,
  version,
}: {
  value?: Uint8Array | undefined
  lease: string
  version: number
}): string =>
  value === undefined
    ? `deleted ${lease}`
    : `${version} ${lease} ${value.length} ${Buffer.from(value.subarray(0, 16)).toString('latin1')}`

const plain = (_key: string, value: unknown): unknown => (typeof value === 'bigint' ? String(value) : value)

const canonical = (value: object | undefined): string =>
  value === undefined
    ? 'absent'
    : JSON.stringify(value, (_key, part: unknown) => (isObject(part) ? sorted(part) : part))

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

const sorted = (value: Record<string, unknown>): Record<string, unknown> =>
  Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
