// The keys and ranges that some commands access. A later command that overlaps them must not overtake those commands.
import type { KeyString } from '../../lib/bytes.ts'
import type { Command, KeyRange } from '../commands.ts'
import { isInRange, rangesOverlap, singleKeyOf } from '../ranges.ts'
import { visitKeys } from './table.ts'

export class AccessedKeys {
  readonly #keys = new Set<KeyString>()
  readonly #ranges: KeyRange[] = []

  addKey(key: KeyString): void {
    this.#keys.add(key)
  }

  addRange(range: KeyRange): void {
    this.#ranges.push(range)
  }

  add(command: Command): void {
    if ('key' in command) return void this.#keys.add(command.key)
    visit(
      command,
      (key) => this.#keys.add(key),
      (range) => this.#ranges.push(range),
    )
  }

  overlaps(command: Command): boolean {
    if ('key' in command) return this.hasKey(command.key)
    let isFound = false
    visit(
      command,
      (key) => (isFound ||= this.hasKey(key)),
      (range) => (isFound ||= this.#hasKeyIn(range)),
    )
    return isFound
  }

  hasKey(key: KeyString): boolean {
    return this.#keys.has(key) || (this.#ranges.length > 0 && this.#ranges.some((range) => isInRange(range, key)))
  }

  #hasKeyIn(range: KeyRange): boolean {
    for (const key of this.#keys) if (isInRange(range, key)) return true
    return this.#ranges.some((other) => rangesOverlap(range, other))
  }
}

/** Reports a range of one key as that key. */
function visit(command: Command, onKey: (key: KeyString) => unknown, onRange: (range: KeyRange) => unknown): void {
  visitKeys(command, {
    key: onKey,
    range: (range) => {
      const key = singleKeyOf(range)
      if (key === undefined) onRange(range)
      else onKey(key)
    },
  })
}
