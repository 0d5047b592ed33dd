// Bugs in timers, which are the leases of long TTLs and are stored on disk.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

const SIMULATION = { suites: ['test/system/simulation/seeds.test.ts'], narrowedTo: 'with timers' }

export const TIMER_BUGS: readonly Bug[] = [
  {
    id: 'A37',
    what: 'apply does not check the expiry again, so a timer that was renewed after the scan expires early',
    patches: [
      src(
        'kv/execution/entry-timers.ts',
        'if (expiresAtMs <= nowMs) return timer.key',
        'if (nowMs >= 0) return timer.key',
      ),
    ],
    ...SIMULATION,
  },
  {
    id: 'A38',
    what: 'the cache keeps a removed timer, which can then be renewed',
    patches: [
      src('storage/state-db/cache/timer-cache.ts', 'if (this.#find(number) !== undefined) this.#slots[slot] = 0', ''),
    ],
    ...SIMULATION,
  },
  {
    id: 'A39',
    what: 'the leader overlooks a new timer that expires before the first known one',
    patches: [src('storage/state-db/reads/timer-reader.ts', 'else if (key < this.#firstRow) this.#setFirst(key)', '')],
    ...SIMULATION,
  },
  {
    id: 'A40',
    what: 'a write does not expire its overdue key first, so a counter continues',
    patches: [
      src(
        'kv/execution/entry-execution.ts',
        'if (rejected === undefined) expireOverdueKeys(command, this.#commands)',
        '',
      ),
    ],
    suites: ['test/system/crash-sweep/sweep.test.ts', 'test/system/simulation/seeds.test.ts'],
    narrowedTo: 'a single node',
  },
  {
    id: 'A41',
    what: 'a touch revives an overdue key',
    patches: [
      src(
        'kv/execution/key-commands.ts',
        'stored === undefined || this.timers.isOverdue(stored) ? undefined : stored',
        'stored',
      ),
    ],
    ...SIMULATION,
  },
  {
    id: 'R17',
    what: 'a get returns an overdue key',
    patches: [src('node/reads/reads.ts', 'expired.size === 0 ? result : { ...result, entry: undefined }', 'result')],
    ...SIMULATION,
  },
  {
    id: 'R18',
    what: 'reads omit a key 50 ms before it expires',
    patches: [src('node/reads/expiries.ts', 'entry.expiresAtMs <= throughMs', 'entry.expiresAtMs <= throughMs + 50')],
    ...SIMULATION,
  },
  {
    id: 'S11',
    what: 'a snapshot omits the timers',
    patches: [src('storage/state-db/snapshots/snapshot-format.ts', "  [KEYSPACE.timers, 'rows'],\n", '')],
    suites: ['test/system/crash-sweep/sweep.test.ts', 'test/system/simulation/seeds.test.ts'],
    narrowedTo: 'a leader cut off',
  },
]
