// Compares all etcd keys at one revision with the keys in this store, and writes the differences. The initial copy is a
// comparison against an empty destination.
import type { KeyString } from '../../lib/bytes.ts'
import { Bundle } from './bundle.ts'
import type { Here, Place } from './place.ts'
import type { EtcdSource, Moment } from './source.ts'
import { wantedOf } from './wanted.ts'
import type { Naming, Wanted } from './wanted.ts'

/** Maximum number of concurrent transactions. */
const INFLIGHT = 8

/** Receives the number of keys compared so far and the total in etcd. */
type OnProgress = (done: number, total: number) => void

/** Resolves with the etcd position that the destination now matches. Other clients see a partial copy until then. */
export async function compare(
  source: EtcdSource,
  place: Place,
  naming: Naming,
  onProgress: OnProgress,
): Promise<Moment> {
  const moment = await source.now()
  place.begin()
  const writer = new Writer(place)
  const ours = new Ours(place, (name, here) =>
    writer.add({ name, value: undefined, hasLease: false, revision: moment.revision }, here),
  )
  try {
    let done = 0
    let total: number | undefined
    for await (const { kvs, count } of source.pages(moment.revision)) {
      total ??= count
      for (const kv of kvs) {
        const wanted = wantedOf(kv, false, naming)
        if (wanted !== undefined) await writer.add(wanted, await ours.take(wanted.name))
      }
      onProgress((done += kvs.length), total)
    }
    await ours.take(undefined)
    await writer.end(moment)
    return moment
  } finally {
    await ours.close()
    await writer.settled()
  }
}

type OnExtra = (name: KeyString, here: Here) => Promise<void>

/** Iterates over the keys of this store in step with those of etcd. */
class Ours {
  readonly #entries: AsyncGenerator<readonly [KeyString, Here]>
  readonly #onExtra: OnExtra
  #next: IteratorResult<readonly [KeyString, Here]> | undefined

  /** `onExtra` receives imported keys that no longer exist in etcd. */
  constructor(place: Place, onExtra: OnExtra) {
    this.#entries = place.entries()
    this.#onExtra = onExtra
  }

  /**
   * Advances to `name`, which must be greater than the previous one, and returns its local state. Undefined consumes
   * all remaining keys.
   */
  async take(name: KeyString | undefined): Promise<Here | undefined> {
    for (;;) {
      this.#next ??= await this.#entries.next()
      if (this.#next.done === true) return undefined
      const [found, here] = this.#next.value
      if (name !== undefined && found > name) return undefined
      this.#next = undefined
      if (found === name) return here
      if (here.isOurs) await this.#onExtra(found, here)
    }
  }

  async close(): Promise<void> {
    await this.#entries.return(undefined)
  }
}

/** Writes keys in concurrent transactions. */
class Writer {
  readonly #place: Place
  readonly #bundle = new Bundle()
  readonly #running = new Set<Promise<void>>()
  #failure: { readonly error: unknown } | undefined

  constructor(place: Place) {
    this.#place = place
  }

  /** Resolves when the writer can accept more keys. Throws the first failure. */
  async add(wanted: Wanted, here: Here | undefined): Promise<void> {
    if (this.#place.isDone(wanted, here)) return
    if (!this.#bundle.hasRoomFor([wanted])) await this.#send()
    this.#bundle.add(wanted)
  }

  /**
   * Waits for all writes, then writes the last batch with the checkpoint, so that a small difference is applied
   * atomically. Throws the first failure.
   */
  async end(moment: Moment): Promise<void> {
    await this.settled()
    this.#check()
    await this.#place.apply(this.#bundle.take(), moment)
  }

  async settled(): Promise<void> {
    await Promise.all(this.#running)
  }

  async #send(): Promise<void> {
    const run = this.#place
      .apply(this.#bundle.take())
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
