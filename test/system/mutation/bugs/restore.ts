// Bugs in restores from scheduled backups.
import type { Bug, Patch } from '../bug.ts'

const restore = (file: string, find: string, replace: string): Patch => ({
  file: `src/restore/${file}`,
  find,
  replace,
})

const CAMPAIGN = 'test/system/restore/restore.test.ts'
const TARGETS = 'test/cli/restore-targets.test.ts'
const beyondSimulation = 'it takes no backups'

export const RESTORE_BUGS: readonly Bug[] = [
  {
    id: 'B1',
    what: 'the upload time of a segment is taken for the time of its writes, so a restore stops inside a backlog',
    patches: [
      restore(
        'restore-plan.ts',
        '    return this.#firstLate !== undefined || this.#hasRevision\n',
        '    return this.last.takenAtMs >= this.#atMs || this.#hasRevision\n',
      ),
      restore(
        'restore-plan.ts',
        'while (!this.#hasRevision && !this.#hasCheckedClocks) {',
        'while (!this.hasPassedTarget) {',
      ),
    ],
    suites: [CAMPAIGN, TARGETS],
    beyondSimulation,
  },
  {
    id: 'B2',
    what: 'a restore to a revision omits the whole log entry that contains it',
    patches: [
      restore('log-replay.ts', '    if (this.#cut?.prefix !== undefined) await replay.apply([this.#cut.prefix])\n', ''),
    ],
    suites: [CAMPAIGN],
    beyondSimulation,
  },
  {
    id: 'B3',
    what: 'a base backup is trusted to precede a time because the clock of its writer says so',
    patches: [
      restore(
        'log-replay.ts',
        '    if (((await timeOfLastChange(store)) ?? -Infinity) > atMs) throw new LateBase()\n',
        '',
      ),
    ],
    suites: [TARGETS],
    beyondSimulation,
  },
  {
    id: 'B4',
    what: 'a new writer continues the log after the last base backup, although the log has not reached it',
    patches: [
      {
        file: 'src/backup/schedule/chain.ts',
        find: '  // Search backwards, so that only the end of the log is listed.\n',
        replace: '  return index\n',
      },
    ],
    suites: [CAMPAIGN],
    beyondSimulation,
  },
  {
    id: 'B5',
    what: 'a restore to the expiry of an overdue key omits it, along with the write that caused it',
    patches: [
      restore('entry-prefix.ts', 'else if (next !== undefined) commands.push(...overdueKeysAt(revision, applied))', ''),
    ],
    suites: [CAMPAIGN],
    beyondSimulation,
  },
  {
    id: 'B6',
    what: 'a restore gives every timer its full TTL again',
    patches: [
      {
        file: 'src/kv/execution/entry-timers.ts',
        find: 'if (clusterVersion < SINCE.overdueKeys) this.#totals',
        replace: 'if (clusterVersion > 0) this.#totals',
      },
    ],
    suites: [CAMPAIGN],
    beyondSimulation,
  },
]
