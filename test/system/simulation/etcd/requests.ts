// Random requests of etcd's KV service, on the keys that the native clients use.
import {
  EtcdCompare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
} from '../../../../src/server/etcd/messages.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import type { SimulatedCluster } from '../cluster.ts'
import type { Keys } from './reference.ts'

const NO_OPERATION: RequestOp = {
  request_range: undefined,
  request_put: undefined,
  request_delete_range: undefined,
  request_txn: undefined,
}

export const keys = (key: string, end = ''): Keys => ({ key: Buffer.from(key), range_end: Buffer.from(end) })

export const rangeOp = (request: Keys & Partial<RangeRequest>): RequestOp => ({
  ...NO_OPERATION,
  request_range: { ...RangeRequest.empty, ...request },
})

export const txnOp = (compare: EtcdCompare[], success: RequestOp[], failure: RequestOp[] = []): RequestOp => ({
  ...NO_OPERATION,
  request_txn: { compare, success, failure },
})

export class Requests {
  readonly #cluster: SimulatedCluster
  readonly #prng: Prng
  readonly #name: string
  #values = 0

  constructor(cluster: SimulatedCluster, prng: Prng, name: string) {
    this.#cluster = cluster
    this.#prng = prng
    this.#name = name
  }

  next(): RequestOp {
    const at = this.#prng.below(100)
    if (at < 20) return this.#range(true)
    if (at < 55)
      return txnOp(
        [],
        this.#several(1, 3, () => this.#range(true)),
      )
    if (at < 72) return this.put()
    if (at < 76) return this.#delete(keys(this.#key()))
    // The oracle takes equal commands for retries, so each one gets a unique part.
    const mark = `x~${this.#name}-${++this.#values}`
    if (at < 79) return this.#delete(keys('x', mark))
    return txnOp(
      this.#several(0, 2, () => this.#compare()),
      [...this.#branch(), rangeOp(keys(mark))],
      this.#branch(),
    )
  }

  /** Every value is unique. */
  put(more: Partial<PutRequest> = {}): RequestOp {
    const [key, value] = [Buffer.from(this.#key()), Buffer.from(`${this.#name}-${++this.#values}`)]
    const prev_kv = this.#prng.chance(1, 2)
    return { ...NO_OPERATION, request_put: { ...PutRequest.empty, key, value, prev_kv, ...more } }
  }

  /** Mostly recent, sometimes in the future. */
  revision(): number {
    return Math.max(1, this.#cluster.observer.revisionMax + 1 - this.#prng.below(this.#prng.pick([3, 15])))
  }

  #several<T>(min: number, max: number, make: () => T): T[] {
    return Array.from({ length: this.#prng.between(min, max) }, make)
  }

  #key(): string {
    return this.#prng.chance(2, 3) ? `k${this.#prng.below(this.#cluster.swarm.keys)}` : `x${this.#prng.below(4)}`
  }

  /** Includes a range that is empty by its bounds. */
  #keys(): Keys {
    if (this.#prng.chance(2, 5)) return keys(this.#key())
    return this.#prng.pick([keys('k', 'l'), keys('k', 'l'), keys('x', 'y'), keys('\0', '\0'), keys('l', 'k')])
  }

  #range(mayBePast: boolean): RequestOp {
    const prng = this.#prng
    return rangeOp({
      ...this.#keys(),
      revision: mayBePast && prng.chance(1, 8) ? this.revision() : 0,
      serializable: prng.chance(1, 3),
      limit: prng.pick([0, 0, 1, 2]),
      sort_target: prng.pick([0, 0, 0, 3]),
      sort_order: prng.pick([0, 1, 2]),
      keys_only: prng.chance(1, 8),
      count_only: prng.chance(1, 10),
      min_mod_revision: prng.chance(1, 10) ? this.revision() : 0,
    })
  }

  #delete(which: Keys): RequestOp {
    const request = { ...DeleteRangeRequest.empty, ...which, prev_kv: this.#prng.chance(1, 2) }
    return { ...NO_OPERATION, request_delete_range: request }
  }

  /** Writes each key at most once. */
  #branch(): RequestOp[] {
    const written = new Set<string>()
    const operation = (): RequestOp => {
      const key = this.#key()
      if (written.has(key) || this.#prng.chance(1, 3)) return this.#range(false)
      written.add(key)
      const write = this.#prng.chance(1, 4) ? this.#delete(keys(key)) : this.put({ key: Buffer.from(key) })
      return this.#prng.chance(1, 6) ? txnOp([this.#compare()], [this.#range(false), write]) : write
    }
    return this.#several(0, 3, operation)
  }

  #compare(): EtcdCompare {
    const prng = this.#prng
    const target = prng.below(4)
    const revision = prng.pick([0, -1, 2 ** 62, this.revision(), this.revision()])
    const operands = [
      { version: prng.below(3) },
      { create_revision: revision },
      { mod_revision: revision },
      { value: Buffer.from('f') },
    ]
    const which = prng.chance(1, 5) ? keys('k', 'l') : keys(this.#key())
    return { ...EtcdCompare.empty, ...which, result: prng.below(4), target, ...operands[target] }
  }
}
