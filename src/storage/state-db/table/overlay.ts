// An immutable, sorted layer of the write-behind table, for range scans. Each new version is built by merging recent
// changes into the previous one, so existing readers are not affected.
import type { KeyString } from '../../../lib/bytes.ts'
import type { KnownKey } from '../format/known-key.ts'

export interface Overlay {
  /** The keys in ascending order. */
  readonly keys: readonly KeyString[]
  /** The state of each key. Every key has a pointer, and a tombstone hides the key in older layers. */
  readonly known: readonly KnownKey[]
  /** Finds the tombstone of a key that only the disk lists (flushed-entry.ts). */
  readonly findUnnamed?: ((key: KeyString) => KnownKey | undefined) | undefined
}

export const EMPTY_OVERLAY: Overlay = { keys: [], known: [] }

/** Merges `changed` into `base`. */
export function overlayWith(base: Overlay, changed: ReadonlyMap<KeyString, KnownKey>): Overlay {
  if (changed.size === 0) return base
  const added = [...changed.keys()].sort(byBytes)
  const keys: KeyString[] = []
  const known: KnownKey[] = []
  let at = 0
  for (const key of added) {
    for (; at < base.keys.length && base.keys[at]! < key; at++) {
      keys.push(base.keys[at]!)
      known.push(base.known[at]!)
    }
    if (base.keys[at] === key) at++
    keys.push(key)
    known.push(changed.get(key)!)
  }
  for (; at < base.keys.length; at++) {
    keys.push(base.keys[at]!)
    known.push(base.known[at]!)
  }
  return { keys, known, findUnnamed: base.findUnnamed }
}

const byBytes = (a: KeyString, b: KeyString): number => (a < b ? -1 : a > b ? 1 : 0)

/** Position of the first key at or above `key`. */
export function lowerBound(keys: readonly KeyString[], key: KeyString): number {
  let low = 0
  let high = keys.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (keys[middle]! < key) low = middle + 1
    else high = middle
  }
  return low
}

export function findKnownKey(overlay: Overlay, key: KeyString): KnownKey | undefined {
  const at = lowerBound(overlay.keys, key)
  return overlay.keys[at] === key ? overlay.known[at] : overlay.findUnnamed?.(key)
}
