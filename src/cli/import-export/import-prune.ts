// `quorate import --prune`: makes a prefix equal to a file.
//
// 1. Check the whole file, and compare it with the prefix at one revision. This plan can shrink later, but never grows.
// 2. Commit the changes in one transaction. If they do not fit, write in batches, and delete only afterwards.
// 3. Compare again. Of two overlapping runs, the one that writes last sees the final state, so it notices a mixture.
import { createHash } from 'node:crypto'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { COMMAND_BYTES_MAX } from '../../client/calls/batch-request.ts'
import { op, when, type Client, type Entry } from '../../client/index.ts'
import { OCTET_STREAM } from '../../client/entries/entry.ts'
import { keyOfString, keyString } from '../../client/entries/keys.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { DataIo } from '../shared/data-io.ts'
import { CommandFailure, EXIT } from '../shared/output.ts'
import { currentRevision } from '../shared/current-revision.ts'
import { ProgressLine } from '../shared/progress.ts'
import type { ImportDiff } from './import-diff.ts'
import { InputError, type ImportedEntry } from './import-entry.ts'
import type { ImportSource } from './import-source.ts'
import { effectsOf, importItemOf, putStep, shownKey, type ImportItem, type WriteRules } from './import-writer.ts'
import { PruneResult } from './prune-result.ts'

/** The last entry that the file has for a key. Values are not held, because the file may be larger than the memory. */
interface WantedKey {
  readonly position: number
  readonly digest: string
  readonly hasTtl: boolean
  readonly bytes: number
}

/** A write, or a deletion if the file lacks the key. */
interface PlannedChange {
  readonly name: KeyString
  /** Undefined if the key is absent. */
  readonly stored?: Pick<Entry, 'revision' | 'lease' | 'contentType'>
  /** The stored entry, with --diff only. */
  readonly before?: Entry | undefined
  /** Set in the second reading of the file, if the change is atomic. */
  item?: ImportItem
}

/** The size of a change in a transaction apart from its key and its put, and room for the note. */
const OVERHEAD_BYTES = { change: 32, transaction: 4_096 } as const

type PrunePhase = 'planning' | 'writing' | 'committing' | 'verifying'

export class ImportPruner {
  readonly result: PruneResult
  readonly #io: DataIo
  readonly #client: Client
  readonly #rules: WriteRules
  readonly #prefix: KeyString
  readonly #diff: ImportDiff | undefined
  readonly #wanted = new Map<KeyString, WantedKey>()
  readonly #plan = new Map<KeyString, PlannedChange>()
  #phase: PrunePhase = 'planning'

  constructor(io: DataIo, client: Client, rules: WriteRules, prefix: KeyString, diff: ImportDiff | undefined) {
    this.result = new PruneResult(prefix)
    this.#io = io
    this.#client = client
    this.#rules = rules
    this.#prefix = prefix
    this.#diff = diff
  }

  /** Where a failed run has stopped. */
  get phase(): PrunePhase {
    return this.#phase
  }

  /** `write` reads the file again, and resolves when the entries that `selects` accepts have been written. */
  async run(
    source: ImportSource,
    write: (total: number, selects: (entry: ImportedEntry) => boolean) => Promise<void>,
  ): Promise<void> {
    const total = await this.#makePlan(source)
    this.#phase = 'writing'
    let position = 0
    await write(total, (entry) => this.#selects(entry, position++))
    if (position !== total) throw changedFile()
    this.#phase = 'committing'
    await this.#commitRest()
    this.#phase = 'verifying'
    if (!this.#rules.isDryRun) await this.#verify()
  }

  /** Plans the changes, and resolves with the file's number of entries. Throws unless it can replace the prefix. */
  async #makePlan(source: ImportSource): Promise<number> {
    let total = 0
    await source.checkComplete((entry) => {
      const item = this.#itemOf(entry)
      const hasTtl = item.ttlMs !== undefined
      this.#wanted.set(item.name, { position: total++, digest: digestOf(entry), hasTtl, bytes: item.bytes })
    })
    const { result } = this
    const { timeoutMs, signal } = this.#rules
    result.equal = this.#wanted.size
    let bytes = OVERHEAD_BYTES.transaction
    await this.#compare((name, entry) => {
      const wanted = this.#wanted.get(name)
      if (wanted === undefined && entry?.lease !== undefined) return this.#keep(name, entry)
      if (wanted !== undefined) result.equal--
      bytes += (wanted?.bytes ?? name.length) + 2 * name.length + OVERHEAD_BYTES.change
      if (entry === undefined) return void this.#plan.set(name, { name })
      const { revision, lease, contentType } = entry
      this.#plan.set(name, { name, stored: { revision, lease, contentType }, before: this.#diff && entry })
    })
    // An undo to an earlier revision than that of the comparison could lack a value that the prune replaces.
    result.revision = await currentRevision(this.#client, keyOfString(this.#prefix), { timeoutMs, signal })
    result.isAtomic = this.#plan.size <= WIRE_LIMITS.txnOperationsMax && bytes <= COMMAND_BYTES_MAX
    return total
  }

  /** Takes an entry of the second reading. Returns whether to write it now, which an atomic change never does. */
  #selects(entry: ImportedEntry, position: number): boolean {
    const item = this.#itemOf(entry)
    const [wanted, change] = [this.#wanted.get(item.name), this.#plan.get(item.name)]
    if (wanted === undefined || wanted.position < position) throw changedFile()
    if (wanted.position > position || change === undefined) return false
    if (wanted.digest !== digestOf(entry)) throw changedFile()
    if (this.result.isAtomic) change.item = item
    else this.#plan.delete(item.name)
    return !this.result.isAtomic
  }

  async #commitRest(): Promise<void> {
    const changes = [...this.#plan.values()]
    if (changes.some(({ name, item }) => item === undefined && this.#wanted.has(name))) throw changedFile()
    const progress = new ProgressLine(this.#io.stderr, { verb: 'deleted', unit: 'keys', total: changes.length })
    try {
      for (let at = 0; at < changes.length; at += WIRE_LIMITS.txnOperationsMax) {
        await this.#commit(changes.slice(at, at + WIRE_LIMITS.txnOperationsMax))
        if (!this.result.isAtomic) progress.update(this.result.deleted.length)
      }
    } finally {
      await progress.end()
    }
  }

  /** Records what other clients have changed meanwhile. A key of the file may have expired. */
  async #verify(): Promise<void> {
    await this.#compare((name, entry) => {
      const wanted = this.#wanted.get(name)
      if (wanted === undefined) this.#keep(name, entry)
      else if (entry !== undefined || !wanted.hasTtl) this.result.differing.push(name)
    })
  }

  /** Lists the prefix, and reports each key that differs from the file. A named revision would include expired keys. */
  async #compare(differs: (name: KeyString, entry?: Entry) => void): Promise<void> {
    const { timeoutMs, signal } = this.#rules
    const missing = new Set(this.#wanted.keys())
    const progress = new ProgressLine(this.#io.stderr, { verb: 'compared', unit: 'keys', total: missing.size })
    try {
      for await (const entry of this.#client.list({ prefix: keyOfString(this.#prefix), timeoutMs, signal })) {
        const name = keyString(entry.key)
        if (missing.delete(name)) progress.update(this.#wanted.size - missing.size)
        if (!this.#isWanted(name, entry)) differs(name, entry)
      }
    } finally {
      await progress.end()
    }
    for (const name of missing) differs(name)
  }

  #isWanted(name: KeyString, entry: Entry): boolean {
    const wanted = this.#wanted.get(name)
    return wanted?.hasTtl === (entry.lease !== undefined) && wanted.digest === digestOf(entry)
  }

  async #commit(changes: readonly PlannedChange[]): Promise<void> {
    const { isDryRun, note, timeoutMs, signal } = this.#rules
    const isUnchanged = ({ name, stored }: PlannedChange) =>
      when(keyOfString(name)).revision('=', stored?.revision ?? 0)
    const txn = this.#client
      .txn()
      .if(...changes.filter(isConditional).map(isUnchanged))
      .then(...changes.map(({ name, item }) => (item === undefined ? op.delete(keyOfString(name)) : putStep(item))))
    if (!isDryRun && !(await txn.commit({ note, timeoutMs, signal })).succeeded) {
      const remain = await Promise.all(changes.map((change) => this.#remains(change)))
      return remain.includes(true) ? this.#commit(changes.filter((_, at) => remain[at])) : undefined
    }
    for (const { name, stored, before, item } of changes) {
      if (item === undefined) this.result.deleted.push(name)
      else this.result.written.set(name, effectsOf(item, stored))
      this.#diff?.add(name, before, item?.entry)
    }
  }

  /** Whether a change is still to be made after a conflict. Throws if it would overwrite another client's write. */
  async #remains(change: PlannedChange): Promise<boolean> {
    const { name, stored, item } = change
    const { timeoutMs, signal } = this.#rules
    const entry = await this.#client.get(keyOfString(name), { timeoutMs, signal })
    if (!isConditional(change) || entry?.revision === stored?.revision) return true
    if (item === undefined) this.#keep(name, entry)
    else if (entry !== undefined && this.#isWanted(name, entry)) this.result.equal++
    else throw conflict(name)
    return false
  }

  #keep(name: KeyString, entry: Entry | undefined): void {
    if (entry !== undefined) this.result.kept.set(name, entry.lease === undefined ? 'changed' : 'lease')
  }

  #itemOf(entry: ImportedEntry): ImportItem {
    const item = importItemOf(entry, this.#rules)
    if ('reason' in item)
      throw new InputError(`${shownKey(item.name)} would be skipped, which --prune does not allow: ${item.detail}`)
    if (item.name.startsWith(this.#prefix)) return item
    const advice = this.#rules.prefix === undefined ? " (to add the prefix, use --from-prefix '' with --to-prefix)" : ''
    throw new InputError(`${shownKey(item.name)} is outside --prune ${shownKey(this.#prefix)}${advice}`)
  }
}

/** A key with a lease is replaced even if it has expired or been renewed meanwhile. */
const isConditional = ({ stored }: PlannedChange): boolean => stored?.lease === undefined

const digestOf = ({ value, contentType = OCTET_STREAM }: ImportedEntry | Entry): string =>
  createHash('sha256').update(`${contentType}\n`).update(value).digest('binary')

const conflict = (name: KeyString): CommandFailure =>
  new CommandFailure(
    'PRECONDITION_FAILED',
    EXIT.notApplied,
    `another client changed ${shownKey(name)} during the import, so nothing was written; check that change, and run the command again`,
  )

const changedFile = (): InputError => new InputError('the file changed during the import, so no key was deleted')
