// Bugs in the data model: sessions, leases, locks, transactions and watches.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

export const DATA_MODEL_BUGS: readonly Bug[] = [
  {
    id: 'A2',
    what: 'a repeated write applies twice',
    isStarred: true,
    patches: [src('kv/execution/deduplicator.ts', "if (result !== undefined) return { kind: 'replayed', result }", '')],
    suites: ['test/kv/coordination.test.ts', 'test/node/cluster-locks.test.ts'],
  },
  {
    id: 'A3a',
    what: 'what sessions remember is lost when a state is opened',
    isStarred: true,
    patches: [
      src(
        'kv/tables/coordination-tables.ts',
        'this.sessions.loadResults(parsed.session, parsed.index, row, Buffer.from(value))',
        'void [parsed.index, value, row]',
      ),
    ],
    suites: ['test/kv/state-machine-model.test.ts', 'test/node/cluster-locks.test.ts'],
  },
  {
    id: 'A3b',
    what: 'sessions are missing in a snapshot',
    isStarred: true,
    patches: [src('storage/state-db/snapshots/snapshot-format.ts', "  [KEYSPACE.sessions, 'rows'],\n", '')],
    suites: ['test/storage/state-db/rows.test.ts'],
  },
  {
    id: 'A5a',
    what: 'the keys of a lease are deleted in the order of a Set',
    isStarred: true,
    patches: [
      src(
        'kv/execution/coordination-commands.ts',
        'const found = [...lease.keys].sort()',
        'const found = [...lease.keys]',
      ),
    ],
    suites: ['test/kv/coordination.test.ts'],
  },
  {
    id: 'A5b',
    what: 'a scan in a transaction shows what it put in the order of a Set',
    patches: [src('kv/execution/key-writer.ts', 'const inOrder = [...keys].sort()', 'const inOrder = [...keys]')],
    suites: ['test/kv/state-machine-model.test.ts', 'test/kv/txn.test.ts'],
  },
  {
    id: 'A7',
    what: 'a leader counts the time that it slept, or that others led',
    isStarred: true,
    patches: [
      src(
        'node/time/cluster-clock.ts',
        'Math.min(Math.max(nowMs - this.#countedAtMs, 0), this.#stepMsMax)',
        'Math.max(nowMs - this.#countedAtMs, 0)',
      ),
      src('node/time/cluster-clock.ts', 'if (term === this.#term) this.#timeMs +=', 'this.#timeMs +='),
    ],
    suites: ['test/node/expiry.test.ts'],
  },
  {
    id: 'A7b',
    what: 'a node that leads again goes on from what it had counted while it was cut off',
    patches: [
      src(
        'node/time/cluster-clock.ts',
        '    this.#timeMs = timeMs\n    this.#countedAtMs = nowMs\n',
        '    this.atLeast(timeMs)\n',
      ),
    ],
    suites: ['test/node/expiry.test.ts'],
  },
  {
    id: 'A7c',
    what: 'a new leader counts from what the log says, not from what it has heard of the last one',
    isStarred: true,
    patches: [
      src('node/services.ts', '  onLeaderHeard(): void {\n    this.#view.countTime()\n', '  onLeaderHeard(): void {\n'),
    ],
    suites: ['test/node/expiry.test.ts'],
    narrowedTo: 'however often leadership is handed over',
    beyondSimulation: 'it looks whether leases end, not how late',
  },
  {
    id: 'A8',
    what: 'a lease ends though it was kept alive after the leader had found it due',
    isStarred: true,
    patches: [
      src(
        'kv/execution/coordination-commands.ts',
        'lease === undefined || lease.expiresAtMs > this.#nowMs || due',
        'lease === undefined || due',
      ),
      src(
        'kv/execution/coordination-commands.ts',
        '      if (lease.expiresAtMs > this.#nowMs) continue\n      yield* this.#removeLease',
        '      yield* this.#removeLease',
      ),
    ],
    suites: ['test/kv/coordination.test.ts', 'test/kv/state-machine-model.test.ts'],
  },
  {
    id: 'A15',
    what: 'a lock that was free gives out small tokens again',
    isStarred: true,
    patches: [
      src(
        'kv/execution/coordination-commands.ts',
        'const token = ++this.#lastToken',
        'const token = (locks.queue(kind, name).at(-1)?.token ?? 0) + 1',
      ),
    ],
    suites: ['test/kv/lock-tokens.test.ts'],
  },
  {
    id: 'A16',
    what: 'a record that a transaction has fetched is let go when a later step asks for its pointer alone',
    isStarred: true,
    patches: [
      src(
        'storage/state-db/staging.ts',
        'if (held === undefined || !isFullyLoaded(held)) this.#known.set',
        'if (held === undefined || held !== undefined) this.#known.set',
      ),
    ],
    suites: ['test/storage/state-db/state-db.test.ts'],
    narrowedTo: 'asks for the pointer alone',
  },
  {
    id: 'A17',
    what: 'the answers of an entry are forgotten with the first one that is acknowledged',
    isStarred: true,
    patches: [src('kv/tables/session-table.ts', 'if (page.left > 0) return true', 'if (page.left < 0) return true')],
    suites: ['test/kv/result-page.test.ts'],
  },
  {
    id: 'A18',
    what: 'of a key that was deleted, compacted and written anew within a batch the older pointer may be the one that stays',
    isStarred: true,
    patches: [
      src(
        'storage/state-db/table/generation-encoder.ts',
        'let change = 0; change < changes.count; change++) {\n    if (changes.isReplaced',
        'let change = changes.count - 1; change >= 0; change--) {\n    if (changes.isReplaced',
      ),
    ],
    suites: ['test/storage/state-db/table.test.ts'],
    narrowedTo: 'the latest pointer last',
  },
  {
    id: 'A21',
    what: 'an observer of a lock is told of a holder by an entry that is applied in part',
    isStarred: true,
    patches: [
      src('node/locks.ts', 'soon(() => {\n      this.#port.betweenEntries(', 'soon(() => {\n      ;[true].forEach('),
    ],
    suites: ['test/node/locks.test.ts'],
  },
  {
    id: 'A22',
    what: 'a limited read in a transaction comes up short behind keys that were deleted one by one',
    patches: [src('kv/execution/txn-plan.ts', 'KV_LIMITS.commandKeysMax : 1\n', 'KV_LIMITS.commandKeysMax : 0\n')],
    suites: ['test/kv/txn.test.ts'],
  },
  {
    id: 'A23',
    what: 'who waits for a lock is not told of the holder that a received state has',
    patches: [src('node/services.ts', '    this.locks.onInstalled()\n', '')],
    suites: ['test/node/cluster-locks.test.ts'],
    narrowedTo: 'with the state it receives',
  },
  {
    id: 'A27',
    what: 'the last values of a key go with the history',
    isStarred: true,
    patches: [src('storage/state-db/disk/purge-list.ts', ' && pastStep?.keepsReplaced !== true', '')],
    suites: ['test/storage/state-db/retained-versions.test.ts'],
    narrowedTo: 'over memory',
  },
  {
    id: 'W2',
    what: 'a watch has a gap after a snapshot',
    isStarred: true,
    patches: [src('node/watches/watch-hub.ts', 'const before = this.#revision', 'const before = meta.revision')],
    suites: ['test/node/watch-slow.test.ts', 'test/node/cluster-reads.test.ts'],
  },
  {
    id: 'W3',
    what: 'a watch from the future gets old events',
    isStarred: true,
    patches: [
      src(
        'node/watches/watcher.ts',
        '    if (revision <= this.#position) return\n    if (this.#stage',
        '    if (this.#stage',
      ),
    ],
    suites: ['test/node/watch.test.ts'],
  },
  {
    id: 'A26',
    what: 'a read in order inside a transaction fetches no values for keys that move up',
    patches: [src('kv/execution/txn-plan.ts', 'find.limit + this.#operations', 'find.limit')],
    suites: ['test/kv/txn.test.ts'],
  },
]
