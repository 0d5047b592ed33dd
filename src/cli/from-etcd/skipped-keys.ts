// Tracks and reports the etcd keys that the import has skipped.
import { shownKey } from '../import-export/import-writer.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { SkipReason, DesiredKey } from './desired-key.ts'

const TEXTS: Readonly<Record<SkipReason, string>> = {
  lease: 'with a lease; their owners recreate them after the cutover (use --lease-ttl to copy them)',
  refused: 'rejected by this store',
  changed: 'changed or deleted in this store by another client (use --replace to overwrite them)',
}
const NAMES_SHOWN = 10

const isExpected = (skip: DesiredKey['skip']): boolean => skip === undefined || skip.why === 'lease'

export class SkippedKeys {
  readonly #all = new Map<KeyString, NonNullable<DesiredKey['skip']>>()
  #unexpected = 0

  set(name: KeyString, skip: DesiredKey['skip']): void {
    if (!isExpected(this.#all.get(name))) this.#unexpected--
    if (!isExpected(skip)) this.#unexpected++
    if (skip === undefined) this.#all.delete(name)
    else this.#all.set(name, skip)
  }

  clear(): void {
    this.#all.clear()
    this.#unexpected = 0
  }

  /** True if only leased keys were skipped. That is expected, because their owners recreate them. */
  get areAllExpected(): boolean {
    return this.#unexpected === 0
  }

  /** The number of skipped keys for each reason that occurred. */
  counts(): Readonly<Partial<Record<SkipReason, number>>> {
    const counts: Partial<Record<SkipReason, number>> = {}
    for (const { why } of this.#all.values()) counts[why] = (counts[why] ?? 0) + 1
    return counts
  }

  lines(): string[] {
    return Object.entries(this.counts()).map(([why, count]) => `skipped: ${count} ${TEXTS[why as SkipReason]}`)
  }

  /** Describes the first few skipped keys, excluding leased keys. */
  names(): string[] {
    const lines: string[] = []
    for (const [name, { why, detail }] of this.#all) {
      if (why === 'lease') continue
      lines.push(`skipped: ${shownKey(name)}: ${detail ?? 'changed or deleted by another client'}`)
      if (lines.length === NAMES_SHOWN) break
    }
    return lines
  }
}
