// `quorate backup verify` for scheduled backups: reads every object, and checks that the newest state can be restored.
import { isBackupDamage, isColdObject, isKeyMismatch, ArchiveError } from '../../backup/format/errors.ts'
import { shardName, withoutShard } from '../../api/stores.ts'
import {
  chainFrom,
  gapAfter,
  gapText,
  isComplete,
  missingChunk,
  type Archive,
  type ListedBaseBackup,
} from '../../backup/schedule/archive.ts'
import type { LogSegmentName } from '../../backup/schedule/names.ts'
import { planRestore, restoreArchive, type RestorePlan } from '../../restore/from-archive.ts'
import { READ_AHEAD } from '../../restore/log-segments.ts'
import { prefetchMap } from '../../lib/prefetch.ts'
import { timeText } from '../../restore/recovery-target.ts'
import { dryRunRestore } from '../../restore/dry-run.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { printable, writeJson } from '../shared/output.ts'
import {
  coverageText,
  hasStores,
  isSelected,
  printOthers,
  printWarnings,
  selectSome,
  type ArchiveCommandOptions,
} from './archive.ts'
import { contentsOf, type ArchivedCluster } from './archive-contents.ts'
import { planWhenSettled } from './base-in-progress.ts'

export interface VerifyOptions extends ArchiveCommandOptions {
  readonly quick?: true
  /** Replaces the delay between two checks of a base backup in progress, for simulated time. */
  readonly pause?: () => Promise<unknown>
}

/** The verification fails unless `damaged`, `cold` and `missing` are empty. */
interface VerifyReport {
  checked: number
  readonly damaged: string[]
  /** Objects in an archival storage class, which could not be checked. */
  readonly cold: string[]
  /** Why the newest state cannot be restored, and what can. */
  readonly missing: string[]
  /** What affects only earlier states. */
  readonly warnings: string[]
}

/** Resolves with true if every object is intact, and the newest state of each selected cluster can be restored. */
export async function verifyArchive(io: DataIo, archive: Archive, options: VerifyOptions): Promise<boolean> {
  const selection = await selectSome(archive, options)
  const { clusters, otherStores } = selection
  const missing = options.cluster === undefined ? missingShards(clusters, options) : []
  const report: VerifyReport = { checked: 0, damaged: [], cold: [], missing, warnings: [] }
  for (const one of clusters) await new ClusterVerification(archive, one, report).run(io, options)
  const { checked, damaged, cold, warnings } = report
  const ok = damaged.length === 0 && cold.length === 0 && missing.length === 0
  await printWarnings(io, warnings)
  if (options.json === true) {
    const details = Object.entries({ cold, missing, warnings, otherStores }).filter(([, lines]) => lines.length > 0)
    await writeJson(io, { ok, checked, damaged, ...Object.fromEntries(details) })
    return ok
  }
  if (ok && (hasStores(selection) || warnings.length > 0))
    for (const one of clusters) await write(io.stdout, coverageText(await contentsOf(archive, one), true))
  const summary =
    section(damageHeading(damaged.length, checked), damaged.map(withoutRepeatedName)) +
    section(`${cold.length} of the backups and log segments could not be checked, starting with`, cold.slice(0, 1)) +
    section('the newest state cannot be restored', missing)
  await write(io.stdout, ok ? `all ${checked} backups and log segments are intact\n` : summary)
  await printOthers(io, otherStores)
  return ok
}

const damageHeading = (count: number, checked: number): string =>
  checked === 1
    ? 'the only backup is damaged'
    : `${count} of ${checked} backups and log segments ${count === 1 ? 'is' : 'are'} damaged`

/** In JSON, each line starts with `NAME: `, even if the message names the object too. */
const withoutRepeatedName = (line: string): string => line.replace(/^(\S+): (?=\1)/, '')

const section = (heading: string, lines: readonly string[]): string =>
  lines.length === 0 ? '' : `${heading}:\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`

/** Backups do not record the number of shards, so only selected shards below the highest one can be missed. */
function missingShards(clusters: readonly ArchivedCluster[], options: VerifyOptions): string[] {
  const stores = new Set(clusters.map(({ store }) => store))
  const expected = [...stores].flatMap((store) =>
    Array.from({ length: Number(store.split('.')[1] ?? 0) }, (_, shard) => shardName(withoutShard(store), shard)),
  )
  return [...new Set(expected)]
    .filter((store) => isSelected(store, options) && !stores.has(store))
    .map((store) => `store ${store} has no backups`)
}

interface Listing {
  readonly bases: readonly ListedBaseBackup[]
  readonly logs: readonly LogSegmentName[]
}

interface UnreadableObject {
  readonly name: string
  /** Index of the last entry that it includes. */
  readonly index: number
  readonly cause: 'damage' | 'missing-chunk' | 'key'
  readonly error: Error
}

class ClusterVerification {
  readonly #archive: Archive
  readonly #cluster: string
  readonly #label: string
  readonly #report: VerifyReport

  constructor(archive: Archive, { cluster, store }: ArchivedCluster, report: VerifyReport) {
    this.#archive = archive
    this.#cluster = cluster
    this.#label = `store ${store}, cluster ${cluster}`
    this.#report = report
  }

  async run(io: DataIo, { quick, pause }: VerifyOptions): Promise<void> {
    const listing = await this.#list()
    const unreadable = await this.#readAll(listing)
    const plan = await this.#plan(io, pause)
    const isDamaged = this.#reportUnreadable(unreadable, plan)
    if (plan === undefined) return
    this.#reportEarlierGaps(listing, plan)
    if (quick === true || isDamaged) return
    const onDamage = ({ message }: Error): void => void this.#report.damaged.push(message)
    await dryRunRestore((destination) => restoreArchive(destination, this.#archive, plan, {}, onDamage))
  }

  async #list(): Promise<Listing> {
    return { logs: await this.#archive.logs(this.#cluster), bases: await this.#archive.listBases(this.#cluster) }
  }

  async #readAll({ bases, logs }: Listing): Promise<UnreadableObject[]> {
    const unreadable: UnreadableObject[] = []
    for (const base of bases.filter(isComplete)) {
      // If the manifest is unreadable, `readBase` reports it.
      const manifest = await this.#archive.manifest(base.name).catch(() => undefined)
      const isPartial = manifest !== undefined && missingChunk(base, manifest) !== undefined
      unreadable.push(...(await this.#check(base.name, base.index, this.#archive.readBase(base.name), isPartial)))
    }
    const checks = prefetchMap(logs, (log) => this.#check(log.name, log.last, this.#archive.readLog(log)), READ_AHEAD)
    for await (const found of checks) unreadable.push(...found)
    if (unreadable.length === 0) return []
    // Retention may have removed objects in the meantime.
    const now = await this.#list()
    const present = new Set([...now.bases.filter(isComplete), ...now.logs].map(({ name }) => name))
    return unreadable.filter(({ name }) => present.has(name))
  }

  /** Resolves with the object if it is unreadable. */
  async #check(name: string, index: number, reading: Promise<unknown>, isPartial = false): Promise<UnreadableObject[]> {
    this.#report.checked++
    try {
      await reading
      return []
    } catch (error) {
      if (isColdObject(error)) {
        this.#report.checked--
        this.#report.cold.push(error.message)
        return []
      }
      if (!isKeyMismatch(error) && !isBackupDamage(error)) throw error
      const damage = isPartial && error.code === 'MISSING_OBJECT' ? 'missing-chunk' : 'damage'
      return [{ name, index, error, cause: isKeyMismatch(error) ? 'key' : damage }]
    }
  }

  /** Resolves with undefined if the newest state cannot be restored. Rejects if it needs another key. */
  async #plan(io: DataIo, pause: VerifyOptions['pause']): Promise<RestorePlan | undefined> {
    try {
      // `#readAll` has already found any damaged base backup.
      const plan = (): Promise<RestorePlan> => planRestore(this.#archive, this.#cluster, {}, () => {})
      return await planWhenSettled(io, this.#archive, plan, pause)
    } catch (error) {
      if (!(error instanceof ArchiveError && (error.code === 'NO_BACKUP' || error.isCold || isBackupDamage(error))))
        throw error
      this.#report.missing.push(`${this.#label}: ${error.message}`)
      return undefined
    }
  }

  /**
   * Corruption always fails the verification. A lost chunk does so until `plan`, which restores the newest state,
   * starts from a later base backup. Returns true if it reported damage.
   */
  #reportUnreadable(unreadable: readonly UnreadableObject[], plan: RestorePlan | undefined): boolean {
    const locked = unreadable.filter(({ cause }) => cause === 'key')
    this.#report.checked -= locked.length
    // One example for each key is enough.
    for (const { error } of new Map(locked.map((one) => [keyOf(one.error), one])).values()) {
      const count = locked.filter((one) => keyOf(one.error) === keyOf(error)).length
      this.#warn(`${count} earlier ${count === 1 ? 'object was' : 'objects were'} not checked. ${error.message}`)
    }
    const before = this.#report.damaged.length
    for (const { name, index, cause, error } of unreadable.filter((one) => one.cause !== 'key')) {
      const isCovered = plan !== undefined && isBefore(name, index, plan)
      if (isCovered && cause === 'missing-chunk') {
        this.#report.checked--
        this.#warn(`an earlier base backup cannot be restored: ${error.message}`)
      } else {
        this.#report.damaged.push(`${name}: ${error.message}${remedyOf(error, isCovered)}`)
      }
    }
    return this.#report.damaged.length > before
  }

  #reportEarlierGaps({ bases, logs }: Listing, plan: RestorePlan): void {
    const complete = bases.filter(isComplete)
    const oldest = complete[0]?.index ?? 0
    const orphans = logs.filter(({ last }) => last <= oldest).length
    const segments = orphans === 1 ? 'log segment, so it' : `${orphans} log segments, so they`
    if (orphans > 0) this.#warn(`no base backup precedes the first ${segments} cannot be restored`)
    for (let index = oldest; ;) {
      const gap = gapAfter(chainFrom(index, logs).at(-1)?.last ?? index, logs)
      const next = gap && complete.find((base) => base.index >= gap.first)
      if (gap === undefined || next === undefined || next.index > plan.base.preamble.index) return
      this.#warn(
        `log ${gapText(gap)}, so the period from there to the base backup of ${timeText(next.takenAtMs)} cannot be restored. Unless a key was purged then, find out why`,
      )
      index = next.index
    }
  }

  #warn(text: string): void {
    this.#report.warnings.push(`${this.#label}: ${text}`)
  }
}

/** A running cluster notices missing objects, but not all corrupt ones. */
function remedyOf(error: Error, isCovered: boolean): string {
  if (isCovered) return '. The newest state does not need it; replace or delete it'
  // An object that cannot be opened may be intact.
  if (error instanceof ArchiveError && error.code === 'MISSING_OBJECT') return ''
  return '. If the cluster is still running, delete this object; the cluster then backs up its newest state again'
}

/** Base backups with the same index are ordered by name. */
const isBefore = (name: string, index: number, { base }: RestorePlan): boolean =>
  index <= base.preamble.index && (name.includes('/log-') || name < base.name)

const keyOf = (error: Error): string | undefined => (isKeyMismatch(error) ? error.keyId : undefined)
