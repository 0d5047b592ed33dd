// Bugs in the data model: sessions, leases, locks, transactions and watches.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

export const DATA_MODEL_BUGS: readonly Bug[] = [
  {
    id: 'A2',
    what: 'a retried write is applied twice',
    patches: [src('kv/execution/deduplicator.ts', "if (result !== undefined) return { kind: 'replayed', result }", '')],
    suites: ['test/kv/coordination.slow.test.ts', 'test/node/cluster-locks.slow.test.ts'],
  },
  {
    id: 'A3a',
    what: 'stored session results are lost when a state is opened',
    patches: [
      src('kv/tables/coordination-tables.ts', 'this.sessions.loadResults(session, page)', 'void [session, page]'),
    ],
    suites: ['test/kv/state-machine-model.slow.test.ts', 'test/node/cluster-locks.slow.test.ts'],
  },
  {
    id: 'A3b',
    what: 'sessions are missing in a snapshot',
    patches: [src('storage/state-db/snapshots/snapshot-format.ts', "  [KEYSPACE.sessions, 'rows'],\n", '')],
    suites: ['test/storage/state-db/rows.test.ts'],
  },
  {
    id: 'A5a',
    what: 'the keys of a lease are deleted in the order of a Set',
    patches: [
      src(
        'kv/execution/coordination-commands.ts',
        'const found = [...lease.keys].sort()',
        'const found = [...lease.keys]',
      ),
    ],
    suites: ['test/kv/coordination.slow.test.ts'],
  },
  {
    id: 'A5b',
    what: 'a scan in a transaction returns its own puts in Set order',
    patches: [src('kv/execution/txn.ts', 'due.length)].sort(order)', 'due.length)]')],
    suites: ['test/kv/state-machine-model.slow.test.ts', 'test/kv/txn.slow.test.ts'],
  },
  {
    id: 'A7',
    what: 'a leader counts time during which it was paused or others led',
    patches: [
      src(
        'node/time/cluster-clock.ts',
        'Math.min(Math.max(Math.min(nowMs, this.#countsUntilMs) - this.#countedAtMs, 0), this.#stepMsMax)',
        'Math.max(nowMs - this.#countedAtMs, 0)',
      ),
      src('node/time/cluster-clock.ts', 'if (term === this.#term) this.#timeMs +=', 'this.#timeMs +='),
    ],
    suites: ['test/node/expiry.slow.test.ts'],
  },
  {
    id: 'A7b',
    what: 'a re-elected leader continues from the time that it counted while partitioned',
    patches: [
      src(
        'node/time/cluster-clock.ts',
        '    this.#timeMs = timeMs\n    this.#countedAtMs = nowMs\n',
        '    this.atLeast(timeMs)\n',
      ),
    ],
    suites: ['test/node/expiry.slow.test.ts'],
  },
  {
    id: 'A7c',
    what: 'a new leader continues from the time in the log instead of its own count',
    patches: [src('node/services.ts', '    if (lastIndex !== undefined) this.#view.countTime(lastIndex)\n', '')],
    suites: ['test/node/expiry.slow.test.ts'],
    narrowedTo: 'however often leadership is transferred',
    beyondSimulation: 'it checks that leases expire, but not how late',
  },
  {
    id: 'A8',
    what: 'a lease expires although it was renewed after the leader found it due',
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
    suites: ['test/kv/coordination.slow.test.ts', 'test/kv/state-machine-model.slow.test.ts'],
  },
  {
    id: 'A15',
    what: 'a released lock issues low fencing tokens again',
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
    id: 'A31',
    what: 'a waiter reports the lock as held without claiming it, and can then be passed over',
    patches: [src('client/coordination/lock-queue.ts', 'token !== undefined && entry.mustClaim', 'false')],
    suites: ['test/client/silent-waiters.test.ts'],
    narrowedTo: 'keeps its position',
  },
  {
    id: 'A32',
    what: 'a silent waiter keeps its turn for its whole TTL',
    patches: [src('kv/tables/lock-table.ts', 'expiresAtMs - ttlMs + WAITER_SILENCE_MS', 'expiresAtMs')],
    suites: ['test/kv/state-machine-model.slow.test.ts'],
  },
  {
    id: 'A33',
    what: 'a put renews the lease of a value that another write has changed',
    patches: [src('kv/execution/key-commands.ts', 'this.#leases.forgetValue(lease)', '')],
    suites: ['test/kv/value-rules.test.ts'],
  },
  {
    id: 'A16',
    what: 'a fetched record is dropped when a later step of the transaction needs only its pointer',
    patches: [
      src(
        'storage/state-db/staging.ts',
        'if (held === undefined || !isFullyLoaded(held))',
        'if (held === undefined || held !== undefined)',
      ),
    ],
    suites: ['test/storage/state-db/state-db.test.ts'],
    narrowedTo: 'asks for the pointer alone',
  },
  {
    id: 'A17',
    what: 'all results of an entry are dropped when the first is acknowledged',
    patches: [src('kv/tables/session-table.ts', 'if (page.left > 0) return true', 'if (page.left < 0) return true')],
    suites: ['test/kv/result-page.test.ts'],
  },
  {
    id: 'A18',
    what: 'the older pointer wins for a key that is deleted, compacted and recreated within one batch',
    patches: [
      src(
        'storage/state-db/table/generation-encoder.ts',
        'let change = 0; change < changes.count; change++) {\n    if (changes.isReplaced',
        'let change = changes.count - 1; change >= 0; change--) {\n    if (changes.isReplaced',
      ),
    ],
    suites: ['test/storage/state-db/table.quick.test.ts'],
    narrowedTo: 'the latest pointer last',
  },
  {
    id: 'A21',
    what: 'a lock observer sees a holder from a partially applied entry',
    patches: [
      src('node/locks.ts', 'soon(() => {\n      this.#port.betweenEntries(', 'soon(() => {\n      ;[true].forEach('),
    ],
    suites: ['test/node/locks.test.ts'],
  },
  {
    id: 'A22',
    what: 'a limited read in a transaction returns too few keys after individual deletions',
    patches: [src('kv/execution/txn-plan.ts', 'KV_LIMITS.commandKeysMax : 1\n', 'KV_LIMITS.commandKeysMax : 0\n')],
    suites: ['test/kv/txn.slow.test.ts'],
  },
  {
    id: 'A23',
    what: 'a lock waiter is not notified of the holder in an installed snapshot',
    patches: [src('node/services.ts', '    this.locks.onInstalled()\n', '')],
    suites: ['test/node/cluster-locks.slow.test.ts'],
    narrowedTo: 'snapshot',
  },
  {
    id: 'A27',
    what: 'retained versions are removed with the history',
    patches: [src('storage/state-db/disk/purge-list.ts', ' && retentionStep?.keepsReplaced !== true', '')],
    suites: ['test/storage/state-db/retained-versions.test.ts'],
    narrowedTo: 'over memory',
  },
  {
    id: 'W2',
    what: 'a watch has a gap after a snapshot',
    patches: [src('node/watches/watch-hub.ts', 'const before = this.#revision', 'const before = meta.revision')],
    suites: ['test/node/watch-slow.test.ts', 'test/node/cluster-reads.slow.test.ts'],
  },
  {
    id: 'W3',
    what: 'a watch that starts at a future revision gets old events',
    patches: [
      src(
        'node/watches/watcher.ts',
        '    if (revision <= this.#position) return\n    if (this.#stage',
        '    if (this.#stage',
      ),
    ],
    suites: ['test/node/watch.slow.test.ts'],
  },
  {
    id: 'A26',
    what: 'an ordered read in a transaction fetches no values for keys that move into its limit',
    patches: [src('kv/execution/txn-plan.ts', 'find.limit + this.#operations', 'find.limit')],
    suites: ['test/kv/txn.slow.test.ts'],
  },
  {
    id: 'A28',
    what: "a lock's join has no session number, so a late duplicate takes the lock again",
    patches: [
      src('client/coordination/lock-queue.ts', '    this.#ticket ??= await this.#takeTicket(supervisor)\n', ''),
    ],
    suites: ['test/system/simulation/late-join.test.ts'],
  },
  {
    id: 'A29',
    what: 'a restarted node ignores the cluster time that it has saved',
    patches: [src('node/time/time-checkpoints.ts', '  if (saved === undefined) return 0\n', '  return 0\n')],
    suites: ['test/system/simulation/seeds.test.ts', 'test/node/time-checkpoints.slow.test.ts'],
    narrowedTo: '--idle',
  },
]
