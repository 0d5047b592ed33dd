// The bulk jobs of the isolation part.
import { IMPORT_BATCH, type JobName } from '../../load/isolation/bulk.ts'

/** The size of the range in one call. A transaction may change 50,000 keys at most. */
export const JOB_PREFIX_KEYS = 10_000

export interface BulkJob {
  /** The value of `--jobs`. */
  readonly name: JobName
  readonly title: string
  readonly callers: number
  readonly valueBytes?: number
  /** Whether the job ends when it has processed each prefix once. */
  readonly isSinglePass?: true
}

/** Jobs that leave more background work run later. */
export const JOBS: readonly BulkJob[] = [
  { name: 'listings', title: 'Listings', callers: 16 },
  { name: 'writing-counts', title: 'Counts in transactions with a put', callers: 16 },
  { name: 'deletions', title: 'Prefix deletions', callers: 16, isSinglePass: true },
  { name: 'import', title: `Import in transactions of ${IMPORT_BATCH} puts`, callers: 64 },
  { name: 'large-values', title: 'Put and get of 1 MiB values', callers: 16, valueBytes: 1024 ** 2 },
]
