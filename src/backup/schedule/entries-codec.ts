// Encodes Raft log entries for a backup. Each entry consists of term, index and data length as varints, the kind (1
// byte), and the data.
import { ByteReader, ByteWriter, DecodeError } from '../../lib/bytes.ts'
import type { LogEntry, EntryKind } from '../../raft/types.ts'

const KINDS: readonly EntryKind[] = ['normal', 'no-op', 'configuration']

export function encodeEntries(entries: readonly LogEntry[]): Buffer {
  const writer = new ByteWriter()
  for (const { term, index, kind, data } of entries)
    writer.varint(term).varint(index).varint(data.length).uint8(KINDS.indexOf(kind)).bytes(data)
  return writer.finish()
}

/** Throws a DecodeError if the bytes are not valid entries. */
export function decodeEntries(bytes: Uint8Array): LogEntry[] {
  const reader = new ByteReader(bytes)
  const entries: LogEntry[] = []
  while (reader.remaining > 0) {
    const [term, index, length] = [reader.varint(), reader.varint(), reader.varint()]
    const kind = KINDS[reader.uint8()]
    if (kind === undefined) throw new DecodeError('an entry has an unknown kind')
    entries.push({ term, index, kind, data: reader.bytes(length) })
  }
  return entries
}
