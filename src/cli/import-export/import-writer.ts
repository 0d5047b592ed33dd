// Writes imported entries in batched transactions through the client's session. Entries that are already identical are
// not written.
import type { PutCommand } from '../../api/commands.ts'
import { checkCommand } from '../../client/calls/batch-request.ts'
import { ClientError, type Client, type Entry, type Key, type TxnStep } from '../../client/index.ts'
import { putCommand } from '../../client/options/commands.ts'
import { OCTET_STREAM } from '../../client/entries/entry.ts'
import { keyOfString, keyString } from '../../client/entries/keys.ts'
import { equalBytes, keyFromBytes, keyToBytes, type KeyString } from '../../lib/bytes.ts'
import type { ImportedEntry } from './import-entry.ts'
import { displayBytes } from '../shared/output.ts'

const BATCH = {
  entries: 500,
  /** Entries per transaction, just under the limit. */
  atomic: 125,
  /** Keeps each transaction under the size limit. A single entry may be larger. */
  bytes: 1_048_576,
  /** Concurrent batches, so that parsing, comparing and writing overlap. */
  inflight: 4,
} as const

export interface WriteRules {
  readonly ifAbsent: boolean
  readonly isDryRun: boolean
  /** Entries outside the prefix `from` are skipped. In all other keys, `from` is replaced with `to`. */
  readonly prefix: { readonly from: KeyString; readonly to: KeyString } | undefined
  /** The TTL for leased keys whose TTL is not in the input. */
  readonly leaseTtlMs: number | undefined
  readonly note: string | undefined
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/** Why an entry that differs from the store was not written. */
export type ImportSkipReason = 'outside-prefix' | 'existing' | 'lease-without-time' | 'refused'

/** What a write changes in an existing key, besides its value. */
export interface ImportSideEffects {
  readonly removesLease?: true
  readonly changesContentType?: true
}

type OnKeyWritten = (item: ImportItem) => void

export class ImportWriter {
  /** The number of keys written, or that would be written in a dry run. */
  written = 0
  /**
   * The number of keys that needed no write, because the value, the content type and the presence of a TTL already
   * matched.
   */
  equal = 0
  readonly leftOut = new Map<ImportSkipReason, number>()
  /** The first few rejected keys, with the reasons. */
  readonly rejections: string[] = []
  readonly #client: Client
  readonly #rules: WriteRules
  readonly #onWritten: OnKeyWritten | undefined
  #batch: ImportItem[] = []
  #batchBytes = 0
  readonly #running = new Set<Promise<void>>()
  /** The keys in the current batch and in the batches in flight. */
  readonly #unfinished = new Set<KeyString>()
  /** True as long as no batch has overlapped existing keys. */
  #isFresh = true
  /** A range that is known to contain no keys. If `to` is undefined, it is unbounded. */
  #gap: { readonly after: KeyString; readonly to: KeyString | undefined } | undefined
  #failure: unknown

  constructor(client: Client, rules: WriteRules, onWritten?: OnKeyWritten) {
    this.#client = client
    this.#rules = rules
    this.#onWritten = onWritten
  }

  /** Resolves when the writer can accept more entries. Throws the first write failure. */
  async write(entries: readonly ImportedEntry[]): Promise<void> {
    for (const entry of entries) {
      const item = this.#itemOf(entry)
      if (item === undefined) continue
      // A transaction cannot write a key twice. The entries have the same value, but may differ in their TTL.
      if (this.#unfinished.has(item.name)) await this.finish()
      if (this.#batch.length > 0 && this.#batchBytes + item.bytes > BATCH.bytes) await this.#send()
      this.#unfinished.add(item.name)
      this.#batch.push(item)
      this.#batchBytes += item.bytes
      if (this.#batch.length >= BATCH.entries) await this.#send()
    }
  }

  /** Resolves when all entries are written. Throws the first failure. */
  async finish(): Promise<void> {
    if (this.#batch.length > 0) await this.#send()
    await Promise.all(this.#running)
    this.#checkFailure()
  }

  /** Resolves when no batch is in flight, even after a failure. */
  async settled(): Promise<void> {
    await Promise.all(this.#running)
  }

  async #send(): Promise<void> {
    const batch = this.#batch
    this.#batch = []
    this.#batchBytes = 0
    const run = this.#run(batch).finally(() => this.#running.delete(run))
    this.#running.add(run)
    if (this.#running.size >= BATCH.inflight) await Promise.race(this.#running)
    this.#checkFailure()
  }

  #checkFailure(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  /**
   * Compares and writes one batch, and never rejects. The client combines the reads of one event loop turn into one
   * request, and does the same for the writes.
   */
  async #run(batch: readonly ImportItem[]): Promise<void> {
    let wanted = batch
    // If this check fails, it returns undefined and the comparison is skipped, so that the import does not wait for a
    // second timeout.
    if ((await this.#attempt(() => this.#areNew(batch))) === false) {
      const compared = await Promise.all(batch.map((item) => this.#attempt(() => this.#compare(item))))
      wanted = compared.filter((item) => item !== undefined)
    }
    if (this.#failure === undefined) await Promise.all(this.#writes(wanted).map((step) => this.#attempt(step)))
    for (const { name } of batch) this.#unfinished.delete(name)
  }

  /** On failure, records the first error and resolves with undefined. */
  async #attempt<T>(step: () => Promise<T>): Promise<T | undefined> {
    try {
      return await step()
    } catch (error) {
      this.#failure ??= error
      return undefined
    }
  }

  /**
   * Whether the store has no keys in the range that the batch spans. This takes one read instead of one per key, and
   * for sorted input the same read also covers the following batches.
   */
  async #areNew(batch: readonly ImportItem[]): Promise<boolean> {
    if (!this.#isFresh) return false
    const { timeoutMs, signal } = this.#rules
    let first = batch[0]!
    let last = first
    for (const item of batch) {
      if (item.name < first.name) first = item
      else if (item.name > last.name) last = item
    }
    const isBelow = (to: KeyString | undefined): boolean => to === undefined || last.name < to
    let to = this.#gap?.to
    if (this.#gap === undefined || first.name <= this.#gap.after || !isBelow(to)) {
      try {
        const { entries } = await this.#client.page({ from: first.key, limit: 1, keysOnly: true, timeoutMs, signal })
        to = entries[0] && keyString(entries[0].key)
      } catch (error) {
        // An account that is limited to a prefix may not read this open range, so each key is compared instead.
        if (!(error instanceof ClientError) || error.code !== 'PERMISSION_DENIED') throw error
        this.#isFresh = false
        return false
      }
    }
    this.#isFresh &&= isBelow(to)
    this.#gap = { after: last.name, to }
    return isBelow(to)
  }

  /** Resolves with the item if it needs a write; otherwise counts it as equal or skipped. */
  async #compare(item: ImportItem): Promise<ImportItem | undefined> {
    const { timeoutMs, signal, ifAbsent } = this.#rules
    const { entry, ttlMs } = item
    const current = await this.#client.get(item.key, { timeoutMs, signal })
    if (current === undefined) return item
    const { contentType = OCTET_STREAM } = entry
    const isEqual =
      equalBytes(current.value, entry.value) &&
      current.contentType === contentType &&
      (current.lease !== undefined) === (ttlMs !== undefined)
    if (isEqual) return void this.equal++
    if (ifAbsent) return this.#skip('existing')
    return { ...item, before: current }
  }

  /** With --if-absent, each key needs its own write, because the condition applies per key. */
  #writes(items: readonly ImportItem[]): (() => Promise<void>)[] {
    if (this.#rules.ifAbsent) return items.map((item) => () => this.#putIfAbsent(item))
    const { atomic } = BATCH
    const count = Math.ceil(items.length / atomic)
    return Array.from({ length: count }, (_, nth) => () => this.#putAll(items.slice(nth * atomic, (nth + 1) * atomic)))
  }

  async #putAll(items: readonly ImportItem[]): Promise<void> {
    const { isDryRun, note, timeoutMs, signal } = this.#rules
    const steps = items.map(putStep)
    if (!isDryRun)
      await this.#client
        .txn()
        .then(...steps)
        .commit({ note, timeoutMs, signal })
    this.#count(items)
  }

  async #putIfAbsent(item: ImportItem): Promise<void> {
    const { key, entry, ttlMs } = item
    const { isDryRun, note, timeoutMs, signal } = this.#rules
    const { value, contentType } = entry
    try {
      if (!isDryRun) await this.#client.put(key, value, { contentType, ttlMs, ifAbsent: true, note, timeoutMs, signal })
      this.#count([item])
    } catch (error) {
      // Another client has created the key in the meantime.
      if (!(error instanceof ClientError) || error.code !== 'PRECONDITION_FAILED') throw error
      this.#skip('existing')
    }
  }

  #count(items: readonly ImportItem[]): void {
    this.written += items.length
    for (const item of items) this.#onWritten?.(item)
  }

  /** Returns undefined if the entry is skipped. */
  #itemOf(entry: ImportedEntry): ImportItem | undefined {
    const item = importItemOf(entry, this.#rules)
    if (!('reason' in item)) return item
    if (item.reason === 'refused' && this.rejections.length < REJECTIONS_SHOWN)
      this.rejections.push(`${shownKey(item.name)}: ${item.detail}`)
    return this.#skip(item.reason)
  }

  #skip(why: ImportSkipReason): undefined {
    this.leftOut.set(why, (this.leftOut.get(why) ?? 0) + 1)
  }
}

export const putStep = ({ command }: ImportItem): TxnStep<void> => ({ operation: command, read: () => {} })

export const effectsOf = (
  { entry, ttlMs }: ImportItem,
  before: Pick<Entry, 'lease' | 'contentType'> | undefined,
): ImportSideEffects => ({
  ...(before?.lease !== undefined && ttlMs === undefined && { removesLease: true }),
  ...(before && before.contentType !== (entry.contentType ?? OCTET_STREAM) && { changesContentType: true }),
})

export const inputName = ({ key }: ImportedEntry): KeyString =>
  keyFromBytes(typeof key === 'string' ? Buffer.from(key) : key)

/** Returns the key in the store for a key of the input, or undefined if it is outside the prefix. */
export function storedName(name: KeyString, prefix: WriteRules['prefix']): KeyString | undefined {
  if (prefix === undefined) return name
  return name.startsWith(prefix.from) ? prefix.to + name.slice(prefix.from.length) : undefined
}

interface SkippedEntry {
  readonly name: KeyString
  readonly reason: ImportSkipReason
  readonly detail: string
}

/** Returns the write for an entry, or the reason why it is skipped whatever the store contains. */
export function importItemOf(entry: ImportedEntry, { prefix, leaseTtlMs }: WriteRules): ImportItem | SkippedEntry {
  const name = storedName(inputName(entry), prefix)
  if (name === undefined)
    return { name: inputName(entry), reason: 'outside-prefix', detail: 'it is outside --prefix or --from-prefix' }
  if (entry.damage !== undefined) return { name, reason: 'refused', detail: entry.damage }
  const ttlMs = entry.ttlMs ?? (entry.hasLease ? leaseTtlMs : undefined)
  if (entry.hasLease && ttlMs === undefined)
    return { name, reason: 'lease-without-time', detail: 'its TTL is not in the file (use --lease-ttl)' }
  const key = keyOfString(name)
  try {
    const { value, contentType } = entry
    // A lease that was about to expire is exported with a TTL of 0.
    const lifetime = ttlMs === undefined ? undefined : Math.max(1, ttlMs)
    const command = putCommand(key, value, { contentType, ttlMs: lifetime })
    return { name, key, entry, ttlMs: lifetime, command, bytes: checkCommand(command) }
  } catch (error) {
    if (error instanceof ClientError) return { name, reason: 'refused', detail: error.message }
    throw error
  }
}

const REJECTIONS_SHOWN = 10
/** Keys in messages are truncated to this many characters. */
const SHOWN_MAX = 100

export function shownKey(name: KeyString): string {
  const shown = displayBytes(keyToBytes(name))
  return shown.length > SHOWN_MAX ? `${shown.slice(0, SHOWN_MAX)}…` : shown
}

export interface ImportItem {
  /** The key in a form that sorts in the store's order. */
  readonly name: KeyString
  readonly key: Key
  readonly entry: ImportedEntry
  readonly ttlMs: number | undefined
  readonly command: PutCommand
  readonly bytes: number
  /** The entry that the write replaces. */
  readonly before?: Entry
}
