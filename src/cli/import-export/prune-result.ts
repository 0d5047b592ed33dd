// What `import --prune` has done, or would do in a dry run, and how it is shown.
import { keyToBytes, type KeyString } from '../../lib/bytes.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { displayBytes, keyJson } from '../shared/output.ts'
import type { ImportSideEffects } from './import-writer.ts'
import { undoCommand } from '../shared/suggested-command.ts'

const KEPT_BECAUSE = {
  lease: 'it has a lease or a TTL',
  changed: 'another client wrote it during the import',
} as const

export class PruneResult {
  readonly written = new Map<KeyString, ImportSideEffects>()
  readonly deleted: KeyString[] = []
  readonly kept = new Map<KeyString, keyof typeof KEPT_BECAUSE>()
  /** The keys of the file that another client has changed or deleted. */
  readonly differing: KeyString[] = []
  equal = 0
  isAtomic = true
  /** The store's revision before the first write. */
  revision = 0
  readonly #prefix: KeyString

  constructor(prefix: KeyString) {
    this.#prefix = prefix
  }

  get equalsFile(): boolean {
    return this.differing.length === 0 && ![...this.kept.values()].includes('changed')
  }

  /** The command that undoes this run. Undefined if nothing is known to have changed. */
  revertCommand(options: CommonOptions & { readonly dryRun?: true }): string | undefined {
    if (options.dryRun === true || this.written.size + this.deleted.length === 0) return undefined
    return undoCommand(options, keyToBytes(this.#prefix), this.revision)
  }

  /** One line for each key that was written, deleted or kept. */
  lines(): string[] {
    return [
      ...this.#sortedWrites().map(([name, effects]) => `write: ${shown(name)}${effectsText(effects)}`),
      ...this.deleted.map((name) => `delete: ${shown(name)}`),
      ...Array.from(this.kept, ([name, why]) => `keep: ${shown(name)} (${KEPT_BECAUSE[why]})`),
      ...this.differing.map((name) => `differs: ${shown(name)} (${KEPT_BECAUSE.changed})`),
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
      differingKeys: this.differing.map(named),
      atomic: this.isAtomic,
    }
  }
}

const shown = (name: KeyString): string => displayBytes(keyToBytes(name))
const named = (name: KeyString): object => keyJson(keyToBytes(name))

const effectsText = ({ removesLease, changesContentType }: ImportSideEffects): string =>
  (removesLease ? ' (removes its lease or TTL)' : '') + (changesContentType ? ' (changes its content type)' : '')
