// Compares all etcd keys at one revision with the keys in this store, and writes the differences. The initial copy is a
// comparison against an empty destination.
import type { KeyString } from '../../lib/bytes.ts'
import { ImportBatch } from './write-batch.ts'
import type { LocalKey, ImportDestination } from './destination.ts'
import type { EtcdSource, EtcdPosition } from './source.ts'
import { desiredKeyOf, type KeyMapping, type DesiredKey } from './desired-key.ts'

/** Maximum number of concurrent transactions. */
const INFLIGHT = 8

/** Receives the number of keys compared so far and the total in etcd. */
type OnProgress = (done: number, total: number) => void

/** Resolves with the etcd position that the destination now matches. Other clients see a partial copy until then. */
export async function compare(
  source: EtcdSource,
  destination: ImportDestination,
  mapping: KeyMapping,
  onProgress: OnProgress,
): Promise<EtcdPosition> {
  const position = await source.now()
  destination.begin()
  const writer = new BatchWriter(destination)
  const localKeys = new LocalKeyCursor(destination, (name, local) =>
    writer.add({ name, value: undefined, hasLease: false, revision: position.revision }, local),
  )
  try {
    let done = 0
    let total: number | undefined
    for await (const { kvs, count } of source.pages(position.revision)) {
      total ??= count
      for (const kv of kvs) {
        const keys = desiredKeyOf(kv, false, mapping)
        if (keys !== undefined) await writer.add(keys, await localKeys.take(keys.name))
      }
      onProgress((done += kvs.length), total)
    }
    await localKeys.take(undefined)
    await writer.end(position)
    return position
  } finally {
    await localKeys.close()
    await writer.settled()
  }
}

type OnExtra = (name: KeyString, local: LocalKey) => Promise<void>

/** Iterates over the keys of this store in step with those of etcd. */
class LocalKeyCursor {
  readonly #entries: AsyncGenerator<readonly [KeyString, LocalKey]>
  readonly #onExtra: OnExtra
  #next: IteratorResult<readonly [KeyString, LocalKey]> | undefined

  /** `onExtra` receives imported keys that no longer exist in etcd. */
  constructor(destination: ImportDestination, onExtra: OnExtra) {
    this.#entries = destination.entries()
    this.#onExtra = onExtra
  }

  /**
   * Advances to the key `name` and returns its local state. Names must be passed in ascending order. Passing undefined
   * consumes all remaining keys.
   */
  async take(name: KeyString | undefined): Promise<LocalKey | undefined> {
    for (;;) {
      this.#next ??= await this.#entries.next()
      if (this.#next.done === true) return undefined
      const [found, local] = this.#next.value
      if (name !== undefined && found > name) return undefined
      this.#next = undefined
      if (found === name) return local
      if (local.isImported) await this.#onExtra(found, local)
    }
  }

  async close(): Promise<void> {
    await this.#entries.return(undefined)
  }
}

/** Writes keys in concurrent transactions. */
class BatchWriter {
  readonly #destination: ImportDestination
  readonly #batch = new ImportBatch()
  readonly #running = new Set<Promise<void>>()
  #failure: { readonly error: unknown } | undefined

  constructor(destination: ImportDestination) {
    this.#destination = destination
  }

  /** Resolves when the writer can accept more keys. Throws the first failure. */
  async add(keys: DesiredKey, local: LocalKey | undefined): Promise<void> {
    if (this.#destination.isDone(keys, local)) return
    if (!this.#batch.hasRoomFor([keys])) await this.#send()
    this.#batch.add(keys)
  }

  /**
   * Waits for all writes, then writes the last batch with the checkpoint, so that a small difference is applied
   * atomically. Throws the first failure.
   */
  async end(position: EtcdPosition): Promise<void> {
    await this.settled()
    this.#check()
    await this.#destination.apply(this.#batch.take(), position)
  }

  async settled(): Promise<void> {
    await Promise.all(this.#running)
  }

  async #send(): Promise<void> {
    const run = this.#destination
      .apply(this.#batch.take())
      .catch((error: unknown) => {
        this.#failure ??= { error }
      })
      .finally(() => this.#running.delete(run))
    this.#running.add(run)
    if (this.#running.size >= INFLIGHT) await Promise.race(this.#running)
    this.#check()
  }

  #check(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }
}
