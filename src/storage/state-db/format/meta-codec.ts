// Encodes the state's metadata: the applied metadata, digest checkpoints and node-local metadata.
import {
  ADVANCE_VERSION,
  CLUSTER_VERSION_MAX,
  HISTORY_VERSION,
  RETAINED_DELETIONS_VERSION,
} from '../../../api/cluster-version.ts'
import { ByteReader, DecodeError, type ByteWriter } from '../../../lib/bytes.ts'
import type { Hash64 } from '../../../lib/hash.ts'
import { marksWithoutVersions } from '../../../kv/history/retention-marks.ts'
import type { DeletionGroup, Digest, KvMeta, RetentionMarks, RevisionAdvance, RevisionId } from '../../../kv/types.ts'
import type { DigestCheckpoint } from '../../../node/ports.ts'
import { readConfState, writeConfState } from '../../../raft/conf-state-codec.ts'
import type { SnapshotMeta } from '../../../raft/types.ts'

/**
 * The state format of cluster version 1. The format increases with the cluster version, so that an older release
 * rejects a state that it does not fully understand.
 */
export const STATE_FORMAT_MIN = 8
export const stateFormatOf = (clusterVersion: number): number => STATE_FORMAT_MIN + clusterVersion - 1
export const STATE_FORMAT_MAX = stateFormatOf(CLUSTER_VERSION_MAX)
/** Added to the format while a committed journal has not been fully replayed (disk/journal.ts). */
export const JOURNAL_FORMAT_OFFSET = 1_000

export function writeMeta(writer: ByteWriter, meta: KvMeta): void {
  writer.varint(meta.term).varint(meta.index).varint(meta.clusterTimeMs).varint(meta.revision)
  writer.varint(meta.compactRevision).varint(meta.clusterVersion).varint(meta.liveKeys).varint(meta.lastToken)
  writeDigest(writer, meta.digest)
  if (meta.clusterVersion < HISTORY_VERSION) return
  const { forgottenBelow, deletionsFrom, lastDeletion, weight, weighedFrom } = meta.retained
  writer.varint(forgottenBelow).varint(deletionsFrom).varint(lastDeletion).varint(weight).varint(weighedFrom)
  if (meta.clusterVersion >= RETAINED_DELETIONS_VERSION)
    writeList(writer, meta.retained.deletions ?? [], (group) => writeDeletionGroup(writer, group))
  if (meta.clusterVersion >= ADVANCE_VERSION) writeAdvance(writer, meta.advance)
}

export function readMeta(reader: ByteReader): KvMeta {
  const meta = {
    term: reader.varint(),
    index: reader.varint(),
    clusterTimeMs: reader.varint(),
    revision: reader.varint(),
    compactRevision: reader.varint(),
    clusterVersion: reader.varint(),
    liveKeys: reader.varint(),
    lastToken: reader.varint(),
    digest: readDigest(reader),
  }
  return {
    ...meta,
    retained:
      meta.clusterVersion < HISTORY_VERSION
        ? marksWithoutVersions(meta.compactRevision)
        : readMarks(reader, meta.clusterVersion),
    advance: meta.clusterVersion < ADVANCE_VERSION ? undefined : readAdvance(reader),
  }
}

function readMarks(reader: ByteReader, clusterVersion: number): RetentionMarks {
  const marks = {
    forgottenBelow: reader.varint(),
    deletionsFrom: reader.varint(),
    lastDeletion: reader.varint(),
    weight: reader.varint(),
    weighedFrom: reader.varint(),
  }
  const deletions = clusterVersion < RETAINED_DELETIONS_VERSION ? [] : readList(reader, () => readDeletionGroup(reader))
  return deletions.length === 0 ? marks : { ...marks, deletions }
}

function writeDeletionGroup(writer: ByteWriter, { prefix, weight, firstLost, lastLost }: DeletionGroup): void {
  writer.varint(prefix.length).latin1(prefix)
  writer.varint(weight).varint(firstLost).varint(lastLost)
}

const readDeletionGroup = (reader: ByteReader): DeletionGroup => ({
  prefix: reader.latin1(reader.varint()),
  weight: reader.varint(),
  firstLost: reader.varint(),
  lastLost: reader.varint(),
})

function writeAdvance(writer: ByteWriter, advance: RevisionAdvance | undefined): void {
  writer.varint(advance?.floor ?? 0)
  writeList(writer, advance?.gaps ?? [], ({ after, through }) => writer.varint(after).varint(through))
}

function readAdvance(reader: ByteReader): RevisionAdvance | undefined {
  const floor = reader.varint()
  const gaps = readList(reader, () => ({ after: reader.varint(), through: reader.varint() }))
  return floor === 0 ? undefined : { floor, gaps }
}

function writeDigest(writer: ByteWriter, digest: Digest): void {
  writeHash(writer, digest.live)
  writeHash(writer, digest.history)
}

const readDigest = (reader: ByteReader): Digest => ({ live: readHash(reader), history: readHash(reader) })

function writeHash(writer: ByteWriter, hash: Hash64): void {
  writer.int32(hash.hi).int32(hash.lo)
}

const readHash = (reader: ByteReader): Hash64 => ({ hi: reader.int32(), lo: reader.int32() })

export function writeSnapshotMeta(writer: ByteWriter, meta: SnapshotMeta): void {
  writer.varint(meta.term).varint(meta.index)
  writeConfState(writer, meta.confState)
}

export const readSnapshotMeta = (reader: ByteReader): SnapshotMeta => ({
  term: reader.varint(),
  index: reader.varint(),
  confState: readConfState(reader),
})

export function writeCheckpoints(writer: ByteWriter, checkpoints: readonly DigestCheckpoint[]): void {
  writeList(writer, checkpoints, (checkpoint) => {
    writer.varint(checkpoint.index)
    writeDigest(writer, checkpoint.digest)
  })
}

export const readCheckpoints = (reader: ByteReader): readonly DigestCheckpoint[] =>
  readList(reader, () => ({ index: reader.varint(), digest: readDigest(reader) }))

export function writeRevisionId(writer: ByteWriter, at: RevisionId): void {
  writer.varint(at.revision).varint(at.sub)
}

export const readRevisionId = (reader: ByteReader): RevisionId => ({
  revision: reader.varint(),
  sub: reader.varint(),
})

function writeList<T>(writer: ByteWriter, items: readonly T[], writeItem: (item: T) => void): void {
  writer.varint(items.length)
  for (const item of items) writeItem(item)
}

function readList<T>(reader: ByteReader, readItem: () => T): readonly T[] {
  const count = reader.varint()
  if (count > reader.remaining) throw new DecodeError(`${count} items in ${reader.remaining} bytes`)
  const items: T[] = []
  for (let item = 0; item < count; item++) items.push(readItem())
  return items
}
