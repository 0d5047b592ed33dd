// Archives the entries that a stopped node has applied and the archive lacks. A node applies a write before it
// acknowledges it, so the archive has every acknowledged write once all nodes have done this. They need neither a
// leader nor the backup duty, because segments may overlap.
import type { LogCopy } from '../../node/facade.ts'
import type { Preamble } from '../format/preamble.ts'
import type { Archive } from './archive.ts'
import { resumeIndexOf } from './chain.ts'
import type { ChainSurveyor } from './chain-survey.ts'
import { ArchiveAhead, type HistoryCheck, type OwnHistory } from './history-check.ts'

interface SegmentWriter {
  readonly source: Pick<OwnHistory, 'copyLog'> & { lastPurgeIndex(): number; hasHadKeys(): boolean }
  readonly archive: Archive
  readonly surveyor: ChainSurveyor
  readonly history: HistoryCheck
  readonly onWritten: () => void
  readonly preambleOf: (copy: LogCopy, after: number) => Preamble
}

/** Rejects with the reason if the archive cannot be continued. */
export async function writeFinalSegments(cluster: string, writer: SegmentWriter): Promise<void> {
  const { source, archive, surveyor, history, onWritten, preambleOf } = writer
  const survey = await surveyor.survey(cluster)
  if (survey === undefined && !source.hasHadKeys()) return
  if (survey === undefined) throw new Error('the destination has no complete base backup')
  if (survey.end < source.lastPurgeIndex()) throw new Error('no base backup has been completed since the last purge')
  const missing = await source.copyLog(survey.end)
  if (missing === undefined) return
  if (missing === 'compacted') throw new Error('its log no longer reaches back to the end of the backups')
  try {
    await history.compareStopped(cluster, missing.state)
  } catch (error) {
    // Another node has archived even more.
    if (error instanceof ArchiveAhead) return
    throw error
  }
  if (!history.isConfirmed) throw new Error('it cannot confirm that the backups have the history of this cluster')
  // The log may not have reached the newest base backup yet. An overlap lets a later survey find a change of key.
  const base = await archive.manifest(survey.base)
  const resumed = await resumeIndexOf(archive, cluster, { base, log: undefined }, source.lastPurgeIndex())
  const start = resumed! < base.preamble.index ? resumed! : survey.end - (survey.otherKey === 'log' ? 1 : 0)
  let copy = start < survey.end ? await source.copyLog(start) : missing
  if (copy === 'compacted') copy = missing
  while (typeof copy === 'object') {
    const { last } = await archive.writeLog(preambleOf(copy, copy.entries[0]!.index - 1), copy.entries)
    onWritten()
    copy = await source.copyLog(last)
  }
}
