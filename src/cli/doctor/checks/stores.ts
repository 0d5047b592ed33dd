// Detects stores that are unhealthy, unregistered, open to anyone, behind the cluster version, or not backed up.
import { withoutShard } from '../../../api/stores.ts'
import type { StoreStatus } from '../../../client/index.ts'
import { note, problem, type DiagnosisInput, type DoctorCheck, type Finding } from '../check.ts'
import {
  conflictFinding,
  FIRST_BACKUP_SECONDS,
  GAP_SECONDS,
  gapFinding,
  latestOf,
  LOG_LATE_SECONDS,
  startOf,
} from './backups.ts'

export const stores: DoctorCheck = (view) => {
  const { catalog } = view
  if (catalog === undefined) return []
  if ('failure' in catalog) return [problem('the stores were not checked', catalog.failure, 'try again')]
  return catalog.stores.flatMap((store) =>
    [
      healthOf(store, catalog.stores),
      catalog.isEnforced ? accountsOf(store) : [],
      versionOf(store, view),
      backupGapOf(store),
      backupsOf(store, view),
    ].flat(),
  )
}

const IMPACT: Readonly<Record<StoreStatus['health'], string>> = {
  healthy: 'It is available.',
  starting: 'It accepts no clients until all its machines have started it.',
  moving: 'It is available, but its members are not the intended machines yet.',
  degraded: 'It is available, but tolerates fewer failures.',
  unavailable: 'It has no leader, so its requests fail.',
  unregistered: 'It cannot be moved or repaired until the catalog lists it.',
}

function healthOf({ name, health, problems }: StoreStatus, all: readonly StoreStatus[]): Finding[] {
  if (health === 'healthy' && problems.length === 0) return []
  const what = `the store ${name} ${health === 'healthy' ? 'needs attention' : `is ${health}`}`
  const why = [IMPACT[health], ...problems].join(' ')
  if (health === 'unregistered' && all.some((other) => other.name === name && other.health !== 'unregistered'))
    return [problem(what, why, 'decide which of the two stores to keep')]
  if (health === 'unregistered')
    return [problem(what, why, `quorate store adopt ${withoutShard(name)}; if its data is lost, restore it`)]
  if (problems.length === 0 && (health === 'starting' || health === 'moving'))
    return [note(what, why, 'check its progress with quorate store list')]
  const lost = `; if a majority of them has lost its data, see quorate recover --help and quorate restore --store ${name}`
  const remedy = `check its machines, and run quorate doctor --store ${name} (it needs that store's own token)`
  return [problem(what, why, health === 'unavailable' ? remedy + lost : remedy)]
}

function accountsOf({ name, authMode }: StoreStatus): Finding[] {
  if (authMode === null || authMode === 'enforce') return []
  const why = 'anyone who can reach its port has full access, although main requires a token'
  const init = authMode === 'off' ? `quorate auth init --store ${name} unless it has accounts, then ` : ''
  return [
    problem(`the store ${name} does not enforce accounts`, why, `${init}quorate auth mode enforce --store ${name}`),
  ]
}

function versionOf({ name, clusterVersion }: StoreStatus, { cluster }: DiagnosisInput): Finding[] {
  if (clusterVersion === null || cluster === undefined || clusterVersion >= cluster.clusterVersion) return []
  const what = `the store ${name} is at cluster version ${clusterVersion}, and main is at ${cluster.clusterVersion}`
  return [note(what, 'it rejects the newer features', 'start or replace its machines; it then follows automatically')]
}

function backupGapOf({ name, backup }: StoreStatus): Finding[] {
  if (backup?.gapAgeMs === undefined || backup.gapAgeMs > GAP_SECONDS * 1_000) return []
  const command = `quorate backup verify SOURCE --store ${name}`
  return [gapFinding(`the backups of the store ${name}`, backup.logAgeMs !== null, command)]
}

/** Stores inherit the backup settings, so the metrics of `main` give the interval. */
function backupsOf({ name, backup, leader }: StoreStatus, { answering, nowMs }: DiagnosisInput): Finding[] {
  if (backup?.conflict !== undefined) return [conflictFinding(`the backups of the store ${name}`, backup.conflict)]
  const intervalMs = latestOf(answering, 'quorate_backup_interval_seconds') * 1_000
  if (intervalMs === 0 || leader === null) return []
  const remedy = `check the logs of its nodes, and run quorate doctor --store ${name}`
  const { baseAgeMs = null, logAgeMs = null } = backup ?? {}
  if (baseAgeMs === null) {
    const level = nowMs / 1_000 - startOf(answering) < FIRST_BACKUP_SECONDS ? note : problem
    const why = 'the store is new or has restarted, its backups are failing, or another node has just taken them over'
    return [level(`the age of the last backup of the store ${name} is unknown`, why, `if it persists, ${remedy}`)]
  }
  if (baseAgeMs < 2 * intervalMs && (logAgeMs ?? 0) < LOG_LATE_SECONDS * 1_000) return []
  return [problem(`the last backup of the store ${name} is too old`, 'its recent writes cannot be restored', remedy)]
}
