// `quorate import --prune`: makes a prefix equal to a file. The whole file is checked first, then its entries are
// written, and only then are the keys that it lacks deleted.
import { ClientError, op, when, type Client } from '../../client/index.ts'
import { keyOfString, keyString } from '../../client/entries/keys.ts'
import { keyToBytes, type KeyString } from '../../lib/bytes.ts'
import { shellQuote } from '../../platform/shell.ts'
import type { DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { displayBytes, keyJson } from '../shared/output.ts'
import { ProgressLine } from '../shared/progress.ts'
import { isMain } from '../shared/run-command.ts'
import { InputError, type ImportedEntry } from './import-entry.ts'
import type { ImportSource } from './import-source.ts'
import { importItemOf, shownKey, type ImportSideEffects, type WriteRules } from './import-writer.ts'

/** Deletions per transaction. Each has one comparison, and even the longest names fit. */
const BATCH_KEYS = 125

const KEPT_BECAUSE = {
  lease: 'it has a lease or a TTL',
  changed: 'another client wrote it during the import',
} as const

interface SurplusKey {
  readonly name: KeyString
  readonly revision: number
}

export class ImportPruner {
  /** These lists hold what was done, or what would be done in a dry run. */
  readonly written = new Map<KeyString, ImportSideEffects>()
  readonly deleted: KeyString[] = []
  readonly kept = new Map<KeyString, keyof typeof KEPT_BECAUSE>()
  readonly #client: Client
  readonly #rules: WriteRules
  readonly #prefix: KeyString
  /** The keys of the file, each with the position of its last entry. */
  readonly #positions = new Map<KeyString, number>()
  #checkedCount = 0
  #selectedCount = 0
  /** The store's revision before the first write. */
  revision = 0

  constructor(client: Client, rules: WriteRules, prefix: KeyString) {
    this.#client = client
    this.#rules = rules
    this.#prefix = prefix
  }

  /** Reads the file once, and resolves with its number of keys. Throws unless it can replace the prefix exactly. */
  async prepare(source: ImportSource): Promise<number> {
    await source.checkComplete((entry) => this.#positions.set(this.#nameOf(entry), this.#checkedCount++))
    const { timeoutMs, signal } = this.#rules
    const prefix = keyOfString(this.#prefix)
    this.revision = (await this.#client.page({ prefix, limit: 1, keysOnly: true, timeoutMs, signal })).revision
    return this.#positions.size
  }

  /**
   * Filters the second reading of the file. Only the last entry of each key is written, so that a second run writes
   * nothing and a dry run predicts the real one.
   */
  select(entries: readonly ImportedEntry[]): readonly ImportedEntry[] {
    return entries.filter((entry) => {
      const position = this.#selectedCount++
      const last = this.#positions.get(this.#nameOf(entry)) ?? -1
      if (last < position) throw changedFile()
      return last === position
    })
  }

  /** Deletes the keys that the file lacks. Call it only after every write has succeeded. */
  async prune(io: DataIo): Promise<void> {
    if (this.#selectedCount !== this.#checkedCount) throw changedFile()
    const surplus = await this.#findSurplus()
    const progress = new ProgressLine(io.stderr, { verb: 'deleted', unit: 'keys', total: surplus.length })
    try {
      for (let at = 0; at < surplus.length; at += BATCH_KEYS) {
        await this.#delete(surplus.slice(at, at + BATCH_KEYS))
        progress.update(this.deleted.length)
      }
    } finally {
      await progress.end()
    }
  }

  #nameOf(entry: ImportedEntry): KeyString {
    const item = importItemOf(entry, this.#rules)
    if ('reason' in item)
      throw new InputError(`${shownKey(item.name)} would be skipped, which --prune does not allow: ${item.detail}`)
    if (item.name.startsWith(this.#prefix)) return item.name
    throw new InputError(`${shownKey(item.name)} is outside --prune ${shownKey(this.#prefix)}`)
  }

  /** A key whose revision is at most `this.revision` still has the revision that it had before the import. */
  async #findSurplus(): Promise<readonly SurplusKey[]> {
    const { timeoutMs, signal } = this.#rules
    const surplus: SurplusKey[] = []
    const range = { prefix: keyOfString(this.#prefix), keysOnly: true, timeoutMs, signal }
    for await (const { key, revision, lease } of this.#client.list(range)) {
      const name = keyString(key)
      if (this.#positions.has(name)) continue
      if (lease !== undefined) this.kept.set(name, 'lease')
      else if (revision > this.revision) this.kept.set(name, 'changed')
      else surplus.push({ name, revision })
    }
    return surplus
  }

  /** Deletes the keys in one revision. If one of them has changed, the others are deleted individually. */
  async #delete(keys: readonly SurplusKey[]): Promise<void> {
    const { isDryRun, note, timeoutMs, signal } = this.#rules
    const commit = () =>
      this.#client
        .txn()
        .if(...keys.map(({ name, revision }) => when(keyOfString(name)).revision('=', revision)))
        .then(...keys.map(({ name }) => op.delete(keyOfString(name))))
        .commit({ note, timeoutMs, signal })
    if (isDryRun || (await commit()).succeeded) return void this.deleted.push(...keys.map(({ name }) => name))
    for (const { name, revision } of keys) {
      try {
        await this.#client.delete(keyOfString(name), { ifRevision: revision, note, timeoutMs, signal })
        this.deleted.push(name)
      } catch (error) {
        if (!(error instanceof ClientError) || error.code !== 'PRECONDITION_FAILED') throw error
        // Revision 0 means that another client has deleted the key.
        if (error.details['currentRevision'] !== 0) this.kept.set(name, 'changed')
      }
    }
  }

  /** The command that undoes this run. Undefined if nothing is known to have changed. */
  revertCommand(options: CommonOptions): string | undefined {
    if (this.#rules.isDryRun || this.written.size + this.deleted.length === 0) return undefined
    const bytes = keyToBytes(this.#prefix)
    const isText = displayBytes(bytes) === bytes.toString()
    const prefix = isText ? [bytes.toString()] : [bytes.toString('base64url'), '--key64']
    const store = isMain(options) ? [] : ['--store', options.store!]
    const flags = ['--to', `r${this.revision}`, ...store, '--endpoints', options.endpoints.join(',')]
    return ['quorate', 'revert', '--prefix', ...prefix, ...flags].map(shellQuote).join(' ')
  }

  /** One line for each key that was written, deleted or kept. */
  lines(): string[] {
    return [
      ...this.#sortedWrites().map(([name, effects]) => `write: ${shown(name)}${effectsText(effects)}`),
      ...this.deleted.map((name) => `delete: ${shown(name)}`),
      ...Array.from(this.kept, ([name, why]) => `keep: ${shown(name)} (${KEPT_BECAUSE[why]})`),
    ]
  }

  #sortedWrites(): [KeyString, ImportSideEffects][] {
    return [...this.written].sort(([a], [b]) => (a < b ? -1 : 1))
  }

  json(): object {
    return {
      deleted: this.deleted.length,
      kept: this.kept.size,
      writtenKeys: this.#sortedWrites().map(([name, effects]) => Object.assign(named(name), effects)),
      deletedKeys: this.deleted.map(named),
      keptKeys: Array.from(this.kept, ([name, reason]) => ({ ...named(name), reason })),
    }
  }
}

const shown = (name: KeyString): string => displayBytes(keyToBytes(name))
const named = (name: KeyString): object => keyJson(keyToBytes(name))

const effectsText = ({ removesLease, changesContentType }: ImportSideEffects): string =>
  (removesLease ? ' (removes its lease or TTL)' : '') + (changesContentType ? ' (changes its content type)' : '')

const changedFile = (): InputError => new InputError('the file changed during the import, so no key was deleted')
