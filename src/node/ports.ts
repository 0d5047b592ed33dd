// Ports: the interfaces through which the node uses disks, networks, clocks and loggers. The edges implement them; so
// do the simulator and the tests, in memory.
import type { MemberInfo } from './configuration.ts'
import type { Stage } from './course.ts'
import type { StateSnapshot } from './state-ports.ts'
import type {
  Boot,
  Entry,
  EntryId,
  HardState,
  LogIndex,
  LogSlice,
  Message,
  NodeId,
  SnapshotMeta,
  Term,
} from '../raft/index.ts'

// ---------------------------------------------------------------------------------------------------- time and chance

export interface Timer {
  cancel(): void
}

export interface Clock {
  /** Monotonic milliseconds from an arbitrary start; fractions allowed. Never the wall clock. */
  now(): number
  /** Calls back once, no earlier than `delayMs` from now. */
  after(delayMs: number, callback: () => void): Timer
  /** Calls back once the input of this turn of the event loop was read, before the loop waits for more. */
  soon(callback: () => void): void
}

// ------------------------------------------------------------------------------------------------------------- logging

type LogFields = Readonly<Record<string, unknown>>

export interface Logger {
  debug(fields: LogFields, message: string): void
  info(fields: LogFields, message: string): void
  warn(fields: LogFields, message: string): void
  error(fields: LogFields, message: string): void
}

/** An entry that took long. Clock milliseconds. */
export interface SlowEntry {
  /** The same on all nodes. */
  readonly index: LogIndex
  /** Names of the other members whose writes it holds. */
  readonly members: readonly string[]
  readonly startedAtMs: number
  readonly endedAtMs: number
  readonly stages: readonly Stage[]
}

/** Hears of slow entries of this node as the leader, unless all their writes are its own. */
export interface EntryObserver {
  readonly slowMs: number
  reportEntry(entry: SlowEntry): void
}

// ----------------------------------------------------------------------------------------------------- the log on disk

/** What one append makes durable, atomically: all of it survives a crash, or none. */
export interface LogWrite {
  readonly hardState: HardState | undefined
  /** Contiguous. A first index at or below the last one supersedes the suffix from there on. */
  readonly entries: readonly Entry[]
  /**
   * The log restarts from this state. Entries above it are kept if the log holds exactly (index, term) of the snapshot,
   * and dropped otherwise.
   */
  readonly snapshot: SnapshotMeta | undefined
}

export interface RecoveredLog {
  readonly hardState: HardState
  /** The latest snapshot marker, or undefined in a log that was never compacted. */
  readonly marker: SnapshotMeta | undefined
  /** `prev` and the entries to be kept in memory: at least all above the index asked for at opening. */
  readonly tail: LogSlice
}

/** The replicated log on disk. Any failure is final: the promise rejects, the process stops, nothing is retried. */
export interface RaftStorage {
  readonly recovered: RecoveredLog
  /** Frees the memory of `recovered`, which may be large. */
  releaseRecovered(): void
  /** Resolves when durable. At most one append is outstanding; a second call before that is a bug and throws. */
  append(write: LogWrite): Promise<void>
  /**
   * Entries [first, last], cut at `bytesMax` but at least one; undefined when `first - 1` or a later entry is
   * compacted.
   */
  read(range: { first: LogIndex; last: LogIndex; bytesMax: number }): Promise<LogSlice | undefined>
  /**
   * Entries up to `marker.index` are no longer needed. The marker becomes durable with the next append; only after that
   * is space reused. Never above an index that the state has made durable.
   */
  compactTo(marker: SnapshotMeta): void
  /**
   * Continues the log in a new file, and marks all earlier files for removal. Resolves with the last entry that they
   * can contain. Appends may continue during an erasure.
   */
  beginErasure(): Promise<LogIndex>
  /**
   * Makes a requested compaction durable. Resolves with true when the marked files are removed, and with false while
   * they have entries that are needed or being read.
   */
  finishErasure(): Promise<boolean>
  /** The lowest index that `read` can give (last index + 1 when empty). */
  readonly firstIndex: LogIndex
  /** Bytes of the live log on disk, preallocated space not counted. */
  readonly sizeBytes: number
  close(): Promise<void>
}

// --------------------------------------------------------------------------------------------------- the state on disk

export type { ClusterConfiguration, MemberInfo, Membership, Succession } from './configuration.ts'
export type * from './state-ports.ts'

// ------------------------------------------------------------------------------------------------------------ the peers

/** What a peer tells about its process in the handshake. */
export interface PeerHello {
  readonly id: NodeId
  readonly name: string
  readonly boot: Boot
  /** 32 random hex digits, chosen when the data directory was created. */
  readonly incarnation: string
  /** The advertised base URL of its HTTP port, or ''. */
  readonly url: string
  /** The release, such as 0.1.0. */
  readonly version: string
  /** Undefined from releases that do not number their starts. */
  readonly start?: ProcessStart | undefined
  /** The highest cluster version that it supports. Undefined from releases that know version 1 alone. */
  readonly clusterVersionMax?: number | undefined
  /** What `clusterVersionMax` was when its data directory was made. Undefined: 1. */
  readonly foundedVersion?: number | undefined
  /** host:port of its peer port, as it advertises it. Undefined from releases whose members never change. */
  readonly peer?: string | undefined
}

/**
 * One run of a member's process. Runs from copies of the same data directory have equal numbers but different tokens.
 */
export interface ProcessStart {
  /** From 1. Grows with each run, and from time to time during a run. */
  readonly number: number
  /** 16 random hex digits, constant during a run. */
  readonly token: string
}

export type PeerRefusal =
  | 'cluster-id'
  | 'not-a-member'
  | 'secret'
  | 'protocol-version'
  | 'incarnation'
  | 'set-back'
  | 'cluster-version'
  | 'removed'
  | 'wrong-node'
  | 'declared-lost'

/** A cluster that an operator has declared lost: its members must not run again. */
export interface LostCluster {
  readonly clusterId: string
  readonly members: readonly Pick<MemberInfo, 'name' | 'peer'>[]
}

/** Undefined: admitted. */
export type Admission = PeerRefusal | undefined

export type ForwardAnswer =
  /** The leader appended the group in this entry. The entry may still be lost. */
  | { readonly kind: 'proposed'; readonly id: EntryId }
  /** The leader refused the group. `code` is an `ErrorCode`. */
  | { readonly kind: 'not-proposed'; readonly code: string; readonly detail: string }
  /** No byte was written to a socket: the group can be sent again. */
  | { readonly kind: 'unsent' }
  /** The connection broke before an answer; the leader may have received the group. */
  | { readonly kind: 'lost' }

/** Infrequent requests between nodes, as JSON. The handler validates them. */
export type ControlKind =
  | 'register'
  | 'cluster'
  | 'transfer'
  | 'raise-version'
  | 'introduce'
  | 'addresses'
  | 'join'
  | 'members'
  | 'state-sums'
  | 'distrust'
  | 'backup-duty'
  | 'purge-progress'

export interface PeerHandlers {
  /**
   * Whether to accept this peer. Called in each handshake, in both directions, after secret and membership were
   * checked. Returns a promise when something about the peer must be durable first; it never rejects.
   */
  admit(peer: PeerHello): Admission | Promise<Admission>
  /** Whether all members encrypt their connections. Otherwise a connection to an older release may be plain. */
  mustEncrypt(): boolean
  /** A peer refused this node. */
  onRefused(peer: NodeId, refusal: PeerRefusal, detail: string): void
  onMessage(message: Message): void
  /**
   * `commands` is the body of one group of an entry (api/FORMAT.md). Answer exactly once. `term`: the only one in which the group may be
   * proposed; undefined from older releases.
   */
  onForward(
    from: PeerHello,
    number: number,
    commands: Uint8Array,
    answer: (answer: ForwardAnswer) => void,
    term?: Term,
  ): void
  onControl(from: PeerHello, kind: ControlKind, body: unknown): Promise<unknown>
  /** A snapshot from the leader of `term`. Resolves when it is installed or not needed, rejects otherwise. */
  onSnapshot(from: PeerHello, term: Term, chunks: AsyncIterable<Uint8Array>): Promise<void>
  /** The connection for Raft messages was opened or closed. */
  onConnection(peer: NodeId, isUp: boolean): void
  /**
   * The peer's process has probably ended: its connection closed and its machine refuses new ones. Called at most once
   * for each lost connection. This is evidence, not proof: the reaction must be safe even if the peer is alive.
   */
  onGone(peer: NodeId): void
}

/** The connections to the other members. Frames and queues are bounded; a full queue drops Raft messages and counts them. */
export interface PeerTransport {
  start(handlers: PeerHandlers): Promise<void>
  /** Whom to keep connections to, and where. This node itself is ignored. Connections to all others are closed. */
  setMembers(members: readonly MemberInfo[]): void
  /** Calls `admit` for the connected peers again, and closes the connections of those that are refused now. */
  review(): void
  /** Asks the node at an address, whichever it is: the control request `introduce`. Rejects like `control`. */
  introduce(address: string, body: unknown, timeoutMs: number): Promise<unknown>
  /** Makes a member of a lost cluster call this node, which refuses it for good. */
  summon(clusterId: string, member: MemberInfo, timeoutMs: number): void
  /** Best effort; in order for each peer while a connection lasts. */
  send(messages: readonly Message[]): void
  /** `term`: see `onForward`. Older releases refuse it. */
  forward(to: NodeId, number: number, commands: Uint8Array, done: (answer: ForwardAnswer) => void, term?: Term): void
  /** Rejects with a plain Error when the peer is unreachable, refuses, or does not answer in time. */
  control(to: NodeId, kind: ControlKind, body: unknown, timeoutMs: number): Promise<unknown>
  /** Resolves when the peer has installed the state or does not need it. */
  sendSnapshot(to: NodeId, term: Term, snapshot: StateSnapshot): Promise<void>
  /** The peer's latest hello, while connected. */
  hello(peer: NodeId): PeerHello | undefined
  /** Counters by name, for metrics and logs. */
  stats(): Readonly<Record<string, number>>
  close(): Promise<void>
}

// ---------------------------------------------------------------------------------------------------- local small files

/**
 * The incarnation of each member that this node has registered. A record is durable before the member gets its answer.
 */
export interface IncarnationRegistry {
  readonly own: string
  /** Whether a majority of the other members has registered `own`. Durable. */
  readonly isRegistered: boolean
  markRegistered(): Promise<void>
  get(member: NodeId): string | undefined
  /** Resolves when durable. */
  record(member: NodeId, incarnation: string): Promise<void>
}

/** Numbers of the starts of all members. They reveal a data directory that was replaced by an older copy. */
export interface StartRegistry {
  /** Durable before any peer receives it. */
  readonly own: ProcessStart
  /** False if a later start of that member is known. The promise resolves when a new start is recorded durably. */
  admit(member: NodeId, start: ProcessStart): boolean | Promise<boolean>
  /** Call when a peer has accepted this start. Until then, a restart counts as the same start. */
  markAdmitted(): Promise<void>
  /** Gives this start the next number, which makes existing copies of the directory outdated. Resolves when durable. */
  renew(): Promise<void>
  /** Marks this directory as outdated: it can never be opened again. */
  markSetBack(reason: string): Promise<void>
}

/**
 * A durable flag: the log has lost acknowledged entries and has not caught up since. The node must not vote until it is
 * cleared, even after a restart.
 */
export interface AmnesiaNote {
  readonly isSet: boolean
  set(): Promise<void>
  clear(): Promise<void>
}

export interface MemberBook {
  /** Resolves when the members and their addresses are durable. */
  remember(members: readonly MemberInfo[]): Promise<void>
  /** This node must not run again with its directory. `reason`: unless an operator removed it from the cluster. */
  markRemoved(reason?: string): Promise<void>
}

/** Takes the lines of the audit trail. It adds the time. */
export interface AuditSink {
  write(record: LogFields): void
}

/** Free space on the data directory's file system. */
export interface DiskSpace {
  freeBytes(): Promise<number>
}
