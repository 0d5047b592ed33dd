// Tracks and reports the etcd keys that the import has skipped.
import type { KeyString } from '../../lib/bytes.ts'
import { keyToBytes } from '../../lib/bytes.ts'
import { shownBytes } from '../shared/output.ts'
import type { Loss, Wanted } from './wanted.ts'

const TEXTS: Readonly<Record<Loss, string>> = {
  lease: 'with a lease: their programs write them again when they start with this store (--lease-ttl copies them)',
  refused: 'that this store does not take',
  changed: 'that somebody else has changed or deleted here (--replace takes them from etcd)',
}
const NAMES_SHOWN = 10
/** Keys in messages are truncated to this many characters. */
const SHOWN_MAX = 100

const isUsual = (loss: Wanted['loss']): boolean => loss === undefined || loss.why === 'lease'

export class Losses {
  readonly #all = new Map<KeyString, NonNullable<Wanted['loss']>>()
  #unusual = 0

  set(name: KeyString, loss: Wanted['loss']): void {
    if (!isUsual(this.#all.get(name))) this.#unusual--
    if (!isUsual(loss)) this.#unusual++
    if (loss === undefined) this.#all.delete(name)
    else this.#all.set(name, loss)
  }

  clear(): void {
    this.#all.clear()
    this.#unusual = 0
  }

  /** True if only leased keys were skipped. That is expected, because their owners recreate them. */
  get areUsual(): boolean {
    return this.#unusual === 0
  }

  /** The number of skipped keys for each reason that occurred. */
  counts(): Readonly<Partial<Record<Loss, number>>> {
    const counts: Partial<Record<Loss, number>> = {}
    for (const { why } of this.#all.values()) counts[why] = (counts[why] ?? 0) + 1
    return counts
  }

  lines(): string[] {
    return Object.entries(this.counts()).map(([why, count]) => `left out: ${count} ${TEXTS[why as Loss]}`)
  }

  /** Describes the first few skipped keys, excluding leased keys. */
  names(): string[] {
    const lines: string[] = []
    for (const [name, { why, detail }] of this.#all) {
      if (why === 'lease') continue
      lines.push(`left out: ${shownKey(name)}: ${detail ?? 'it was changed or deleted here'}`)
      if (lines.length === NAMES_SHOWN) break
    }
    return lines
  }
}

function shownKey(name: KeyString): string {
  const shown = shownBytes(keyToBytes(name))
  return shown.length > SHOWN_MAX ? `${shown.slice(0, SHOWN_MAX)}…` : shown
}
