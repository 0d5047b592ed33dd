// Generates random operations for both stores, and defines a common form for their results. There are only a few keys,
// so that overwrites, deletes and conflicts are frequent.
import { Prng } from '../../../src/lib/prng.ts'

/** A lease id in decimal. The ids of private leases have up to 63 bits, so a number would round them. */
export type Lease = string
export const NO_LEASE: Lease = '0'

/** In seconds. The comparison raises Quorate's threshold for timers to this TTL, so that no lease expires in a run. */
export const MEMORY_TTL_MAX = 3_600

export interface Range {
  readonly from: string
  /** Exclusive end. If undefined, the range is the single key `from`. */
  readonly to: string | undefined
}

export type CompareTarget = 'version' | 'createRevision' | 'modRevision' | 'value' | 'lease'
export type CompareOperator = '=' | '!=' | '<' | '>'

export interface Comparison {
  readonly range: Range
  readonly target: CompareTarget
  readonly operator: CompareOperator
  /** The value, the decimal lease id, or a decimal number, depending on the target. */
  readonly operand: string
}

export type Step =
  | {
      readonly op: 'put'
      readonly key: string
      readonly value: string
      readonly lease: Lease
      /** Only the etcd API supports this option. */
      readonly keeps?: 'value' | 'lease'
      readonly prev?: boolean
    }
  | { readonly op: 'delete'; readonly range: Range; readonly prev?: boolean }
  | {
      readonly op: 'get'
      readonly range: Range
      readonly limit: number
      readonly reverse: boolean
      readonly countOnly: boolean
      /** 0 means the current revision. */
      readonly revision: number
      /** Only the etcd API supports these options. */
      readonly more?: Search
    }
  | {
      readonly op: 'txn'
      readonly compares: readonly Comparison[]
      readonly success: readonly Step[]
      readonly failure: readonly Step[]
    }

/** Read options that only the etcd API has. */
export interface Search {
  readonly target: 'KEY' | 'VERSION' | 'CREATE' | 'MOD' | 'VALUE'
  readonly keysOnly: boolean
  /** Minimum and maximum revision. 0 means no bound. */
  readonly created: readonly [number, number]
  readonly modified: readonly [number, number]
}

/** Puts a key with a lease of its own. */
export interface TtlPut {
  readonly op: 'put-ttl'
  readonly key: string
  readonly value: string
  readonly ttl: number
  /** Quorate chooses the id, and etcd then grants the same one. */
  readonly lease?: Lease | undefined
}

export type Operation =
  | Step
  | TtlPut
  | { readonly op: 'grant'; readonly lease: Lease; readonly ttl: number }
  | { readonly op: 'revoke'; readonly lease: Lease }
  | { readonly op: 'keep-alive'; readonly lease: Lease }
  | { readonly op: 'time-to-live'; readonly lease: Lease }
  | { readonly op: 'compact'; readonly revision: number }
  | { readonly op: 'watch'; readonly range: Range; readonly revision: number; readonly prev: boolean }

export interface Entry {
  readonly key: string
  readonly value: string
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  readonly lease: Lease
}

export interface Event {
  readonly kind: 'put' | 'delete'
  readonly entry: Entry
  readonly prev: Entry | null
}

export type Rejection = 'compacted' | 'future' | 'lease-not-found' | 'lease-exists' | 'duplicate-key' | 'key-not-found'

export type OperationResult =
  | { readonly error: Rejection }
  | {
      readonly revision: number
      readonly deleted?: number
      readonly previous?: readonly Entry[]
      readonly entries?: readonly Entry[]
      readonly count?: number
      readonly more?: boolean
      readonly succeeded?: boolean
      readonly results?: readonly object[]
      readonly keys?: readonly string[]
      readonly lease?: Lease
      /** The granted TTL in seconds. */
      readonly ttl?: number
      readonly isRemainderPlausible?: boolean
      readonly events?: readonly Event[]
    }

/** One of the compared stores. */
export interface Store {
  perform(operation: Operation): Promise<OperationResult>
  close(): Promise<void>
}

const KEYS = ['a', 'a/1', 'a/2', 'a/2/x', 'b', 'b/1', 'c', 'd/1', 'd/2', 'é']
const PREFIXES = ['a', 'a/', 'b', 'd/', 'zz']
const LEASES = ['101', '102', '103']
const TXN_DEPTH = 2
/** Operations name this many of the latest leases of keys with a TTL, so some of them are gone. */
const PRIVATE_LEASES = 3

/** The stores count time differently, so the remaining TTL is only compared with the granted one. Both are seconds. */
export const isRemainderPlausible = (remaining: number, ttl: number): boolean => remaining > ttl / 2 && remaining <= ttl

/** Draws operations at random. Both stores must agree on the latest revision. */
export class Draw {
  readonly #prng: Prng
  /** Whether both stores are accessed through the etcd API. */
  readonly #isWire: boolean
  #values = 0
  #privateLeases: readonly Lease[] = []

  constructor(seed: number, isWire: boolean) {
    this.#prng = new Prng(seed)
    this.#isWire = isWire
  }

  /** Later operations name this lease of a key with a TTL. */
  learn(lease: Lease): void {
    this.#privateLeases = [...this.#privateLeases, lease].slice(-PRIVATE_LEASES)
  }

  operation(revision: number, compacted: number): Operation {
    const kind = this.#below(100)
    if (kind < 20) return this.#put(this.#lease())
    if (kind < 30) return this.#ttlPut()
    if (kind < 37) return this.#delete()
    if (kind < 52) return this.#get(this.#pastRevision(revision, compacted))
    if (kind < 74) return this.#txn(TXN_DEPTH)
    if (kind < 78) return { op: 'grant', lease: this.#lease(), ttl: 3_600 }
    if (kind < 82) return { op: 'revoke', lease: this.#lease() }
    if (kind < 85) return { op: 'keep-alive', lease: this.#lease() }
    if (kind < 90) return { op: 'time-to-live', lease: this.#lease() }
    if (kind < 92) return { op: 'compact', revision: this.#revisionAround(revision, compacted) }
    return {
      op: 'watch',
      range: this.#range(),
      revision:
        this.#below(3) === 0
          ? 1 + this.#below(revision)
          : Math.min(revision, this.#revisionAround(revision, compacted)),
      prev: this.#below(2) === 0,
    }
  }

  #lease(): Lease {
    return this.#pick([...LEASES, ...this.#privateLeases])
  }

  #ttlPut(): TtlPut {
    const ttl = MEMORY_TTL_MAX + this.#pick([0, 1, 1, 1_000])
    return { op: 'put-ttl', key: this.#pick(KEYS), value: this.#value(), ttl }
  }

  /** The put may attach its key to `candidate`. */
  #put(candidate: Lease): Step {
    const lease = this.#below(3) === 0 ? candidate : NO_LEASE
    const step = { op: 'put', key: this.#pick(KEYS), value: this.#value(), lease } as const
    if (!this.#isWire) return step
    const prev = this.#below(4) === 0
    const keeps = this.#below(6)
    if (keeps === 0) return { ...step, value: '', keeps: 'value', prev }
    return keeps === 1 ? { ...step, lease: NO_LEASE, keeps: 'lease', prev } : { ...step, prev }
  }

  #delete(): Step {
    const range = this.#range()
    return this.#isWire ? { op: 'delete', range, prev: this.#below(3) === 0 } : { op: 'delete', range }
  }

  #search(): Search {
    const bound = (): number => (this.#below(4) === 0 ? this.#below(60) : 0)
    return {
      target: this.#pick(['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'] as const),
      keysOnly: this.#below(4) === 0,
      created: [bound(), bound()],
      modified: [bound(), bound()],
    }
  }

  #get(revision: number): Step {
    const countOnly = this.#below(5) === 0
    const limit = countOnly || this.#below(2) === 0 ? 0 : 1 + this.#below(4)
    const step = { op: 'get', range: this.#range(), limit, reverse: this.#below(3) === 0, countOnly, revision } as const
    return this.#isWire && this.#below(2) === 0 ? { ...step, more: this.#search() } : step
  }

  #txn(depth: number): Step {
    const branch = (): Step[] =>
      Array.from({ length: this.#below(4) }, (_, at) => {
        const kind = this.#below(depth > 0 ? 10 : 9)
        // After an earlier step has detached its last key, a private lease is gone in Quorate but not in etcd.
        if (kind < 4) return this.#put(depth === TXN_DEPTH && at === 0 ? this.#lease() : this.#pick(LEASES))
        if (kind < 6) return this.#delete()
        return kind < 9 ? this.#get(0) : this.#txn(depth - 1)
      })
    const compares = Array.from({ length: this.#below(3) }, () => this.#comparison())
    return { op: 'txn', compares, success: branch(), failure: branch() }
  }

  #comparison(): Comparison {
    const target = this.#pick<CompareTarget>(['version', 'createRevision', 'modRevision', 'value', 'lease'])
    const operators: readonly CompareOperator[] = target === 'lease' ? ['=', '!='] : ['=', '!=', '<', '>']
    const operand = {
      version: () => String(this.#below(4)),
      createRevision: () => String(this.#below(40)),
      modRevision: () => String(this.#below(60)),
      value: () => `v${this.#below(this.#values + 1)}`,
      lease: () => (this.#below(4) === 0 ? NO_LEASE : this.#lease()),
    }[target]()
    const range = this.#below(3) === 0 ? this.#range() : { from: this.#pick(KEYS), to: undefined }
    return { range, target, operator: this.#pick(operators), operand }
  }

  #range(): Range {
    const kind = this.#below(3)
    if (kind === 0) return { from: this.#pick(KEYS), to: undefined }
    const from = this.#pick(kind === 1 ? PREFIXES : KEYS)
    if (kind === 1) return { from, to: from.slice(0, -1) + String.fromCharCode(from.charCodeAt(from.length - 1) + 1) }
    const to = this.#pick(KEYS)
    return from < to ? { from, to } : { from: to, to: `${from}~` }
  }

  #pastRevision(revision: number, compacted: number): number {
    return this.#below(3) === 0 ? this.#revisionAround(revision, compacted) : 0
  }

  /**
   * Picks a revision that is usually between the compacted and the latest revision, and sometimes just outside that
   * range.
   */
  #revisionAround(revision: number, compacted: number): number {
    return Math.max(1, compacted - 1 + this.#below(revision - compacted + 4))
  }

  #value(): string {
    return `v${this.#values++}`
  }

  #pick<T>(list: readonly T[]): T {
    return list[this.#below(list.length)]!
  }

  #below(limit: number): number {
    return this.#prng.below(limit)
  }
}
