// Collects the output of a map task. Pairs are grouped by key in memory, and spilled to disk as sorted runs when they
// exceed the memory limit.
import { scramble } from '../lib/hash.ts'
import { JobError, thrownBy } from './job-error.ts'
import type { JobModule, JobValue } from './job-module.ts'
import { jsonOf } from './json.ts'
import { LIMITS } from './limits.ts'
import { lineOf, type RunFileWriter } from './run-file.ts'

/** `combine` is called when a key has accumulated this many values. */
const COMBINED_AT = 64
/** Limits the line length, so that a reducer can stream a key with any number of values. */
const VALUES_PER_LINE = 1_024
/** Estimated memory overhead of a key and of a value, in bytes. */
const OVERHEAD = { key: 120, value: 16 }

/** The values of one key. They are held unserialized if the job has `combine`, and as JSON text otherwise. */
interface KeyValues {
  first: JobValue
  more: JobValue[] | undefined
}

const valuesOf = ({ first, more }: KeyValues): readonly JobValue[] => (more === undefined ? [first] : [first, ...more])

export interface CollectorOptions {
  readonly module: Pick<JobModule, 'combine' | 'partition'>
  readonly reducers: number
  /** Opens the output file. It is called just before the first run is written. */
  readonly open: () => RunFileWriter
  readonly collectedMax?: number
}

export class Collector {
  readonly #module: CollectorOptions['module']
  readonly #reducers: number
  readonly #open: () => RunFileWriter
  readonly #collectedMax: number
  #file: RunFileWriter | undefined
  #groups = new Map<string, KeyValues>()
  /** Reusable argument array for combining two numbers. */
  #two: JobValue[] = [0, 0]
  #size = 0
  pairs = 0

  constructor({ module, reducers, open, collectedMax = LIMITS.collectedMax }: CollectorOptions) {
    this.#module = module
    this.#reducers = reducers
    this.#open = open
    this.#collectedMax = collectedMax
  }

  add(key: unknown, value: JobValue): void {
    const name = typeof key === 'string' ? key : nameOf(key)
    this.pairs++
    const group = this.#groups.get(name)
    const isCombined = this.#module.combine !== undefined
    // Reject NaN and Infinity now. After combining, their source could not be identified.
    if (isCombined && typeof value === 'number' && !Number.isFinite(value)) jsonOf('the value', name, value)
    if (group === undefined) {
      const first = isCombined ? value : jsonOf('the value', name, value)
      this.#groups.set(name, { first, more: undefined })
      this.#size += name.length + OVERHEAD.key + sizeOf(first)
    } else if (isCombined && typeof value === 'number' && typeof group.first === 'number' && group.more === undefined) {
      // Fast path for sums and counts. Allocating an array for each key would double the time.
      this.#two[0] = group.first
      this.#two[1] = value
      group.first = this.#combine(name, this.#two)
      if (typeof group.first === 'object') this.#two = [0, 0]
    } else this.#push(name, group, isCombined ? value : jsonOf('the value', name, value))
    if (this.#size > this.#collectedMax) this.#write()
  }

  #push(name: string, group: KeyValues, held: JobValue): void {
    group.more ??= []
    group.more.push(held)
    this.#size += sizeOf(held)
    if (this.#module.combine === undefined || group.more.length < COMBINED_AT) return
    const values = valuesOf(group)
    for (const value of values) this.#size -= sizeOf(value)
    group.first = this.#combine(name, values)
    group.more = undefined
    this.#size += sizeOf(group.first)
  }

  /** Completes the output file, even if there were no pairs. */
  finish(): void {
    this.#write()
    this.#file!.finish()
    this.#file = undefined
  }

  /** Closes the file after a failure, leaving it without a footer. */
  close(): void {
    this.#file?.close()
  }

  #write(): void {
    const keys: string[][] = Array.from({ length: this.#reducers }, () => [])
    for (const key of this.#groups.keys()) keys[this.#reducerOf(key)]!.push(key)
    this.#file ??= this.#open()
    for (const [reducer, own] of keys.entries()) this.#file.add(reducer, this.#linesOf(own.sort()))
    this.#groups = new Map()
    this.#size = 0
  }

  *#linesOf(keys: readonly string[]): Generator<string> {
    const isCombined = this.#module.combine !== undefined
    for (const key of keys) {
      const group = this.#groups.get(key)!
      const values = valuesOf(group)
      const texts = isCombined
        ? [jsonOf('the value', key, values.length === 1 ? group.first : this.#combine(key, values))]
        : (values as string[])
      for (let at = 0; at < texts.length; at += VALUES_PER_LINE)
        yield lineOf(key, texts.length <= VALUES_PER_LINE ? texts : texts.slice(at, at + VALUES_PER_LINE))
    }
  }

  #combine(key: string, values: readonly JobValue[]): JobValue {
    let combined: JobValue
    try {
      combined = this.#module.combine!(key, values)
    } catch (error) {
      throw thrownBy('combine', `for the key ${JSON.stringify(key)}`, error)
    }
    if (typeof combined !== 'object' || combined === null || !('then' in combined || 'next' in combined))
      return combined
    throw new JobError('combine must return one value; it cannot be async or a generator')
  }

  #reducerOf(key: string): number {
    const { partition } = this.#module
    if (partition === undefined) return reducerOf(key, this.#reducers)
    const reducer: unknown = partition(key, this.#reducers)
    if (Number.isInteger(reducer) && Number(reducer) >= 0 && Number(reducer) < this.#reducers) return Number(reducer)
    throw new JobError(
      `partition must return an integer from 0 to ${this.#reducers - 1}; for the key ${JSON.stringify(key)} it returned ${String(reducer)}`,
    )
  }
}

/** The default partitioner: FNV-1a, with the high bits mixed into the low bits. */
export function reducerOf(key: string, reducers: number): number {
  if (reducers === 1) return 0
  let hash = 0x811c9dc5
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  return (scramble(hash) >>> 0) % reducers
}

function nameOf(key: unknown): string {
  if (typeof key === 'number') return String(key)
  throw new JobError(`map must emit [key, value] pairs whose key is a string or a number, not ${typeof key}`)
}

const sizeOf = (value: JobValue): number =>
  OVERHEAD.value +
  (typeof value === 'string' ? value.length : typeof value === 'object' ? (JSON.stringify(value)?.length ?? 0) : 0)
