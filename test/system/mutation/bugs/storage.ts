// Bugs in storage: the log, the vote file, the state database, snapshots.
import type { Bug, Patch } from '../bug.ts'

const wal = (file: string, find: string, replace: string): Patch => ({ file: `src/storage/wal/${file}`, find, replace })
const state = (file: string, find: string, replace: string): Patch => ({
  file: `src/storage/state-db/${file}`,
  find,
  replace,
})

const CRASH = 'test/storage/wal/crash.slow.test.ts'
const CORRUPTION = 'test/storage/wal/corruption.test.ts'
const STATE = 'test/storage/state-db/state-storage.test.ts'
const SNAPSHOT = 'test/storage/state-db/snapshot.test.ts'
const COUNTS = 'test/storage/state-db/applied-counts.isolated.test.ts'
const INDEX = 'test/storage/state-db/pointer-index.test.ts'
const RACES = 'test/storage/state-db/index-races.test.ts'
const OPENING = 'test/storage/state-db/opening.test.ts'
const MONITOR = 'test/storage/file-monitor.slow.test.ts'
const REAL_FILES = 'it has no real files and no LevelDB'
const SWEEP = 'test/system/crash-sweep/sweep.test.ts'

export const STORAGE_BUGS: readonly Bug[] = [
  {
    id: 'E2',
    what: 'term and vote are lost with the segment that held them',
    patches: [
      wal('raft-log.ts', '      await this.#voteFile.write(this.#hardState)\n', '      void 0\n'),
      wal(
        'raft-log.ts',
        '      hardState: this.#hardState,\n      marker',
        '      hardState: { term: 0, votedFor: undefined, commitIndex: 0 },\n      marker',
      ),
    ],
    suites: [CRASH, SWEEP],
  },
  {
    id: 'L3',
    what: 'hard state, truncation and entries of one append are separate writes',
    patches: [
      wal(
        'raft-log.ts',
        'return this.#write(records).catch',
        'return (async () => { for (const record of records) await this.#write([record]) })().catch',
      ),
    ],
    suites: [CRASH],
  },
  {
    id: 'D1',
    what: 'the log is written without waiting for the disk',
    patches: [
      wal('segment-files.ts', "{ mode: 'update', isDurable: true }", "{ mode: 'update', isDurable: false }"),
      wal(
        'recovery.ts',
        "const handle = await this.#fileSystem.open(path, { mode: 'update', isDurable: true })\n    this.#handles",
        "const handle = await this.#fileSystem.open(path, { mode: 'update', isDurable: false })\n    this.#handles",
      ),
    ],
    suites: [CRASH, SWEEP],
  },
  {
    id: 'D3',
    what: 'a log continues after a failed sync',
    patches: [wal('raft-log.ts', 'if (this.#failure !== undefined) return Promise.reject(this.#failure)\n', '')],
    suites: ['test/storage/wal/disk-use.test.ts'],
    beyondSimulation: 'the driver stops at the first failure and makes no further calls',
  },
  {
    id: 'D4',
    what: 'an incomplete last write is accepted',
    patches: [
      wal('frame.ts', 'return chainedChecksum(body, chain) === header.bodyChecksum ? body : undefined', 'return body'),
    ],
    suites: [CRASH, SWEEP],
  },
  {
    id: 'D5a',
    what: 'frames that are read back are not verified',
    patches: [
      wal('frame.ts', 'return chainedChecksum(body, chain) === header.bodyChecksum ? body : undefined', 'return body'),
    ],
    suites: [CORRUPTION],
  },
  {
    id: 'D5b',
    what: 'a corrupt frame before intact ones is removed like a torn write',
    patches: [
      wal(
        'recovery.ts',
        'if (highest > expected) throw corruptWriteError',
        'if (highest > expected + 1e9) throw corruptWriteError',
      ),
    ],
    suites: [CORRUPTION],
  },
  {
    id: 'D5c',
    what: 'the checksum of stored values is not verified',
    patches: [
      state(
        'format/stored-value.ts',
        'const found = crc32(stored, crc32(key), 0, end)',
        'const found = stored.readUInt32LE(end)',
      ),
    ],
    suites: ['test/storage/state-db/corruption.test.ts'],
    beyondSimulation: 'its database never corrupts a value',
  },
  {
    id: 'D8a',
    what: 'a full disk is ignored by the log',
    patches: [
      wal(
        'raft-log.ts',
        '#onWriteFailed = (error: unknown): never => {\n',
        "#onWriteFailed = (error: unknown): void => {\n    if (String(error).includes('ENOSPC')) return\n",
      ),
    ],
    suites: ['test/storage/wal/disk-use.test.ts'],
  },
  {
    id: 'A1',
    what: 'the applied index is written separately from the data',
    patches: [
      state(
        'table/write-behind.ts',
        'await limiter.run(() => batch.write())\n    if (lastPart',
        'const apart = engine.batch()\n    if (generation.meta !== undefined) {\n      beginValue(this.#writer.reset())\n      writeMeta(this.#writer, generation.meta)\n      apart.put(META_KEY.applied, sealValue(this.#writer, META_KEY.applied))\n    }\n    await limiter.run(() => apart.write())\n    await limiter.run(() => batch.write())\n    if (lastPart',
      ),
    ],
    suites: ['test/storage/state-db/state-db.test.ts', SWEEP],
  },
  {
    id: 'S1a',
    what: 'a received state is not compared with its digest',
    patches: [
      state('snapshots/snapshot-receiver.ts', 'if (difference !== undefined) throw', 'if (difference === "") throw'),
      state(
        'snapshots/state-check.ts',
        'if (this.#keys === liveKeys && equalHash(this.#sum.value, digest.live)) return',
        'if (this.#keys >= 0) return',
      ),
    ],
    suites: [SNAPSHOT],
    narrowedTo: 'do not add up to the digest',
  },
  {
    id: 'S2a',
    what: 'the pointer file is renamed before its content is durable',
    patches: [state('disk/pointer-file.ts', '      await handle.sync()\n', '')],
    suites: [STATE, SWEEP],
  },
  {
    id: 'S2b',
    what: "the pointer file's new name is not made durable",
    patches: [
      state(
        'disk/pointer-file.ts',
        'this.path)\n    await this.#fileSystem.syncDirectory(this.#directory)\n  }\n}',
        'this.path)\n  }\n}',
      ),
    ],
    suites: [STATE, SWEEP],
  },
  {
    id: 'S6',
    what: 'a snapshot includes changes made after it was opened',
    patches: [state('opening.ts', 'return { engine: copied, where', 'return { engine, where')],
    suites: [SNAPSHOT],
  },
  {
    id: 'D17a',
    what: 'a read of the database may overlap several writes, and LevelDB confuses the versions of a key',
    patches: [state('disk/read-fence.ts', '      await this.#older.over()\n', '')],
    suites: ['test/storage/state-db/read-fence.quick.test.ts'],
  },
  {
    id: 'D17b',
    what: 'an old version of a pointer is not detected after a start',
    patches: [state('startup-scan.ts', 'if (this.#keys === meta.liveKeys &&', 'if (this.#keys >= 0 ||')],
    suites: ['test/storage/state-db/startup-scan.test.ts'],
    beyondSimulation: 'its database never loses a version',
  },
  {
    id: 'D17c',
    what: 'history is removed that an open view still needs',
    patches: [
      state('history/history-remover.ts', 'persistedRevision() + 1, views.oldestRevision)', 'persistedRevision() + 1)'),
    ],
    suites: ['test/storage/state-db/view.test.ts'],
  },
  {
    id: 'D17d',
    what: 'a view loses a key that was deleted, compacted and written again after the view was opened',
    patches: [state('reads/open-views.ts', 'if (this.#views.size > 0 && before', 'if (this.#views.size < 0 && before')],
    suites: ['test/storage/state-db/open-views.test.ts'],
  },
  {
    id: 'D17e',
    what: 'a page still counts a deleted key that had no entry',
    patches: [
      state(
        'pointers/pointer-index.ts',
        'if (version === 0) page.missingLive--',
        'if (version < 0) page.missingLive--',
      ),
    ],
    suites: [INDEX],
  },
  {
    id: 'D17f',
    what: 'the index evicts a key that is not on disk yet',
    patches: [state('pointers/index-page.ts', '(isNew && revision > settled)', '(isNew && revision < 0)')],
    suites: [INDEX],
  },
  {
    id: 'D17g',
    what: 'a load of the index uses rows that the table has replaced',
    patches: [state('state-db.ts', '?? table.find(key, mark)', '?? (mark < 0 ? table.find(key) : undefined)')],
    suites: [INDEX],
  },
  {
    id: 'D17h',
    what: 'the index evicts a key that a load in progress does not see',
    patches: [state('pointers/pointer-index.ts', 'this.#loads[0] ?? this.#options', 'this.#options')],
    suites: [RACES],
  },
  {
    id: 'D17i',
    what: 'removing a tombstone drops the key that a flushed entry has created again',
    patches: [
      state('pointers/pointer-index.ts', 'found.pointerAt) <= committed', 'found.pointerAt) <= committed + Infinity'),
    ],
    suites: [RACES],
  },
  {
    id: 'D17j',
    what: 'a view that is opened during an entry loses a key that the entry compacts and creates again',
    patches: [state('staging.ts', 'views.add(this.#pendingView)', 'void views')],
    suites: [RACES],
  },
  {
    id: 'D17k',
    what: 'a copied page shows a change after its revision',
    patches: [state('reads/copied-entries.ts', 'modRevision > revision ||', '')],
    suites: [INDEX],
  },
  {
    id: 'D17l',
    what: 'each part of a split page claims all of its missing keys',
    patches: [state('pointers/index-page.ts', 'live === 0 || parts.length === 1 ? live : UNKNOWN', 'live')],
    suites: [INDEX],
  },
  {
    id: 'D17m',
    what: 'a past listing skips a page whose keys were deleted without having entries',
    patches: [
      state('pointers/pointer-index.ts', 'page.missingNewest = revisionOfPointerAt(', 'void revisionOfPointerAt('),
    ],
    suites: [INDEX],
  },
  {
    id: 'D17s',
    what: 'a reader of the index misses the buffered changes',
    patches: [state('pointers/pointer-index.ts', 'this.#changes.flush()', 'void this.#changes')],
    suites: [INDEX],
  },
  {
    id: 'D17n',
    what: 'a listing caches a record that has been replaced during its read',
    patches: [state('reads/state-reader.ts', 'isSameChange(latest, at) ?', 'latest ?')],
    suites: [INDEX],
  },
  {
    id: 'D17o',
    what: 'a count in apply misses the staged changes of its entry',
    patches: [state('staging.ts', 'growth += growthOf(range, record)', 'void record')],
    suites: [COUNTS],
  },
  {
    id: 'D17p',
    what: 'a load of the index misses the changes that the entry being applied has flushed',
    patches: [state('state-db.ts', 'this.#staging.flushed?.find(key) ?? table', 'table')],
    suites: [INDEX],
  },
  {
    id: 'D17q',
    what: 'a count in apply stops too early after its entry has deleted keys',
    patches: [state('staging.ts', 'keysMax: keysMax - growth', 'keysMax')],
    suites: [COUNTS],
  },
  {
    id: 'D17r',
    what: 'a search in a page starts at an offset from before a removal',
    patches: [
      state('pointers/pointer-list.ts', 'entryEnd(bytes, at)\n    written.list = undefined', 'entryEnd(bytes, at)'),
    ],
    suites: ['test/storage/state-db/pointer-list.test.ts'],
  },
  {
    id: 'A19',
    what: 'old records are dropped before the progress of their removal is on disk',
    patches: [
      state(
        'history/history-remover.ts',
        'written({ removal }: Generation)',
        'written({ nextRemoval: removal }: Generation)',
      ),
    ],
    suites: ['test/storage/state-db/two-databases.test.ts'],
  },
  {
    id: 'A20',
    what: 'the oldest record that is still needed is dropped with its partition',
    patches: [
      state('history/history-walk.ts', 'let next = 0; next < dropped.count', 'let next = 1; next < dropped.count'),
    ],
    suites: ['test/storage/state-db/two-databases.test.ts'],
  },
  {
    id: 'D18a',
    what: 'a node keeps acknowledging writes after its directory was replaced by a copy',
    patches: [
      {
        file: 'src/storage/monitored-file.ts',
        find: 'now.dev !== opened.dev || now.ino !== opened.ino',
        replace: 'false',
      },
    ],
    suites: [MONITOR],
    narrowedTo: 'an open file',
    beyondSimulation: REAL_FILES,
  },
  {
    id: 'D18b',
    what: 'a database whose SSTables were deleted counts as complete',
    patches: [state('disk/leveldb-files.ts', 'absent.find((name) => after.has(name))', 'undefined')],
    suites: [MONITOR],
    narrowedTo: 'has lost its SSTables',
    beyondSimulation: REAL_FILES,
  },
  {
    id: 'D19',
    what: 'a state whose first manifest was never synced counts as created',
    patches: [state('disk/leveldb-store.ts', '(await currentManifest(where)) === UNSYNCED_MANIFEST', 'false')],
    suites: ['test/storage/state-db/engine.quick.test.ts'],
    narrowedTo: 'power failure',
    beyondSimulation: REAL_FILES,
  },
  {
    id: 'D30a',
    what: 'a log that LevelDB could not read is deleted',
    patches: [state('disk/leveldb-logs.ts', 'if (mustRestore)', 'if (false)')],
    suites: [OPENING],
    narrowedTo: 'cannot be',
    beyondSimulation: REAL_FILES,
  },
  {
    id: 'D30b',
    what: 'an obsolete log of LevelDB is replayed after a failed read',
    patches: [state('disk/leveldb-logs.ts', ' && parseInt(name) >= logNumber', '')],
    suites: [OPENING],
    narrowedTo: 'obsolete',
    beyondSimulation: REAL_FILES,
  },
  {
    id: 'D31a',
    what: 'damage in the middle of a manifest is repaired as a torn end',
    patches: [state('disk/torn-manifest.ts', ' && !hasRecordFrom(bytes, end + HEADER_BYTES)', '')],
    suites: [OPENING],
    narrowedTo: 'intact record follows',
    beyondSimulation: REAL_FILES,
  },
  {
    id: 'D31b',
    what: 'a durable record of a manifest is removed as torn',
    patches: [state('disk/torn-manifest.ts', 'hasFiles && ', '')],
    suites: [OPENING],
    narrowedTo: 'was durable',
    beyondSimulation: REAL_FILES,
  },
  {
    id: 'D31c',
    what: 'a repaired state is not verified',
    patches: [state('torn-state.ts', 'await verifyStored(store, copy, where, options)', '{ index: 2, term: 1 }')],
    suites: [OPENING],
    narrowedTo: 'damaged too',
    beyondSimulation: REAL_FILES,
  },
  {
    id: 'D31d',
    what: 'a repaired state is not compared with the Raft log',
    patches: [state('torn-state.ts', '(await isInLog?.(applied)) === false', 'false')],
    suites: [OPENING],
    narrowedTo: 'Raft log',
    beyondSimulation: REAL_FILES,
  },
]
