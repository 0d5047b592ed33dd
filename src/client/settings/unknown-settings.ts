// Detects keys under a settings prefix that match no setting, which are usually typos.
import { editDistance } from '../../lib/edit-distance.ts'
import type { Entry } from '../entries/entry.ts'
import { isGroup, unknownFields, type SettingGroup } from './setting-values.ts'

/** Maximum number of names in one report. */
const NAMES_MAX = 5

/** Maximum edit distance between an unknown name and the setting suggested for it. */
const DISTANCE_MAX = 2

export class UnknownSettings {
  /** Contains the key of every setting and group. The value is the group, or undefined for a setting. */
  readonly #known = new Map<string, SettingGroup | undefined>()
  /** Maps each key to the unknown names that it contains. A name is reported only once for as long as it exists. */
  #seen = new Map<string, readonly string[]>()
  /** The value of `#seen` before the current listing. */
  #seenEarlier = new Map<string, readonly string[]>()
  #unreported: string[] = []
  readonly #prefix: string

  constructor(group: SettingGroup, prefix: string) {
    this.#prefix = prefix
    this.#index(group, prefix)
  }

  #index(group: SettingGroup, prefix: string): void {
    for (const [name, member] of group) {
      this.#known.set(prefix + name, isGroup(member) ? member : undefined)
      if (isGroup(member)) this.#index(member, `${prefix}${name}/`)
    }
  }

  /** Starts a full listing. Keys that are missing from the listing are forgotten at the next report. */
  startListing(): void {
    this.#seenEarlier = new Map([...this.#seenEarlier, ...this.#seen])
    this.#seen = new Map()
  }

  put(entry: Entry): void {
    const key = entry.keyText
    const group = this.#known.get(key)
    const names = this.#known.has(key) ? (group === undefined ? [] : unknownFields(group, entry)) : [key]
    const before = new Set(this.#seen.get(key) ?? this.#seenEarlier.get(key))
    for (const name of names) if (!before.has(name)) this.#unreported.push(name)
    this.#seen.set(key, names)
  }

  delete(key: string): void {
    this.#seen.delete(key)
  }

  /** Describes the unknown names found since the last report. Returns undefined if there are none. */
  takeReport(): string | undefined {
    const names = this.#unreported
    this.#unreported = []
    this.#seenEarlier.clear()
    if (names.length === 0) return undefined
    const listed = names.slice(0, NAMES_MAX).map((name) => name + this.#suggestion(name))
    const rest = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : ''
    const subject = names.length === 1 ? 'an unknown setting' : 'unknown settings'
    return `ignoring ${subject}: ${listed.join(', ')}${rest}${this.#advice(names)}`
  }

  /** Keys below a setting usually come from an import that has split its object. */
  #advice(names: readonly string[]): string {
    const flags = [...this.#known]
      .filter(([key, group]) => group === undefined && names.some((name) => name.startsWith(`${key}/`)))
      .map(([key]) => `--keep-object ${key.slice(this.#prefix.length)}`)
    if (flags.length === 0) return '; set ignoreUnknownKeys if this is intended'
    return `. A setting does not read the keys below it; if import --nested wrote them, add ${flags.join(' ')}. Otherwise set ignoreUnknownKeys if this is intended`
  }

  #suggestion(name: string): string {
    let best = { key: '', distance: DISTANCE_MAX + 1 }
    for (const key of this.#known.keys()) {
      if (Math.abs(key.length - name.length) >= best.distance) continue
      const distance = editDistance(name.toLowerCase(), key.toLowerCase())
      if (distance < best.distance) best = { key, distance }
    }
    return best.key === '' ? '' : ` (did you mean ${best.key}?)`
  }
}
