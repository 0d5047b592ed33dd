// The journal makes an entry atomic when it is too large for one batch. Such an entry is written in parts. The records
// of a part go straight to their database, where nothing refers to them yet. Its writes to the main database are stored
// as one journal row, and have no effect for now.
//
// The last part includes the commit row. After that, the parts are replayed in order, one batch each, and the last
// batch advances the applied index. After a crash, the replay continues if the commit row exists. Otherwise the parts
// are discarded, and the Raft log supplies the entry again.
import { type ByteReader, ByteWriter } from '../../../lib/bytes.ts'
import type { LogIndex } from '../../../raft/types.ts'
import { decodeStored } from '../format/decode-stored.ts'
import { StateCorruptionError } from '../format/errors.ts'
import { isRecordKey, journalKey, journalRange, NODE_KEY } from '../format/keys.ts'
import { beginValue, openValue, sealValue } from '../format/stored-value.ts'
import type { EngineCallRunner } from './engine-limiter.ts'
import { scanRows } from './engine.ts'
import type { Engine, EngineBatch, StateBatch } from './engine.ts'

/** One part of the journal. Parts are numbered from 0. */
export class JournalPart implements StateBatch {
  readonly #batch: StateBatch
  readonly #number: number
  readonly #writer = beginValue(new ByteWriter())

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

  /** Makes this the last part. `appliedIndex` is the applied index on disk. */
  commit(appliedIndex: LogIndex): void {
    const writer = beginValue(new ByteWriter()).varint(appliedIndex).varint(this.#number)
    this.#batch.put(NODE_KEY.journal, sealValue(writer, NODE_KEY.journal))
  }

  async write(): Promise<void> {
    const key = journalKey(this.#number)
    this.#batch.put(key, sealValue(this.#writer, key))
    await this.#batch.write()
  }
}

/**
 * Replays a committed journal, and discards any other. `appliedIndex` is the applied index on disk. If it differs from
 * the one in the commit row, a release without a journal has used the state since, and the journal is outdated.
 */
export async function finishJournal(
  engine: Engine,
  limiter: EngineCallRunner,
  where: string,
  appliedIndex: LogIndex,
): Promise<void> {
  const [stored] = await limiter.run(() => engine.getMany([NODE_KEY.journal]))
  const commit = stored && decodeStored(where, NODE_KEY.journal, stored, decodeCommit)
  const lastKey = commit?.appliedIndex === appliedIndex ? journalKey(commit.last) : undefined
  for await (const parts of scanRows(engine, limiter, journalRange(), 1)) {
    for (const [key, part] of parts) {
      const batch = engine.batch()
      if (lastKey !== undefined) decodeStored(where, key, part, () => addWrites(batch, openValue(key, part)))
      batch.delete(key)
      const isLast = lastKey?.equals(key)
      if (isLast !== false) batch.delete(NODE_KEY.journal)
      await limiter.run(() => batch.write())
      if (isLast === true) return
    }
  }
  if (lastKey !== undefined) throw new StateCorruptionError(where, 'the last part of its journal is missing')
}

function decodeCommit(key: Buffer, stored: Buffer): { readonly appliedIndex: LogIndex; readonly last: number } {
  const reader = openValue(key, stored)
  return { appliedIndex: reader.varint(), last: reader.varint() }
}

function addWrites(batch: EngineBatch, reader: ByteReader): void {
  while (reader.remaining > 0) {
    const key = reader.bytes(reader.varint())
    const length = reader.varint()
    if (length === 0) batch.delete(key)
    else batch.put(key, reader.bytes(length - 1))
  }
}
