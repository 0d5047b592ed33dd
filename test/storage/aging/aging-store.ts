// The real state machine on real LevelDB, with the leader's expiry and compaction. All sizes are the defaults divided
// by SCALE, and time passes that much faster.
import { SCALE } from './scale.ts'
import { setImmediate as turn, setTimeout as sleep } from 'node:timers/promises'
import { DEFAULT_RETENTION } from '../../../src/kv/index.ts'
import { timerId } from '../../../src/kv/tables/timer-rows.ts'
import { Applier } from '../../../src/node/driver/applier.ts'
import { HistoryLimits } from '../../../src/node/time/history-limits.ts'
import { LEVELDB_DEFAULTS } from '../../../src/storage/state-db/disk/leveldb-options.ts'
import { PARTITION_LIMITS } from '../../../src/storage/state-db/history/partition-rule.ts'
import { WALL_MS } from '../../../src/testing/memory-member.ts'
import { entryOf, KV_OPTIONS } from '../state-db/applied-state.ts'
import { MiB } from '../state-db/overwrites.ts'
import { quiet, realClock } from '../state-db/support.ts'

const divided = (limits) => Object.fromEntries(Object.entries(limits).map(([name, limit]) => [name, limit / SCALE]))

const { recordsBufferSize, mainBufferSize, maxFileSize } = LEVELDB_DEFAULTS
const RETENTION = { ...divided(DEFAULT_RETENTION), ageMs: DEFAULT_RETENTION.ageMs }
const LIMITS = {
  ...divided({ cacheBytesMax: 128 * MiB, indexSpareBytes: 4 * MiB, tableBytesMax: 32 * MiB, batchBytes: 4 * MiB }),
  // On a busy machine, shorter delays would only multiply the number of batches.
  batchDelayMs: 100 * SCALE,
  smallBatchDelayMs: 0,
  partitions: divided(PARTITION_LIMITS),
  // LevelDB's files have at least 1 MiB.
  leveldb: { ...divided({ recordsBufferSize, mainBufferSize }), maxFileSize: Math.max(MiB, maxFileSize / SCALE) },
}

/** Identifies the only timer that `settle` ignores. On a busy machine, a pause within a pass can be even longer. */
const SMALL_PORTION_DELAY_MS = 60_000

/** A scan for due timers reads hundreds of rows. Like the leader, the store lets several entries share one. */
const EXPIRY_DELAY_MS = 500 * SCALE

/** What a stored value counts as in the formula of docs/operations/sizing.md. */
const sizeOf = ({ key, value }) => (value?.length ?? 0) + 2 * key.length + 150

export class AgingStore {
  warnings = []
  /** The `data` of the formula. */
  dataBytes = 0
  #keys = new Map()
  /** The bytes written up to the end of each entry in the history, oldest first. */
  #written = [{ revision: 0, bytes: 0 }]
  #fixture
  #history
  #applied
  #timeMs = 0
  #pendingCallbacks = 0

  constructor(fixture) {
    this.#fixture = fixture
  }

  /** The `history` of the formula. */
  get historyBytes() {
    return this.#written.at(-1).bytes - this.#written[0].bytes
  }

  async open(limits = {}) {
    const logger = { ...quiet, warn: (_fields, text) => this.warnings.push(text) }
    const clock = { now: () => realClock.now() * SCALE, after: this.#after, soon: this.#soon }
    this.store = (await this.#fixture.open({ ...KV_OPTIONS, ...LIMITS, ...limits, clock, logger })).current
    this.#history = new HistoryLimits(RETENTION, this.store, () => WALL_MS + this.#timeMs)
    this.applier = new Applier(realClock, this.store, {
      awaitedBytes: () => Infinity,
      onApplied: (applied) => this.#applied.resolve(applied),
      onProgress: () => {},
      fail: (error) => this.#applied.reject(error),
    })
  }

  async restart() {
    await this.store.close()
    await this.open()
  }

  /** Applies the commands as one entry, at a rate of 1,000 per second before scaling. Returns their results. */
  async run(commands) {
    this.#timeMs += commands.length * SCALE
    const results = await this.#apply(commands)
    for (let due; (due = this.applier.coordination.due(this.#timeMs));) await this.#apply([due])
    await this.#expireTimers()
    const revision = this.#history.target()
    if (revision !== undefined) {
      await this.#apply([{ op: 'compact', revision, keepsVersions: true }])
      this.store.removeHistory(revision)
      while (this.#written[1]?.revision <= revision) this.#written.shift()
    }
    await turn()
    return results
  }

  /** Waits until the background work is done, except for the small portions of history that may wait for a minute. */
  async settle() {
    for (let idleChecks = 0; idleChecks < 3;) {
      await sleep(5)
      idleChecks = this.#pendingCallbacks === 0 && this.store.oldestDiskCall === undefined ? idleChecks + 1 : 0
    }
  }

  async #expireTimers() {
    const { timers } = this.store
    while (timers.nextExpiryMs + EXPIRY_DELAY_MS <= this.#timeMs) {
      const due = (await timers.first(250)).filter(({ expiresAtMs }) => expiresAtMs <= this.#timeMs)
      if (due.length > 0) await this.#apply([{ op: 'expire-timers', leases: due.map(({ number }) => timerId(number)) }])
    }
  }

  async #apply(commands) {
    this.#applied = Promise.withResolvers()
    const data = entryOf(commands, this.#timeMs, { wallMs: WALL_MS + this.#timeMs })
    this.applier.enqueue([{ term: 1, index: this.store.meta.index + 1, kind: 'normal', data }])
    const { meta, changes, omittedBytes, results } = await this.#applied.promise
    if (omittedBytes > 0) throw new Error('an entry is too large to report its changes')
    this.#history.observe(meta, changes, 0)
    let { bytes } = this.#written.at(-1)
    for (const change of changes) {
      bytes += sizeOf(change.record)
      this.#countData(change)
    }
    this.#written.push({ revision: meta.revision, bytes })
    return results[0]
  }

  /** All values of one key have the same size. */
  #countData({ record, pointer }) {
    const before = this.#keys.get(record.key) ?? { each: 0, count: 0 }
    const each = pointer.isTombstone ? before.each : sizeOf(record)
    const count = (pointer.isTombstone ? 0 : 1) + (pointer.retained?.count ?? 0)
    this.dataBytes += each * count - before.each * before.count
    if (count === 0) this.#keys.delete(record.key)
    else this.#keys.set(record.key, { each, count })
  }

  #after = (delayMs, callback) => {
    let weight = delayMs === SMALL_PORTION_DELAY_MS ? 0 : 1
    this.#pendingCallbacks += weight
    const end = () => {
      this.#pendingCallbacks -= weight
      weight = 0
    }
    const timer = realClock.after(delayMs / SCALE, () => (end(), callback()))
    return { cancel: () => (end(), timer.cancel()) }
  }

  #soon = (callback) => {
    this.#pendingCallbacks++
    realClock.soon(() => (this.#pendingCallbacks--, callback()))
  }
}
