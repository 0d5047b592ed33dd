// Archives the entries that a stopped node has applied and the archive lacks. A node applies a write before it
// acknowledges it, so the archive has every acknowledged write once all nodes have done this. They need neither a
// leader nor the backup duty, because segments may overlap.
import { present } from '../../lib/assert.ts'
import type { LogCopy, StateSummary } from '../../node/facade.ts'
import type { Preamble } from '../format/preamble.ts'
import type { Archive } from './archive.ts'
import { resumeIndexOf } from './chain.ts'
import type { ChainSurvey, ChainSurveyor } from './chain-survey.ts'
import type { HistoryCheck, OwnHistory } from './history-check.ts'

export interface StoppedSource extends Pick<OwnHistory, 'copyLog'> {
  /** Describes the state that this node has applied, without asking a leader. */
  summarizeOwnState(): StateSummary
  lastPurgeIndex(): number
  hasHadKeys(): boolean
}

interface FinalWriter {
  readonly source: StoppedSource
  readonly archive: Archive
  readonly surveyor: ChainSurveyor
  readonly history: HistoryCheck
  readonly preambleOf: (copy: LogCopy, after: number) => Preamble
}

/** Resolves with false if only a new base backup can complete the archive. Rejects if it has another history. */
export async function writeFinalSegments(cluster: string, writer: FinalWriter): Promise<boolean> {
  const { source, surveyor, history } = writer
  const state = source.summarizeOwnState()
  const survey = await surveyor.survey(cluster)
  if (survey === undefined ? !source.hasHadKeys() : survey.end >= state.index) return true
  await history.compareStopped(cluster, state)
  // The objects that could not be compared may be later ones, which another node has added since the survey.
  if (!history.isConfirmed) return ((await surveyor.survey(cluster))?.end ?? 0) >= state.index
  if (survey === undefined || survey.end < source.lastPurgeIndex()) return false
  const start = await startIndexOf(cluster, survey, writer)
  return (await writeLog(start, writer)) || (start < survey.end && (await writeLog(survey.end, writer)))
}

/** The index after which the log should be archived. The entries up to the end of the survey are optional. */
async function startIndexOf(cluster: string, survey: ChainSurvey, { archive, source }: FinalWriter): Promise<number> {
  const base = await archive.manifest(survey.base)
  const resumed = await resumeIndexOf(archive, cluster, { base, log: undefined }, source.lastPurgeIndex())
  const logEnd = present(resumed, 'the end of the log in an archive with a base backup')
  // Without the entries before the newest base backup, that period could not be restored.
  if (logEnd < base.preamble.index) return logEnd
  // Archiving the last entry again lets a later survey find the change of key.
  return survey.otherKey === 'log' ? survey.end - 1 : survey.end
}

/** Archives all entries after `start`. Resolves with false if the log no longer has them. */
async function writeLog(start: number, { source, archive, preambleOf }: FinalWriter): Promise<boolean> {
  for (let archived = start; ;) {
    const copy = await source.copyLog(archived)
    if (copy === undefined) return true
    if (copy === 'compacted') return false
    archived = (await archive.writeLog(preambleOf(copy, archived), copy.entries)).last
  }
}
