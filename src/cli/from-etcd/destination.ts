// Writes etcd's keys to this store. Each write is a transaction that succeeds only if no other client has changed its
// keys. The same transaction can update the checkpoint. Imported keys are identified by their note; other keys are
// overwritten only with --replace or if their value is identical.
import type { Compare } from '../../api/commands.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { afterPrefix } from '../../api/ranges.ts'
import { ClientError, op, when, type Client, type Entry, type Lease, type TxnStep } from '../../client/index.ts'
import { keyOfString, keyString } from '../../client/entries/keys.ts'
import { equalBytes, type KeyString } from '../../lib/bytes.ts'
import { SkippedKeys } from './skipped-keys.ts'
import {
  selfImportError,
  checkpointKey,
  decodeCheckpoint,
  encodeCheckpoint,
  concurrentImportError,
  regressionError,
} from './checkpoint.ts'
import { ResyncRequiredError, type EtcdPosition } from './source.ts'
import { CHECKPOINT_PREFIX, type KeyMapping, type DesiredKey } from './desired-key.ts'

export interface ImportDestinationOptions {
  readonly mapping: KeyMapping
  /** Whether to overwrite keys that other clients have changed in this store. */
  readonly replaces: boolean
  readonly isDryRun: boolean
  /** How long leased keys remain after the import exits. */
  readonly leaseTtlMs: number | undefined
  readonly note: string | undefined
  readonly timeoutMs: number
}

/** The state of a key in this store. */
export interface LocalKey {
  readonly revision: number
  readonly isImported: boolean
  readonly lease: string | undefined
  /** The value is undefined for a key that the import has just written. */
  readonly value: Uint8Array | undefined
}

/**
 * How often the checkpoint is saved when no key changes. etcd could otherwise compact the history after an old
 * checkpoint.
 */
const CHECKPOINT_INTERVAL_MS = 60_000

/** Maximum number of keys whose revision is cached to avoid a read before the next write. */
const SEEN_MAX = 100_000

/** What the import does with a key. `kept` means that another client's change is left in place. */
type Action = 'put' | 'delete' | 'equal' | 'kept' | 'absent'
interface PlannedKey {
  readonly desired: DesiredKey
  readonly action: Action
}

export class ImportDestination {
  written = 0
  deleted = 0
  equal = 0
  readonly skipped = new SkippedKeys()
  readonly #client: Client
  readonly #options: ImportDestinationOptions
  readonly #signal: AbortSignal
  #notePrefix = ''
  #checkpointKey = ''
  /** The revision of the checkpoint key in this store. */
  #checkpointRevision = 0
  /** All keys up to this etcd revision have been copied; 0 before the initial copy completes. */
  #copied = 0
  #savedAtMs = 0
  /** Whether an earlier run skipped keys. A full comparison identifies them. */
  hasEarlierSkips = false
  #lease: Lease | undefined
  /**
   * Cached state of keys that were recently written or are about to be. An undefined value means that the key does not
   * exist.
   */
  readonly #seen = new Map<KeyString, LocalKey | undefined>()

  constructor(client: Client, options: ImportDestinationOptions, signal: AbortSignal) {
    this.#client = client
    this.#options = options
    this.#signal = signal
  }

  /**
   * Reads the checkpoint and resolves with the last copied etcd revision, or 0. Throws if the source is this cluster
   * itself, or is behind the checkpoint.
   */
  async open(now: EtcdPosition): Promise<number> {
    const { mapping } = this.#options
    this.#notePrefix = `from etcd ${now.cluster}`
    this.#checkpointKey = checkpointKey(now, mapping)
    if (this.#lease?.signal.aborted === true) this.#lease = undefined
    if ((await this.#client.status(undefined, this.#callOptions())).clusterId === now.cluster) throw selfImportError()
    const found = await this.#client.get(keyOfString(this.#checkpointKey), this.#callOptions())
    this.#checkpointRevision = found?.revision ?? 0
    const checkpoint = found && decodeCheckpoint(found, mapping)
    this.#copied = 0
    this.hasEarlierSkips = false
    if (checkpoint === undefined) return 0
    if (checkpoint.revision > now.revision || checkpoint.term > now.term)
      throw regressionError(now, checkpoint, this.#checkpointKey)
    if (await this.#isEmpty()) return 0
    this.hasEarlierSkips = !checkpoint.isWhole
    return (this.#copied = checkpoint.revision)
  }

  /** Whether the shared lease expired during an outage of this store, which deleted the leased keys. */
  get hasLostKeys(): boolean {
    return this.#lease?.signal.aborted === true
  }

  /** Yields all keys under the destination prefix, except for checkpoints. */
  async *entries(): AsyncGenerator<readonly [KeyString, LocalKey]> {
    const prefix = keyOfString(this.#options.mapping.to)
    for await (const entry of this.#client.scan({ prefix, ...this.#callOptions() })) {
      const name = keyString(entry.key)
      if (!name.startsWith(CHECKPOINT_PREFIX)) yield [name, this.#toLocalKey(entry)]
    }
  }

  /** Starts a full comparison. The checkpoint is saved at its end even if nothing has changed. */
  begin(): void {
    this.skipped.clear()
    this.hasEarlierSkips = false
    this.#savedAtMs = -Infinity
  }

  /** Records the local state of a key, and returns true if the key needs no write. */
  isDone(keys: DesiredKey, local: LocalKey | undefined): boolean {
    const action = this.#decide(keys, local, this.#lease?.id)
    if (action === 'put' || action === 'delete') {
      this.#remember(keys.name, local)
      return false
    }
    if (local !== undefined && action === 'equal') {
      this.equal++
      this.#remember(keys.name, { ...local, value: undefined })
    }
    this.#recordSkipped({ desired: keys, action })
    return true
  }

  /**
   * Brings the keys to their desired state in one transaction. If `position` is given, the transaction also saves it as
   * the checkpoint.
   */
  async apply(keys: readonly DesiredKey[], position?: EtcdPosition): Promise<void> {
    const isLeased = keys.some(({ hasLease }) => hasLease)
    const lease = isLeased ? await this.#sharedLease() : undefined
    for (const { name, isNew } of keys) if (isNew === true && !this.#seen.has(name)) this.#remember(name, undefined)
    for (;;) {
      const seen = await this.#lookUp(keys)
      const planned = keys.map((one) => ({ desired: one, action: this.#decide(one, seen.get(one.name), lease) }))
      const changes = planned.filter(({ action }) => action === 'put' || action === 'delete')
      for (const one of planned) this.#recordSkipped(one)
      const isDue = position !== undefined && performance.now() - this.#savedAtMs > CHECKPOINT_INTERVAL_MS
      const isNeeded = (changes.length > 0 || isDue) && !this.#options.isDryRun
      const revision = isNeeded ? await this.#commit(changes, seen, lease, position) : 0
      if (revision !== undefined) return this.#recordResults(planned, lease, revision)
      for (const { desired: one } of changes) this.#seen.delete(one.name)
    }
  }

  #decide(
    { value, revision, hasLease, skip }: DesiredKey,
    local: LocalKey | undefined,
    lease: string | undefined,
  ): Action {
    if (value === undefined) {
      if (local === undefined) return 'absent'
      if (local.isImported) return 'delete'
      return skip === undefined ? 'kept' : 'absent'
    }
    const { replaces } = this.#options
    // A missing key that was copied earlier has been deleted by another client.
    if (local === undefined) return revision <= this.#copied && !replaces && !hasLease ? 'kept' : 'put'
    const isEqual = local.value !== undefined && equalBytes(local.value, value)
    if (local.isImported)
      return isEqual && local.lease === (hasLease ? (lease ?? NO_LEASE_YET) : undefined) ? 'equal' : 'put'
    // Rewriting an identical key marks it as imported, so that it follows etcd from now on.
    return isEqual || replaces ? 'put' : 'kept'
  }

  /** Resolves with the transaction's revision, or undefined if another client has changed one of the keys. */
  async #commit(
    changes: readonly PlannedKey[],
    seen: ReadonlyMap<KeyString, LocalKey | undefined>,
    lease: string | undefined,
    position: EtcdPosition | undefined,
  ): Promise<number | undefined> {
    const checkpoint = keyOfString(this.#checkpointKey)
    const compares: Compare[] = changes.map(({ desired: { name } }) =>
      when(keyOfString(name)).revision('=', seen.get(name)?.revision ?? 0),
    )
    const steps: TxnStep<unknown>[] = changes.map(({ desired: { name, value, hasLease } }) =>
      value === undefined ? op.delete(keyOfString(name)) : op.put(keyOfString(name), value, hasLease ? { lease } : {}),
    )
    if (position !== undefined) {
      const isWhole = this.skipped.areAllExpected && !this.hasEarlierSkips
      compares.push(when(checkpoint).revision('=', this.#checkpointRevision))
      steps.push(
        op.put(checkpoint, encodeCheckpoint(position, this.#options.mapping, isWhole), {
          contentType: 'application/json',
        }),
      )
    }
    const { note } = this.#options
    const txn = this.#client
      .txn()
      .if(...compares)
      .then(...steps)
      .else(op.get(checkpoint))
    const why = note === undefined ? this.#notePrefix : `${this.#notePrefix}: ${note}`
    const outcome = await txn.commit({ ...this.#callOptions(), note: why }).catch((error: unknown) => {
      if (!(error instanceof ClientError) || error.code !== 'LEASE_NOT_FOUND') throw error
      this.#lease?.abandon(LEASE_EXPIRED)
      throw new ResyncRequiredError(LEASE_EXPIRED)
    })
    if (outcome.succeeded) {
      if (position !== undefined) {
        this.#checkpointRevision = outcome.revision
        this.#savedAtMs = performance.now()
      }
      return outcome.revision
    }
    if (position !== undefined && (outcome.results[0]?.revision ?? 0) !== this.#checkpointRevision)
      throw concurrentImportError(this.#checkpointKey)
    return undefined
  }

  #recordSkipped({ desired: { name, skip }, action }: PlannedKey): void {
    this.skipped.set(name, action === 'kept' ? { why: 'changed' } : skip)
  }

  #recordResults(planned: readonly PlannedKey[], lease: string | undefined, revision: number): void {
    for (const { desired: keys, action } of planned) {
      const { name, hasLease } = keys
      // Cache only keys that the import has written. If another client changes such a key, the next transaction on it
      // detects the change.
      this.#seen.delete(name)
      if (action === 'equal') this.equal++
      if (action === 'put') {
        this.written++
        this.#remember(name, { revision, isImported: true, lease: hasLease ? lease : undefined, value: undefined })
      }
      if (action === 'delete') {
        this.deleted++
        this.#remember(name, undefined)
      }
    }
  }

  #remember(name: KeyString, local: LocalKey | undefined): void {
    if (this.#seen.size >= SEEN_MAX) this.#seen.clear()
    this.#seen.set(name, local)
  }

  /** Returns the local state of the keys, reading those that are not cached. */
  async #lookUp(keys: readonly DesiredKey[]): Promise<ReadonlyMap<KeyString, LocalKey | undefined>> {
    const seen = new Map<KeyString, LocalKey | undefined>()
    const unseen: KeyString[] = []
    for (const { name } of keys) {
      if (this.#seen.has(name)) seen.set(name, this.#seen.get(name))
      // An empty or oversized key cannot exist.
      else if (name === '' || name.length > WIRE_LIMITS.keyBytesMax) seen.set(name, undefined)
      else unseen.push(name)
    }
    unseen.sort((a, b) => (a < b ? -1 : 1))
    // One page covers the keys that are close together; the rest are read individually.
    const far = unseen.length === 0 ? [] : await this.#read(unseen, 4 * unseen.length, seen)
    await Promise.all(far.map((name) => this.#read([name], 1, seen)))
    return seen
  }

  /**
   * Reads one page of entries into `seen`, starting at the first name. Resolves with the names that the page does not
   * cover.
   */
  async #read(
    names: readonly KeyString[],
    limit: number,
    seen: Map<KeyString, LocalKey | undefined>,
  ): Promise<readonly KeyString[]> {
    // Stay within the prefix, because the token may have no permissions beyond it.
    const end = afterPrefix(this.#options.mapping.to)
    const range = { from: keyOfString(names[0]!), to: end === undefined ? undefined : keyOfString(end) }
    const page = await this.#client.page({ ...range, limit, ...this.#callOptions() })
    const found = new Map(page.entries.map((entry) => [keyString(entry.key), entry]))
    const last = page.cursor === undefined ? undefined : keyString(page.entries.at(-1)!.key)
    const near = names.filter((name) => last === undefined || name <= last)
    for (const name of near) {
      const entry = found.get(name)
      seen.set(name, entry && this.#toLocalKey(entry))
    }
    return names.slice(near.length)
  }

  async #isEmpty(): Promise<boolean> {
    const prefix = keyOfString(this.#options.mapping.to)
    for await (const { key } of this.#client.list({ prefix, keysOnly: true, pageSize: 10, ...this.#callOptions() }))
      if (!keyString(key).startsWith(CHECKPOINT_PREFIX)) return false
    return true
  }

  /**
   * Returns the lease that all leased keys share. It is renewed while the import runs, and expires one TTL after the
   * import exits.
   */
  async #sharedLease(): Promise<string> {
    this.#lease ??= await this.#client.lease({ ttlMs: this.#options.leaseTtlMs!, ...this.#callOptions() })
    if (this.hasLostKeys) throw new ResyncRequiredError(LEASE_EXPIRED)
    return this.#lease.id
  }

  #toLocalKey({ revision, note = '', lease, value }: Entry): LocalKey {
    const isOurs = note === this.#notePrefix || note.startsWith(`${this.#notePrefix}: `)
    return { revision, isImported: isOurs, lease, value }
  }

  #callOptions(): { readonly timeoutMs: number; readonly signal: AbortSignal } {
    return { timeoutMs: this.#options.timeoutMs, signal: this.#signal }
  }
}

const LEASE_EXPIRED = 'the lease of the copied keys has expired'
/** Placeholder ID of the shared lease until it is granted. No key has this lease ID. */
const NO_LEASE_YET = ''
