// The journal makes an entry atomic when it is too large for one batch. Such an entry is written in parts. The records
// of a part go straight to their database, where nothing refers to them yet. Its writes to the main database are stored
// as one journal row, and take effect only when that row is replayed.
//
// The last part commits the journal. After that, the parts are replayed in order, one batch each, and the last batch
// advances the applied index. After a crash, the replay of a committed journal continues. Any other journal is
// discarded, and the Raft log supplies the entry again.
//
// Every batch also writes the progress row. Parts that do not match it show that LevelDB has dropped a batch.
import { type ByteReader, ByteWriter } from '../../../lib/bytes.ts'
import { decodeStored } from '../format/decode-stored.ts'
import { StateCorruptionError } from '../format/errors.ts'
import { isRecordKey, journalKey, journalRange, META_KEY, NODE_KEY } from '../format/keys.ts'
import { JOURNAL_FORMAT_OFFSET, stateFormatOf } from '../format/meta-codec.ts'
import { beginValue, openValue, sealValue } from '../format/stored-value.ts'
import type { EngineCallRunner } from './engine-limiter.ts'
import { scanRows, type Engine, type EngineBatch, type StateBatch } from './engine.ts'

/** The parts from `next` up to `count` have yet to be replayed. `count` is 0 until the journal is committed. */
interface Progress {
  readonly next: number
  readonly count: number
}

const UNCOMMITTED: Progress = { next: 0, count: 0 }

/** One part of the journal. Parts are numbered from 0. */
export class JournalPart implements StateBatch {
  readonly #batch: StateBatch
  readonly #number: number
  readonly #writer = beginValue(new ByteWriter())
  #progress = UNCOMMITTED

  constructor(batch: StateBatch, number: number) {
    this.#batch = batch
    this.#number = number
  }

  put(key: Uint8Array, value: Uint8Array): void {
    if (isRecordKey(key)) return this.#batch.put(key, value)
    const writer = this.#writer.varint(key.length).bytes(key)
    writer.varint(value.length + 1).bytes(value)
  }

  keep(key: Uint8Array, value: Uint8Array): void {
    this.#batch.keep(key, value)
  }

  delete(key: Uint8Array): void {
    if (isRecordKey(key)) this.#batch.delete(key)
    else this.#writer.varint(key.length).bytes(key).varint(0)
  }

  /**
   * Makes this the last part, and sets a format that releases without a journal reject. They would remove the entry's
   * records, or serve half of it. This part must contain the write that restores the format.
   */
  commit(clusterVersion: number): void {
    this.#progress = { next: 0, count: this.#number + 1 }
    const writer = beginValue(new ByteWriter()).varint(JOURNAL_FORMAT_OFFSET + stateFormatOf(clusterVersion))
    this.#batch.put(META_KEY.format, sealValue(writer, META_KEY.format))
  }

  async write(): Promise<void> {
    const key = journalKey(this.#number)
    this.#batch.put(key, sealValue(this.#writer, key))
    putProgress(this.#batch, this.#progress)
    await this.#batch.write()
  }
}

/** Replays a committed journal, and discards any other. */
export async function finishJournal(engine: Engine, limiter: EngineCallRunner, where: string): Promise<void> {
  const [stored] = await limiter.run(() => engine.getMany([NODE_KEY.journal]))
  const progress = stored && decodeStored(where, NODE_KEY.journal, stored, decodeProgress)
  if (progress?.count === 0) return await discard(engine, limiter)
  const { count } = progress ?? UNCOMMITTED
  let { next } = progress ?? UNCOMMITTED
  const incomplete = (): Error => new StateCorruptionError(where, 'a batch of its journal is missing')
  for await (const parts of scanRows(engine, limiter, journalRange(), 1)) {
    for (const [key, part] of parts) {
      if (next === count || !key.equals(journalKey(next))) throw incomplete()
      const batch = engine.batch()
      decodeStored(where, key, part, () => addWrites(batch, openValue(key, part)))
      batch.delete(key)
      if (++next === count) batch.delete(NODE_KEY.journal)
      else putProgress(batch, { next, count })
      await limiter.run(() => batch.write())
    }
  }
  if (next < count) throw incomplete()
}

async function discard(engine: Engine, limiter: EngineCallRunner): Promise<void> {
  const batch = engine.batch()
  for await (const parts of scanRows(engine, limiter, journalRange(), 1)) for (const [key] of parts) batch.delete(key)
  batch.delete(NODE_KEY.journal)
  await limiter.run(() => batch.write())
}

function putProgress(batch: EngineBatch, { next, count }: Progress): void {
  batch.put(NODE_KEY.journal, sealValue(beginValue(new ByteWriter()).varint(next).varint(count), NODE_KEY.journal))
}

function decodeProgress(key: Buffer, stored: Buffer): Progress {
  const reader = openValue(key, stored)
  return { next: reader.varint(), count: reader.varint() }
}

function addWrites(batch: EngineBatch, reader: ByteReader): void {
  while (reader.remaining > 0) {
    const key = reader.bytes(reader.varint())
    const length = reader.varint()
    if (length === 0) batch.delete(key)
    else batch.put(key, reader.bytes(length - 1))
  }
}
