// The options of the client and of its calls, and their defaults. option-checks.ts checks them.
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { Key } from './key-path.ts'
import type { Moment } from './moment.ts'

export interface CallOptions {
  /** Time limit of the whole call, with all attempts and pauses. Milliseconds, 1 to 60,000. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined
  /** Aborts the call, which rejects with ABORTED. The outcome of a write that was already sent is `unknown`. */
  readonly signal?: AbortSignal | undefined
}

/** The consistency of a read. */
export interface ReadOptions extends CallOptions {
  /**
   * `linearizable` (default): the read sees every write that was acknowledged before the call. `stale`: one node answers from its own state,
   * which may lag behind.
   */
  readonly consistency?: 'linearizable' | 'stale' | undefined
  /** A stale read that lags behind by at most this time. Implies `consistency: 'stale'`. Milliseconds. */
  readonly maxStaleMs?: number | undefined
  /** The node answers only once it has applied this revision. With `client.lastRevision`, a stale read sees your own writes. */
  readonly minRevision?: number | undefined
}

export interface GetOptions extends ReadOptions {
  /** Reads the key as it was at this revision of the store. Rejects with COMPACTED if that history has been compacted. */
  readonly revision?: number | undefined
  /**
   * Reads the key as it was at this moment: a Date, a time ago such as `2h`, or a revision. Rejects with COMPACTED if the history does not go
   * back that far. Excludes `revision`.
   */
  readonly at?: Moment | undefined
}

/** A range of keys: `prefix`, or `from` and `to`. Without any of them: all keys. */
export interface RangeOptions {
  /** Keys that begin with this. Not together with `from` or `to`. */
  readonly prefix?: Key | undefined
  /** First key of the range, inclusive. Default: the first key of the store. */
  readonly from?: Key | undefined
  /** End of the range, exclusive. Default: the end of the store. */
  readonly to?: Key | undefined
}

export interface CountOptions extends ReadOptions, RangeOptions {
  /** Reads the range as it was at this revision of the store. Rejects with COMPACTED if that history has been compacted. */
  readonly revision?: number | undefined
}

export interface PageOptions extends CountOptions {
  /** Maximum number of entries and prefixes on the page. Default 100, at most 1,000. */
  readonly limit?: number | undefined
  /** The `cursor` of the previous page. Repeat all other options. The listing stays at the revision of its first page. */
  readonly cursor?: string | undefined
  /** Descending order of keys. */
  readonly reverse?: boolean | undefined
  /** Omits the values: entries have an empty `value`. */
  readonly keysOnly?: boolean | undefined
  /** Lists like a folder: keys with this separator after the prefix are not entries, but grouped into `prefixes`. */
  readonly separator?: string | undefined
}

export interface ListOptions extends Omit<PageOptions, 'limit' | 'cursor' | 'separator'> {
  /** Maximum number of entries of the whole listing. Default: all. `timeoutMs` applies to each page. */
  readonly limit?: number | undefined
  /** Entries per request. Default 100, at most 1,000. */
  readonly pageSize?: number | undefined
}

export interface ScanOptions extends RangeOptions {
  /** Reads the range as it was at this revision of the store. Rejects with COMPACTED if that history has been compacted. */
  readonly revision?: number | undefined
  /** Time limit until the first entry, and after a break until the next one. Milliseconds. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined
  /** Ends the scan: its loop throws ABORTED. */
  readonly signal?: AbortSignal | undefined
}

export interface HistoryOptions extends CallOptions {
  /** Only changes after this moment. */
  readonly since?: Moment | undefined
  /** Only changes up to this moment. */
  readonly until?: Moment | undefined
  /** Reads the values, too. */
  readonly values?: boolean | undefined
  /** Maximum number of changes. Default: all. `timeoutMs` applies to each page. */
  readonly limit?: number | undefined
  /** Changes per request. Default 100, at most 1,000. */
  readonly pageSize?: number | undefined
}

export interface DiffOptions extends CallOptions {
  /** The moment to compare with. */
  readonly since: Moment
  /** The later moment. Default: now. */
  readonly until?: Moment | undefined
}

export interface RevertOptions extends NotedOptions {
  /** The moment to go back to. */
  readonly to: Moment
  /** Writes only if no affected key was changed after this revision, such as that of a `dryRun`. */
  readonly ifRevision?: number | undefined
  /** Writes nothing, and tells what would be written. */
  readonly dryRun?: boolean | undefined
  /** Allows several transactions if one is not enough. After a failure, repeat the call to resume. */
  readonly batches?: boolean | undefined
  /** With `batches`: called after each request with the number of keys done so far. */
  readonly onProgress?: ((keys: number) => void) | undefined
  /** Keys, and prefixes that end with a slash, that stay as they are. */
  readonly except?: readonly string[] | undefined
}

export interface NotedOptions extends CallOptions {
  /** Why, for the history: at most 200 characters on one line. Refused with UPGRADE_PENDING until the upgrade of the cluster is finished. */
  readonly note?: string | undefined
}

export interface DeleteRangeOptions extends NotedOptions, RangeOptions {
  /** Deletes only while this lock is held. */
  readonly fence?: FenceOption | undefined
}

/** The condition of a write: at most one of these options. If it does not hold, the call rejects with PRECONDITION_FAILED. */
export interface WriteConditions {
  /** Writes only if the key has this `revision`. 0: only if it does not exist. */
  readonly ifRevision?: number | undefined
  /** Writes only if the key does not exist. */
  readonly ifAbsent?: boolean | undefined
  /** Writes only if the key exists. */
  readonly ifExists?: boolean | undefined
}

/**
 * A lock or leadership that protects a write: the store rejects the write with PRECONDITION_FAILED unless this token
 * holds the lock or leads the election. Pass a `Lock`, a `Leadership`, or the name and token of one.
 */
export interface FenceOption {
  readonly name: Key
  readonly token: number
}

/** The lifetime of a key: `ttlMs` or `lease`, not both. Without them the key stays until it is deleted. */
export interface Lifetime {
  /** Deletes the key after this time. A later `put` replaces this lifetime. Milliseconds. */
  readonly ttlMs?: number | undefined
  /** Deletes the key when this lease ends. A `Lease`, or the id of one. */
  readonly lease?: string | { readonly id: string } | undefined
}

export interface PutOptions extends NotedOptions, WriteConditions, Lifetime {
  /** Writes only while this lock is held. */
  readonly fence?: FenceOption | undefined
  /** Media type, stored and returned with the value. At most 255 bytes. Default: application/octet-stream. */
  readonly contentType?: string | undefined
  /** Returns the replaced entry as `previous`. */
  readonly prev?: boolean | undefined
}

export type PutJsonOptions = Omit<PutOptions, 'contentType'>

export interface DeleteOptions extends NotedOptions, Omit<WriteConditions, 'ifAbsent'> {
  /** Returns the deleted entry as `previous`. */
  readonly prev?: boolean | undefined
  /** Deletes only while this lock is held. */
  readonly fence?: FenceOption | undefined
}

export interface AddOptions extends NotedOptions, WriteConditions {
  /** Adds only while this lock is held. */
  readonly fence?: FenceOption | undefined
}

export interface FinishUpgradeOptions extends CallOptions {
  /** Names of members that are gone for good. */
  readonly without?: readonly string[] | undefined
}

export interface ReplaceMemberOptions extends CallOptions {
  /** The name of the new member. Default: that of the lost one. */
  readonly by?: string | undefined
}

export interface ClientOptions {
  /**
   * Base URLs of the nodes, as an array or as one string separated by commas, such as `http://127.0.0.1:7700`. Behind a gateway they may
   * have a path: `http://gateway/store`.
   */
  readonly endpoints: string | readonly string[]
  /**
   * Who writes, for the history of a store without accounts: such as `ada@laptop`, at most 100 characters. Nobody checks it, and an account
   * replaces it.
   */
  readonly name?: string | undefined
  /** Default time limit of each call. Milliseconds, 1 to 60,000. Default 5,000. */
  readonly timeoutMs?: number | undefined
  /** `leader` (default): reads go to the leader. `any`: they are spread over all nodes. Both are linearizable. */
  readonly readFrom?: 'leader' | 'any' | undefined
  /**
   * Which of the addresses that the members advertise the client uses besides `endpoints`, which it always keeps. `verified` (default): those
   * where the expected node of the same cluster answers. So members can be replaced while the program runs, and addresses that only exist
   * inside a container network are left out. `true`: all. `false`: none.
   */
  readonly followAdvertised?: 'verified' | boolean | undefined
  /**
   * Default true: the client numbers its writes in a session, so that it can repeat them through crashes and changes of the leader and the
   * store applies each once. With false, a write whose answer is lost is not repeated, and its outcome is `unknown`.
   */
  readonly sessions?: boolean | undefined
  /** Maximum number of calls in flight. Default 10,000. */
  readonly inflightMax?: number | undefined
  /**
   * Maximum number of calls that queue behind `inflightMax`. The wait counts towards `timeoutMs`. Further calls are refused with OVERLOADED
   * before anything is sent. Default 100,000, or 0 if `inflightMax` is given.
   */
  readonly waitingMax?: number | undefined
  /** For `https:` endpoints: the CA of their certificates, and a certificate of this client. */
  readonly tls?: TlsClientOptions | undefined
  /** For stores that need one. */
  readonly token?: string | undefined
  /** A file with the token, which is read again when it changes. Excludes `token`. */
  readonly tokenFile?: string | undefined
}

/** Each is a text in PEM or the path of a file with it. A changed file counts for new connections. */
export interface TlsClientOptions {
  /** The CAs that may sign the certificates of nodes. Default: those of Node.js, and those in the file NODE_EXTRA_CA_CERTS. */
  readonly ca?: string | Uint8Array | undefined
  /** The certificate of this client, for nodes with `--tls-client-ca`. */
  readonly cert?: string | Uint8Array | undefined
  /** The private key of `cert`. */
  readonly key?: string | Uint8Array | undefined
}

export const DEFAULTS = {
  timeoutMs: WIRE_LIMITS.timeoutMsDefault,
  readFrom: 'leader',
  followAdvertised: 'verified',
  sessions: true,
  /** Bounds the memory of a program that starts calls without awaiting them. */
  inflightMax: 10_000,
  waitingMax: 100_000,
} as const
