// Encodes the state's metadata: the applied metadata, digest checkpoints and node-local metadata.
import { CLUSTER_VERSION_MAX } from '../../../api/cluster-version.ts'
import { SINCE } from '../../../api/replay-rules.ts'
import { ByteReader, type ByteWriter } from '../../../lib/bytes.ts'
import type { Hash64 } from '../../../lib/hash.ts'
import { int32, latin1, listOf, struct, varint } from '../../../lib/encodings.ts'
import { marksWithoutVersions } from '../../../kv/history/retention-marks.ts'
import type { DeletionGroup, Digest, KvMeta, RetentionMarks, RevisionAdvance, RevisionId } from '../../../kv/types.ts'
import type { DigestCheckpoint } from '../../../node/ports.ts'

/**
 * The state format of cluster version 1. The format increases with the cluster version, so that an older release
 * rejects a state that it does not fully understand.
 */
export const STATE_FORMAT_MIN = 8
export const stateFormatOf = (clusterVersion: number): number => STATE_FORMAT_MIN + clusterVersion - 1
export const STATE_FORMAT_MAX = stateFormatOf(CLUSTER_VERSION_MAX)
/** Added to the format while a committed journal has not been fully replayed (disk/journal.ts). */
export const JOURNAL_FORMAT_OFFSET = 1_000

const hash = struct<Hash64>({ hi: int32, lo: int32 })
const digest = struct<Digest>({ live: hash, history: hash })

/** The metadata of every cluster version. Later versions append the marks, the deletions and the advance. */
const BASE = struct<Omit<KvMeta, 'retained' | 'advance'>>({
  term: varint,
  index: varint,
  clusterTimeMs: varint,
  revision: varint,
  compactRevision: varint,
  clusterVersion: varint,
  liveKeys: varint,
  lastToken: varint,
  digest,
})
const MARKS = struct<Omit<RetentionMarks, 'deletions'>>({
  forgottenBelow: varint,
  deletionsFrom: varint,
  lastDeletion: varint,
  weight: varint,
  weighedFrom: varint,
})
const DELETIONS = listOf(struct<DeletionGroup>({ prefix: latin1, weight: varint, firstLost: varint, lastLost: varint }))
const ADVANCE = struct<RevisionAdvance>({ floor: varint, gaps: listOf(struct({ after: varint, through: varint })) })
const NO_ADVANCE: RevisionAdvance = { floor: 0, gaps: [] }

export function writeMeta(writer: ByteWriter, meta: KvMeta): void {
  BASE.write(writer, meta)
  if (meta.clusterVersion >= SINCE.history) MARKS.write(writer, meta.retained)
  if (meta.clusterVersion >= SINCE.retainedDeletions) DELETIONS.write(writer, meta.retained.deletions ?? [])
  if (meta.clusterVersion >= SINCE.advanceRevision) ADVANCE.write(writer, meta.advance ?? NO_ADVANCE)
}

export function readMeta(reader: ByteReader): KvMeta {
  const base = BASE.read(reader)
  const marks = base.clusterVersion >= SINCE.history ? MARKS.read(reader) : marksWithoutVersions(base.compactRevision)
  const deletions = base.clusterVersion >= SINCE.retainedDeletions ? DELETIONS.read(reader) : []
  const advance = base.clusterVersion >= SINCE.advanceRevision ? ADVANCE.read(reader) : NO_ADVANCE
  return {
    ...base,
    retained: deletions.length === 0 ? marks : { ...marks, deletions },
    advance: advance.floor === 0 ? undefined : advance,
  }
}

const checkpoint = struct<DigestCheckpoint>({ index: varint, digest })
export const { write: writeCheckpoints, read: readCheckpoints } = listOf(checkpoint)

export const { write: writeRevisionId, read: readRevisionId } = struct<RevisionId>({ revision: varint, sub: varint })
