// The clients of a sharded store, and the hash function that selects one of them.
import { crc32 } from '../../lib/checksum.ts'
import { argumentError } from '../errors/client-error.ts'
import type { Key } from '../entries/keys.ts'

/** The result of `client.shards()`. No operation spans two shards. */
export class ShardSet<C extends { close(): Promise<void> }> {
  /** The clients of all shards, ordered by index. */
  readonly all: readonly C[]

  constructor(all: readonly C[]) {
    this.all = all
  }

  /**
   * Returns the client of the shard that `key` belongs to. To keep data that changes together in one shard, pass the
   * same `key` for all of it, such as a customer ID.
   */
  for(key: Key): C {
    return this.all[this.indexOf(key)]!
  }

  /** Returns the CRC-32 of `key` (a string is encoded as UTF-8), modulo the number of shards. */
  indexOf(key: Key): number {
    if (typeof key !== 'string' && !(key instanceof Uint8Array))
      throw argumentError('BAD_PARAMETER', 'a shard key must be a string or a Uint8Array; convert a number with String')
    return crc32(typeof key === 'string' ? Buffer.from(key) : key) % this.all.length
  }

  /** Closes the clients of all shards. */
  async close(): Promise<void> {
    await Promise.all(this.all.map((client) => client.close()))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }
}
