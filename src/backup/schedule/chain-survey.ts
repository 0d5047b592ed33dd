// Checks that the newest state in an archive can be restored with the writer's key alone. It works mostly from
// listings, because a day's log has thousands of segments. It therefore finds missing objects, but not corrupt ones.
import { isUnreadableObject } from '../format/errors.ts'
import {
  chainFrom,
  gapAfter,
  gapText,
  isComplete,
  missingChunk,
  type Archive,
  type ListedBaseBackup,
} from './archive.ts'
import { chunkName, type LogSegmentName } from './names.ts'

export interface ChainSurvey {
  /** Name of the newest complete base backup. */
  readonly base: string
  /** Index of the last entry that follows it without a gap. */
  readonly end: number
  /** Says what is missing, damaged or in cold storage, if anything. */
  readonly defect: string | undefined
  /** Where another key, or none, was used. `log` takes precedence. */
  readonly otherKey: 'base' | 'log' | undefined
}

export class ChainSurveyor {
  readonly #archive: Archive
  /** The objects of the last survey that have this writer's key. Objects are immutable, so each is read only once. */
  #withOwnKey: ReadonlySet<string> = new Set()

  constructor(archive: Archive) {
    this.#archive = archive
  }

  /** Resolves with undefined if there is no complete base backup. */
  async survey(cluster: string): Promise<ChainSurvey | undefined> {
    const base = (await this.#archive.listBases(cluster)).findLast(isComplete)
    if (base === undefined) return undefined
    const logs = await this.#archive.logs(cluster, base.index)
    const last = chainFrom(base.index, logs).at(-1)
    const found = { base: base.name, end: last?.last ?? base.index }
    const gap = gapAfter(found.end, logs)
    try {
      const chunk = missingChunk(base, await this.#archive.manifest(base.name))
      if (chunk !== undefined) return { ...found, defect: `${chunk} is missing`, otherKey: undefined }
      const otherKey = await this.#findOtherKey(base, last === undefined ? [] : [last, ...overlapping(logs)])
      return { ...found, defect: gap && `log ${gapText(gap)}`, otherKey }
    } catch (error) {
      if (!isUnreadableObject(error)) throw error
      return { ...found, defect: error.message, otherKey: undefined }
    }
  }

  /**
   * Only the last segment and overlapping ones need to be read. Every writer checks the last segment before it
   * continues the log, and archives the last entry again if the key differs. Concurrent writers overlap too.
   */
  async #findOtherKey(base: ListedBaseBackup, logs: readonly LogSegmentName[]): Promise<ChainSurvey['otherKey']> {
    const firstChunk = chunkName(base.name, 0)
    const names = new Set([...logs.map(({ name }) => name), firstChunk])
    for (const name of names)
      if (!this.#withOwnKey.has(name) && !(await this.#archive.hasOwnKey(name)))
        return name === firstChunk ? 'base' : 'log'
    this.#withOwnKey = names
    return undefined
  }
}

/** Returns the segments that share an entry with another one. */
export function overlapping(logs: readonly LogSegmentName[]): LogSegmentName[] {
  const found: LogSegmentName[] = []
  let furthest: LogSegmentName | undefined
  for (const log of logs.toSorted((a, b) => a.first - b.first)) {
    if (furthest !== undefined && log.first <= furthest.last) found.push(furthest, log)
    if (furthest === undefined || log.last > furthest.last) furthest = log
  }
  return found
}
