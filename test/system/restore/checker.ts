// Restores the archive to random targets, and compares each outcome with the model and with reads on the live cluster.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import pino from 'pino'
import { expect } from 'vitest'
import { QuorateError } from '../../../src/api/errors.ts'
import { ALL_KEYS } from '../../../src/api/ranges.ts'
import { ArchiveError } from '../../../src/backup/format/errors.ts'
import type { Preamble } from '../../../src/backup/format/preamble.ts'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { clusterName } from '../../../src/backup/schedule/names.ts'
import { verifyArchive } from '../../../src/cli/backup/verify-archive.ts'
import { CoordinationTables } from '../../../src/kv/tables/coordination-tables.ts'
import { expiryOf } from '../../../src/kv/tables/timer-rows.ts'
import type { NodeListResult, RevisionAtTime } from '../../../src/node/facade.ts'
import { planRestore, restoreArchive, type RecoveryTarget } from '../../../src/restore/from-archive.ts'
import { systemClock } from '../../../src/system-clock.ts'
import { contentOf, openStates } from '../../backup/schedule/test-source.ts'
import { CapturedResult } from '../../support/captured-result.ts'
import { TIMERS_MAX, type Content } from './model.ts'
import type { World } from './world.ts'

const READ = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs: 5_000 } as const
const logger = pino({ level: 'silent' })

interface Restored {
  readonly revision: number
  readonly content: Content
  readonly warnings: readonly string[]
}

export class Checker {
  /** The number of restores by outcome. */
  readonly counts = new Map<string, number>()
  readonly #world: World
  readonly #archive: Archive
  readonly #cluster: string

  constructor(world: World) {
    this.#world = world
    this.#archive = new Archive(world.bucket.direct, undefined)
    const { clusterId, life } = world.cluster.node('n1').identity()
    this.#cluster = clusterName(clusterId, life)
  }

  /** `isArchived` means that the schedulers have had time to archive every change. */
  async checkRandomTarget(isArchived: boolean): Promise<void> {
    const world = this.#world
    const { model, prng } = world
    await world.leader()
    const oldest = (await this.#archive.bases(this.#cluster))[0]?.preamble
    const since = prng.chance(1, 10) ? 0 : (oldest?.revision ?? 0)
    const states = model.states.filter(({ revision }) => revision > 1 && revision >= since)
    const state = states.length === 0 ? model.last : world.pick(states)
    const acceptsLoss = world.scenario.isLossy && prng.chance(1, 4)
    const mustSucceed = isArchived && !world.scenario.isLossy
    if (prng.chance(2, 5)) {
      const revision = state.revision + prng.below(2)
      const isCovered = revision >= (oldest?.revision ?? 0) && revision <= model.last.revision
      return await this.#checkRevision({ revision, acceptsLoss }, mustSucceed && isCovered)
    }
    const atMs = Math.max(0, state.atMs) + world.pick([0, 0, -1, 1, prng.between(-20_000, 20_000)])
    await this.#checkTime({ atMs, acceptsLoss }, mustSucceed ? oldest : undefined)
  }

  /** Restores to a revision that lies in the middle of a command. The schedulers must have archived every change. */
  async checkExpiryBeforeWrite(): Promise<void> {
    const world = this.#world
    const revisions = world.model.expiriesBeforeWrites
    expect(revisions).not.toEqual([])
    const oldest = (await this.oldestBase())?.revision ?? Infinity
    const covered = revisions.filter((revision) => revision >= oldest)
    if (covered.length === 0) return
    this.#count('expiry before a write')
    await this.#checkRevision({ revision: world.pick(covered) }, !world.scenario.isLossy)
  }

  async #checkRevision(target: RecoveryTarget & { revision: number }, mustSucceed: boolean): Promise<void> {
    const expected = this.#world.model.atRevision(target.revision)
    await this.#compareWithLiveRead(target.revision, expected.content)
    const outcome = await this.#restore(target)
    if (outcome instanceof ArchiveError) {
      if (mustSucceed) throw outcome
    } else if (outcome.warnings.length === 0) expect(outcome.content).toEqual(expected.content)
    else expect([mustSucceed, outcome.revision < target.revision]).toEqual([false, true])
  }

  /** `oldest` is the oldest base backup, if the archive is known to have every entry after it. */
  async #checkTime(target: RecoveryTarget & { atMs: number }, oldest: Preamble | undefined): Promise<void> {
    const { model, repeatedTimes, scenario } = this.#world
    const { atMs } = target
    const matches = model.atTime(atMs)
    const revisions = matches.map(({ revision }) => revision)
    const live = await this.#liveRevisionAt(atMs)
    if (live !== undefined) {
      expect(revisions).toContain(model.atRevision(live).revision)
      await this.#compareWithLiveRead(live, model.atRevision(live).content)
    }
    const outcome = await this.#restore(target)
    const isCovered = oldest !== undefined && atMs >= oldest.takenAtMs && revisions[0]! >= oldest.revision
    if (outcome instanceof ArchiveError) {
      if (outcome.code !== 'AMBIGUOUS_TIME' && isCovered) throw outcome
      if (outcome.code !== 'AMBIGUOUS_TIME') return
      expect(matches.length).toBeGreaterThan(1)
      return
    }
    const reached = model.atRevision(outcome.revision)
    expect(reached.atMs).toBeLessThanOrEqual(atMs)
    if (outcome.warnings.length > 0) {
      if (isCovered && !scenario.hasWrongClocks && atMs < model.last.atMs) expect(outcome.warnings).toEqual([])
      return
    }
    // If a clock has passed this time twice, only an archive with both passes can show it.
    const isRepeated = repeatedTimes.some(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs)
    if (isCovered || !isRepeated) expect(revisions).toEqual([reached.revision])
  }

  /** Restores the newest state. Resolves with its revision, or undefined if it cannot be restored. */
  async checkNewest(): Promise<number | undefined> {
    const outcome = await this.#restore({})
    await this.#checkVerify(!(outcome instanceof ArchiveError))
    if (outcome instanceof ArchiveError) return undefined
    expect(outcome.warnings).toEqual([])
    const bases = await this.#archive.bases(this.#cluster)
    const logs = await this.#archive.logs(this.#cluster)
    const preambles = await Promise.all(logs.map((log) => this.#archive.logPreamble(log).catch(() => undefined)))
    for (const preamble of [...bases.map((base) => base.preamble), ...preambles])
      if (preamble !== undefined && preamble.digest !== '')
        expect(outcome.revision).toBeGreaterThanOrEqual(preamble.revision)
    return outcome.revision
  }

  /** `quorate backup verify` must pass exactly if the newest state can be restored and no object is damaged. */
  async #checkVerify(isRestorable: boolean): Promise<void> {
    const io = { stdout: new PassThrough().resume(), stderr: new PassThrough().resume() }
    // Simulated time stands still, so the verification sees the same archive as the restore.
    const options = { quick: true, pause: () => Promise.resolve() } as const
    const isVerified = await verifyArchive(io, this.#archive, options).catch((error: unknown) => {
      if (error instanceof ArchiveError && error.code === 'NO_BACKUP') return false
      throw error
    })
    this.#count(isVerified ? 'verify passed' : 'verify failed')
    if (isVerified || !this.#world.bucket.hasDamage) expect(isVerified).toBe(isRestorable)
  }

  /** Checks that retention has left a base backup from before the retention window, or the first one. */
  async checkRetention(first: Preamble): Promise<void> {
    const bases = (await this.#archive.bases(this.#cluster)).map(({ preamble }) => preamble)
    const windowStartMs = bases.at(-1)!.clusterTimeMs! - this.#world.scenario.schedule.keepMs
    if (bases[0]!.index > first.index) expect(bases[0]!.clusterTimeMs).toBeLessThanOrEqual(windowStartMs)
  }

  async oldestBase(): Promise<Preamble | undefined> {
    return (await this.#archive.bases(this.#cluster))[0]?.preamble
  }

  /** Whatever a restore reports, its keys must be those of the revision that it names. */
  async #restore(target: RecoveryTarget): Promise<Restored | ArchiveError> {
    const directory = await mkdtemp(join(tmpdir(), 'quorate-restore-'))
    const dataDir = join(directory, 'n1')
    this.#world.note('restore', JSON.stringify(target))
    try {
      const destination = { dataDir, name: 'n1', peer: '127.0.0.1:1', clock: systemClock, logger }
      const plan = await planRestore(this.#archive, this.#cluster, target, () => {})
      const { reached, warnings } = await restoreArchive(destination, this.#archive, plan, target, () => {})
      this.#count(warnings.length === 0 ? 'exact' : 'warned', reached.revision)
      const content = await contentOf(dataDir)
      expect(content).toEqual(this.#world.model.atRevision(reached.revision).content)
      await this.#checkTimers(dataDir, reached.revision)
      return { revision: reached.revision, content, warnings }
    } catch (error) {
      if (!(error instanceof ArchiveError)) throw error
      // A restore must never disagree with the cluster's digest.
      expect(error.message).not.toContain('digest')
      this.#count(error.code)
      return error
    } finally {
      await rm(directory, { recursive: true })
    }
  }

  /** The restored cluster continues at the cluster time of the restored point, with the same expiries. */
  async #checkTimers(dataDir: string, revision: number): Promise<void> {
    const { model } = this.#world
    await this.#world.leader()
    const samples = model.samplesAround(revision)
    const { clusterTimeMs, timers } = await timersOf(dataDir)
    expect(new Map(timers.map(({ key, number }) => [key, number]))).toEqual(model.atRevision(revision).timers)
    if (timers.length === 0) return
    expect(clusterTimeMs).toBeGreaterThanOrEqual(samples[0]!.clusterTimeMs)
    expect(clusterTimeMs).toBeLessThanOrEqual(samples.at(-1)!.clusterTimeMs)
    for (const { key, number, expiresAtMs } of timers)
      expect(
        samples.map(({ expiries }) => expiries.get(number)),
        `the expiry of ${key}`,
      ).toContain(expiresAtMs)
    this.#count(timers.some(({ expiresAtMs }) => expiresAtMs <= clusterTimeMs) ? 'with overdue keys' : 'with timers')
  }

  #count(outcome: string, ...details: readonly number[]): void {
    this.#world.note(outcome, ...details)
    this.counts.set(outcome, (this.counts.get(outcome) ?? 0) + 1)
  }

  /** Resolves with undefined if the history does not reach that time. */
  async #liveRevisionAt(atMs: number): Promise<number | undefined> {
    const captured = new CapturedResult<RevisionAtTime | QuorateError>()
    const node = await this.#world.leader()
    node.unrestricted.revisionAt(atMs, READ, (outcome) => captured.answers.push(outcome))
    const found = await this.#world.cluster.answer(captured)
    await this.#world.leader()
    // Below the compact revision, a read finds only an upper bound, which has no time.
    return found instanceof QuorateError || found.atMs === undefined ? undefined : found.revision
  }

  async #compareWithLiveRead(revision: number, expected: Content): Promise<void> {
    const world = this.#world
    const node = await world.leader()
    if (revision <= world.purgedRevision || revision > world.model.last.revision) return
    const captured = new CapturedResult<NodeListResult | QuorateError>()
    const request = { range: ALL_KEYS, limit: 1_000, reverse: false, countOnly: false, separator: undefined, revision }
    // A read of the current state would omit the overdue keys.
    node.unrestricted.list(request, { ...READ, isCurrent: false }, (outcome) => captured.answers.push(outcome))
    const page = await world.cluster.answer(captured)
    if (page instanceof QuorateError) return expect(page.code).toBe('COMPACTED')
    const entries = page.items.flatMap((item) => ('entry' in item ? [item.entry] : []))
    expect(Object.fromEntries(entries.map(({ key, value }) => [key, Buffer.from(value).toString()]))).toEqual(expected)
    this.#count('compared with a live read')
  }
}

async function timersOf(dataDir: string) {
  const { current } = await openStates(`${dataDir}/groups/0`)
  try {
    const { timerTotals } = new CoordinationTables(current.takeRows())
    const numbers = (await current.timers.first(TIMERS_MAX)).map(({ number }) => number)
    const timers = (await current.timers.read(numbers)).map((timer, at) => ({
      key: timer!.key,
      number: numbers[at]!,
      expiresAtMs: expiryOf(timer!, timerTotals),
    }))
    return { clusterTimeMs: current.meta.clusterTimeMs, timers }
  } finally {
    await current.close()
  }
}
