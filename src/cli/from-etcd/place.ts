// Writes etcd's keys to this store. Each write is a transaction that succeeds only if no other client has changed its
// keys, and that can also update the checkpoint. Imported keys are identified by their note; other keys are overwritten
// only with --replace or if their value is identical.
import type { Compare } from '../../api/commands.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { afterPrefix } from '../../api/ranges.ts'
import { ClientError, op, when } from '../../client/index.ts'
import type { Client, Entry, Lease, TxnStep } from '../../client/index.ts'
import { keyOfString, keyString } from '../../client/values/key-path.ts'
import { equalBytes } from '../../lib/bytes.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { Losses } from './losses.ts'
import { itself, recordKey, recordOf, recordText, rival, wentBack } from './record.ts'
import { Outdated } from './source.ts'
import type { Moment } from './source.ts'
import { RECORDS } from './wanted.ts'
import type { Naming, Wanted } from './wanted.ts'

export interface PlaceOptions {
  readonly naming: Naming
  /** Whether to overwrite keys that other clients have changed in this store. */
  readonly replaces: boolean
  readonly isDryRun: boolean
  /** How long leased keys remain after the import exits. */
  readonly leaseTtlMs: number | undefined
  readonly note: string | undefined
  readonly timeoutMs: number
}

/** The state of a key in this store. */
export interface Here {
  readonly revision: number
  readonly isOurs: boolean
  readonly lease: string | undefined
  /** Undefined for a key that the import has just written. */
  readonly value: Uint8Array | undefined
}

/**
 * How often the checkpoint is saved when no key changes. etcd could otherwise compact the history after an old
 * checkpoint.
 */
const SAVE_MS = 60_000

/** Maximum number of keys whose revision is cached to avoid a read before the next write. */
const SEEN_MAX = 100_000

/** `kept` leaves another client's change in place. */
type Verdict = 'put' | 'delete' | 'equal' | 'kept' | 'absent'
interface Judged {
  readonly wanted: Wanted
  readonly verdict: Verdict
}

export class Place {
  written = 0
  deleted = 0
  equal = 0
  readonly losses = new Losses()
  readonly #client: Client
  readonly #options: PlaceOptions
  readonly #signal: AbortSignal
  #mark = ''
  #recordKey = ''
  /** The revision of the checkpoint key in this store. */
  #recordRevision = 0
  /** All keys up to this etcd revision have been copied; 0 before the initial copy completes. */
  #copied = 0
  #savedAtMs = 0
  /** Whether an earlier run skipped keys. A full comparison identifies them. */
  hasEarlierLosses = false
  #lease: Lease | undefined
  /**
   * Cached state of keys that were recently written or are about to be. An undefined value means that the key does not
   * exist.
   */
  readonly #seen = new Map<KeyString, Here | undefined>()

  constructor(client: Client, options: PlaceOptions, signal: AbortSignal) {
    this.#client = client
    this.#options = options
    this.#signal = signal
  }

  /**
   * Reads the checkpoint and resolves with the last copied etcd revision, or 0. Throws if the source is this cluster
   * itself, or is behind the checkpoint.
   */
  async open(now: Moment): Promise<number> {
    const { naming } = this.#options
    this.#mark = `from etcd ${now.cluster}`
    this.#recordKey = recordKey(now, naming)
    if (this.#lease?.signal.aborted === true) this.#lease = undefined
    if ((await this.#client.status(undefined, this.#limits())).clusterId === now.cluster) throw itself()
    const found = await this.#client.get(keyOfString(this.#recordKey), this.#limits())
    this.#recordRevision = found?.revision ?? 0
    const record = found && recordOf(found, naming)
    this.#copied = 0
    this.hasEarlierLosses = false
    if (record === undefined) return 0
    if (record.revision > now.revision || record.term > now.term) throw wentBack(now, record, this.#recordKey)
    if (await this.#isEmpty()) return 0
    this.hasEarlierLosses = !record.isWhole
    return (this.#copied = record.revision)
  }

  /** Whether the shared lease expired during an outage of this store, which deleted the leased keys. */
  get hasLostKeys(): boolean {
    return this.#lease?.signal.aborted === true
  }

  /** Yields all keys under the destination prefix, except for checkpoints. */
  async *entries(): AsyncGenerator<readonly [KeyString, Here]> {
    const prefix = keyOfString(this.#options.naming.to)
    for await (const entry of this.#client.scan({ prefix, ...this.#limits() })) {
      const name = keyString(entry.key)
      if (!name.startsWith(RECORDS)) yield [name, this.#hereOf(entry)]
    }
  }

  /** Starts a full comparison. The checkpoint is saved at its end even if nothing has changed. */
  begin(): void {
    this.losses.clear()
    this.hasEarlierLosses = false
    this.#savedAtMs = -Infinity
  }

  /** Records the local state of a key, and returns true if the key needs no write. */
  isDone(wanted: Wanted, here: Here | undefined): boolean {
    const verdict = this.#judge(wanted, here, this.#lease?.id)
    if (verdict === 'put' || verdict === 'delete') {
      this.#see(wanted.name, here)
      return false
    }
    if (here !== undefined && verdict === 'equal') {
      this.equal++
      this.#see(wanted.name, { ...here, value: undefined })
    }
    this.#noteLoss({ wanted, verdict })
    return true
  }

  /**
   * Brings the keys to their desired state in one transaction. `position`, if given, is the checkpoint that this
   * transaction completes.
   */
  async apply(wanted: readonly Wanted[], moment?: Moment): Promise<void> {
    const isLeased = wanted.some(({ hasLease }) => hasLease)
    const lease = isLeased ? await this.#leaseOfKeys() : undefined
    for (const { name, isNew } of wanted) if (isNew === true && !this.#seen.has(name)) this.#see(name, undefined)
    for (;;) {
      const seen = await this.#look(wanted)
      const judged = wanted.map((one) => ({ wanted: one, verdict: this.#judge(one, seen.get(one.name), lease) }))
      const changes = judged.filter(({ verdict }) => verdict === 'put' || verdict === 'delete')
      for (const one of judged) this.#noteLoss(one)
      const isDue = moment !== undefined && performance.now() - this.#savedAtMs > SAVE_MS
      const isNeeded = (changes.length > 0 || isDue) && !this.#options.isDryRun
      const revision = isNeeded ? await this.#commit(changes, seen, lease, moment) : 0
      if (revision !== undefined) return this.#note(judged, lease, revision)
      for (const { wanted: one } of changes) this.#seen.delete(one.name)
    }
  }

  #judge({ value, revision, hasLease, loss }: Wanted, here: Here | undefined, lease: string | undefined): Verdict {
    if (value === undefined) {
      if (here === undefined) return 'absent'
      if (here.isOurs) return 'delete'
      return loss === undefined ? 'kept' : 'absent'
    }
    const { replaces } = this.#options
    // A missing key that was copied earlier has been deleted by another client.
    if (here === undefined) return revision <= this.#copied && !replaces && !hasLease ? 'kept' : 'put'
    const isEqual = here.value !== undefined && equalBytes(here.value, value)
    if (here.isOurs) return isEqual && here.lease === (hasLease ? (lease ?? NOT_YET) : undefined) ? 'equal' : 'put'
    // Rewriting an identical key marks it as imported, so that it follows etcd from now on.
    return isEqual || replaces ? 'put' : 'kept'
  }

  /** Resolves with the transaction's revision, or undefined if another client has changed one of the keys. */
  async #commit(
    changes: readonly Judged[],
    seen: ReadonlyMap<KeyString, Here | undefined>,
    lease: string | undefined,
    moment: Moment | undefined,
  ): Promise<number | undefined> {
    const record = keyOfString(this.#recordKey)
    const compares: Compare[] = changes.map(({ wanted: { name } }) =>
      when(keyOfString(name)).revision('=', seen.get(name)?.revision ?? 0),
    )
    const steps: TxnStep<unknown>[] = changes.map(({ wanted: { name, value, hasLease } }) =>
      value === undefined ? op.delete(keyOfString(name)) : op.put(keyOfString(name), value, hasLease ? { lease } : {}),
    )
    if (moment !== undefined) {
      const isWhole = this.losses.areUsual && !this.hasEarlierLosses
      compares.push(when(record).revision('=', this.#recordRevision))
      steps.push(op.put(record, recordText(moment, this.#options.naming, isWhole), { contentType: 'application/json' }))
    }
    const { note } = this.#options
    const txn = this.#client
      .txn()
      .if(...compares)
      .then(...steps)
      .else(op.get(record))
    const why = note === undefined ? this.#mark : `${this.#mark}: ${note}`
    const outcome = await txn.commit({ ...this.#limits(), note: why }).catch((error: unknown) => {
      if (!(error instanceof ClientError) || error.code !== 'LEASE_NOT_FOUND') throw error
      this.#lease?.abandon(LEASE_ENDED)
      throw new Outdated(LEASE_ENDED)
    })
    if (outcome.succeeded) {
      if (moment !== undefined) {
        this.#recordRevision = outcome.revision
        this.#savedAtMs = performance.now()
      }
      return outcome.revision
    }
    if (moment !== undefined && (outcome.results[0]?.revision ?? 0) !== this.#recordRevision)
      throw rival(this.#recordKey)
    return undefined
  }

  #noteLoss({ wanted: { name, loss }, verdict }: Judged): void {
    this.losses.set(name, verdict === 'kept' ? { why: 'changed' } : loss)
  }

  #note(judged: readonly Judged[], lease: string | undefined, revision: number): void {
    for (const { wanted, verdict } of judged) {
      const { name, hasLease } = wanted
      // Cache only keys that the import has written. A concurrent change to those is detected by the next transaction.
      this.#seen.delete(name)
      if (verdict === 'equal') this.equal++
      if (verdict === 'put') {
        this.written++
        this.#see(name, { revision, isOurs: true, lease: hasLease ? lease : undefined, value: undefined })
      }
      if (verdict === 'delete') {
        this.deleted++
        this.#see(name, undefined)
      }
    }
  }

  #see(name: KeyString, here: Here | undefined): void {
    if (this.#seen.size >= SEEN_MAX) this.#seen.clear()
    this.#seen.set(name, here)
  }

  /** Returns the local state of the keys, reading those that are not cached. */
  async #look(wanted: readonly Wanted[]): Promise<ReadonlyMap<KeyString, Here | undefined>> {
    const seen = new Map<KeyString, Here | undefined>()
    const unseen: KeyString[] = []
    for (const { name } of wanted) {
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

  /** Reads one page, starting at the first name. Resolves with the names beyond that page. */
  async #read(
    names: readonly KeyString[],
    limit: number,
    seen: Map<KeyString, Here | undefined>,
  ): Promise<readonly KeyString[]> {
    // Stay within the prefix, because the token may have no permissions beyond it.
    const end = afterPrefix(this.#options.naming.to)
    const range = { from: keyOfString(names[0]!), to: end === undefined ? undefined : keyOfString(end) }
    const page = await this.#client.page({ ...range, limit, ...this.#limits() })
    const found = new Map(page.entries.map((entry) => [keyString(entry.key), entry]))
    const last = page.cursor === undefined ? undefined : keyString(page.entries.at(-1)!.key)
    const near = names.filter((name) => last === undefined || name <= last)
    for (const name of near) {
      const entry = found.get(name)
      seen.set(name, entry && this.#hereOf(entry))
    }
    return names.slice(near.length)
  }

  async #isEmpty(): Promise<boolean> {
    const prefix = keyOfString(this.#options.naming.to)
    for await (const { key } of this.#client.list({ prefix, keysOnly: true, pageSize: 10, ...this.#limits() }))
      if (!keyString(key).startsWith(RECORDS)) return false
    return true
  }

  /** Returns the lease that all leased keys share. It is renewed while the import runs, and expires one TTL later. */
  async #leaseOfKeys(): Promise<string> {
    this.#lease ??= await this.#client.lease({ ttlMs: this.#options.leaseTtlMs!, ...this.#limits() })
    if (this.hasLostKeys) throw new Outdated(LEASE_ENDED)
    return this.#lease.id
  }

  #hereOf({ revision, note = '', lease, value }: Entry): Here {
    const isOurs = note === this.#mark || note.startsWith(`${this.#mark}: `)
    return { revision, isOurs, lease, value }
  }

  #limits(): { readonly timeoutMs: number; readonly signal: AbortSignal } {
    return { timeoutMs: this.#options.timeoutMs, signal: this.#signal }
  }
}

const LEASE_ENDED = 'the lease of the copied keys has ended'
/** Stands in for the shared lease before it is granted. It matches no key. */
const NOT_YET = ''
