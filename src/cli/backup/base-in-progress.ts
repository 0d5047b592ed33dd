// Waits for a base backup that is ahead of the archived log. One that is being written looks exactly like one whose
// manifest and log were lost. The only difference is that a running writer makes progress.
import { chainFrom, isComplete, type Archive } from '../../backup/schedule/archive.ts'
import { sleep } from '../../lib/timers.ts'
import { IncompleteBaseError, type RestorePlan } from '../../restore/restore-plan.ts'
import { systemClock } from '../../system-clock.ts'
import { write, type DataIo } from '../shared/data-io.ts'

const POLL_MS = 1_000
/** During a base backup, its writer archives the log at least every ten seconds. */
const IDLE_POLLS_MAX = 30
/** The next base backup may have started by the time that the plan is made again. */
const WAITS_MAX = 3

/** Calls `plan`, and calls it again if it failed because of a base backup that was in progress. */
export async function planWhenSettled(
  io: DataIo,
  archive: Archive,
  plan: () => Promise<RestorePlan>,
  pause = (): Promise<unknown> => sleep(systemClock, POLL_MS),
): Promise<RestorePlan> {
  for (let waits = 0; ; waits++) {
    try {
      return await plan()
    } catch (error) {
      if (!(error instanceof IncompleteBaseError) || waits === WAITS_MAX) throw error
      const limit = `it makes no progress for ${(IDLE_POLLS_MAX * POLL_MS) / 1_000} s`
      await write(io.stderr, `note: waiting for an incomplete base backup, unless ${limit}\n`)
      if (!(await settles(archive, error, pause))) throw error
    }
  }
}

/** Resolves with true once the base backup is complete, removed or reached by the log, and with false if it stalls. */
async function settles(
  archive: Archive,
  { cluster, baseName, logEnd }: IncompleteBaseError,
  pause: () => Promise<unknown>,
): Promise<boolean> {
  let progress = 0
  for (let idlePolls = 0; idlePolls < IDLE_POLLS_MAX; idlePolls++) {
    await pause()
    const base = (await archive.listBases(cluster)).find(({ name }) => name === baseName)
    const end = chainFrom(logEnd, await archive.logs(cluster, logEnd)).at(-1)?.last ?? logEnd
    if (base === undefined || isComplete(base) || end >= base.index) return true
    if (end + base.parts.length > progress) idlePolls = 0
    progress = end + base.parts.length
  }
  return false
}
