// The first frame of a backup, which describes its contents. It is never encrypted and contains no keys or values.
import { BackupError } from './errors.ts'
import type { CipherParameters } from './cipher.ts'

const LAYOUT = 1

export interface Preamble {
  readonly format: 'quorate-backup'
  readonly layout: typeof LAYOUT
  /** The release that wrote the backup. */
  readonly release: string
  readonly clusterVersion: number
  readonly clusterId: string
  /**
   * Distinguishes clusters bootstrapped with the same settings. Null until the cluster version supports membership
   * changes.
   */
  readonly life: string | null
  /** Absent in backups of `main`. Member names cannot replace it, because machine names may contain dots. */
  readonly store?: string | undefined
  /** The node that wrote the backup. */
  readonly member: string
  readonly takenAtMs: number
  /**
   * Cluster time at `takenAtMs`, which a wrong wall clock does not affect. Absent in base backups of older releases.
   */
  readonly clusterTimeMs?: number
  /** Term and index of the last log entry that the state includes. */
  readonly term: number
  readonly index: number
  readonly revision: number
  /** Digest of the state, as reported by `GET /v1/digest`. */
  readonly digest: string
  readonly keys: number
  /** The members and their peer addresses. */
  readonly members: readonly { readonly name: string; readonly peer: string }[]
  /** The lost clusters from which this cluster was restored. Absent in backups of release 0.2.0. */
  readonly lostClusters?: readonly Pick<Preamble, 'clusterId' | 'members'>[]
  /** Present only in log segments. */
  readonly log?: LogSegmentInfo
}

export interface LogSegmentInfo {
  /** Index of the entry that precedes the segment. */
  readonly after: number
  /** Cluster time at `takenAtMs`. It maps the cluster time of each entry to wall-clock time. */
  readonly clusterTimeMs: number
}

export const preambleOf = (fields: Omit<Preamble, 'format' | 'layout'>): Preamble => ({
  format: 'quorate-backup',
  layout: LAYOUT,
  ...fields,
})

export function parsePreamble(payload: Uint8Array): Preamble & { readonly sealed?: CipherParameters } {
  let content: Partial<Preamble>
  try {
    content = JSON.parse(Buffer.from(payload).toString()) as Partial<Preamble>
  } catch (error) {
    throw new BackupError('NOT_A_BACKUP', 'this is not a backup: its header cannot be parsed', { cause: error })
  }
  if (content.format !== 'quorate-backup')
    throw new BackupError('NOT_A_BACKUP', 'this is not a backup: its header names a different format')
  if (content.layout !== LAYOUT)
    throw new BackupError(
      'NEWER_FORMAT',
      `the backup has layout ${content.layout}, but this release supports only layout ${LAYOUT}; use release ${content.release} or later`,
    )
  return content as Preamble
}
