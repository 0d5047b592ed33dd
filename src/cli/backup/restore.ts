// `quorate restore`: creates the data directory for the first node of a new cluster, from a backup or from a node of a
// lost cluster.
import { promises as fs } from 'node:fs'
import { readAdminToken } from '../../server/config/admin-token.ts'
import { checkMembersDead, lostClustersOf } from '../../server/restore/lost-members.ts'
import { restoreBackup } from '../../server/restore/from-backup.ts'
import { restoreDirectory, readSurvivorIdentity } from '../../server/restore/from-directory.ts'
import type { RecoveryPoint } from '../../server/restore/from-archive.ts'
import type { RestoreResult, RestoreDestination } from '../../server/restore/staging-directory.ts'
import { createLogger } from '../../server/observability/logger.ts'
import { systemClock } from '../../server/start-node.ts'
import { isArchive, planArchiveRestore } from './archive.ts'
import type { ArchivePlan, RestoreTargetOptions } from './archive.ts'
import { verifyChecksums, openBackup, readKey, reportFileError } from './backup.ts'
import { timeText } from './restore-warnings.ts'
import { write } from '../shared/data-io.ts'
import type { DataIo } from '../shared/data-io.ts'
import { CommandFailure, EXIT, printable, writeJson } from '../shared/output.ts'

/** `reached` is the recovery point. It is set only for a restore from scheduled backups. */
type RestoreSummary = RestoreResult & { readonly reached?: RecoveryPoint }

export interface RestoreOptions extends RestoreTargetOptions {
  readonly dataDir: string
  readonly name: string
  readonly peerAdvertise: string
  readonly dead?: string
  readonly copy?: true
  readonly acceptLoss?: true
  readonly adminTokenFile?: string
}

export async function restore(io: DataIo, source: string, options: RestoreOptions): Promise<void> {
  const isJson = options.json === true
  try {
    const { log: logger } = createLogger({ level: 'warn', pretty: !isJson, color: false, node: options.name })
    const { dataDir, name, peerAdvertise: peer } = options
    const destination: RestoreDestination = {
      dataDir,
      name,
      peer,
      adminTokenHash: adminTokenHashOf(options),
      clock: systemClock,
      logger,
    }
    await report(io, options, await restoreFrom(io, destination, source, options))
  } catch (error) {
    await reportFileError(io, error, isJson)
  }
}

async function restoreFrom(
  io: DataIo,
  destination: RestoreDestination,
  source: string,
  options: RestoreOptions,
): Promise<RestoreSummary> {
  if (await isArchive(source)) return await fromArchive(io, destination, source, options)
  if (options.at !== undefined || options.revision !== undefined)
    throw new CommandFailure(
      'ONE_MOMENT',
      EXIT.usage,
      '--at and --revision require scheduled backups, which include the log; pass the directory or bucket given to --backup-to',
    )
  const isDirectory = (await fs.stat(source)).isDirectory()
  return isDirectory
    ? await fromDirectory(destination, source, options)
    : await fromFile(io, destination, source, options)
}

async function fromArchive(
  io: DataIo,
  destination: RestoreDestination,
  source: string,
  options: RestoreOptions,
): Promise<RestoreSummary> {
  const plan = await planArchiveRestore(io, source, options)
  return await plan.restore(await asSuccessorOf(destination, plan.origin, options))
}

async function fromFile(
  io: DataIo,
  destination: RestoreDestination,
  file: string,
  options: RestoreOptions,
): Promise<RestoreResult> {
  const key = await readKey(options.keyFile)
  const next = await asSuccessorOf(destination, await verifyChecksums(io, file, key), options)
  return await restoreBackup(next, await openBackup(io, 'restored', file, key))
}

/**
 * Adds the ids of the lost clusters that the new cluster replaces. Rejects if the source cluster may still be running.
 */
async function asSuccessorOf(
  destination: RestoreDestination,
  origin: ArchivePlan['origin'],
  options: RestoreOptions,
): Promise<RestoreDestination> {
  if (options.copy === true) return destination
  await checkMembersDead(origin.members, parseNames(options.dead))
  return { ...destination, lostClusters: lostClustersOf(origin) }
}

async function fromDirectory(
  destination: RestoreDestination,
  path: string,
  options: RestoreOptions,
): Promise<RestoreResult> {
  const next = await asSuccessorOf(destination, await readSurvivorIdentity(path), options)
  if (options.acceptLoss !== true)
    throw new CommandFailure(
      'LOSS_NOT_ACCEPTED',
      EXIT.usage,
      `the directory of one node may lack writes that the lost cluster acknowledged. Compare the surviving directories with "quorate recover". ` +
        'To restore from this one, add --accept-loss',
    )
  return await restoreDirectory(next, path)
}

function adminTokenHashOf({ adminTokenFile }: RestoreOptions): string | undefined {
  if (adminTokenFile === undefined) return undefined
  const found = readAdminToken(adminTokenFile)
  if ('hash' in found) return found.hash
  throw new CommandFailure('BAD_TOKEN', EXIT.usage, found.problem)
}

const parseNames = (list: string | undefined): string[] => (list ?? '').split(',').filter((name) => name !== '')

async function report(io: DataIo, options: RestoreOptions, outcome: RestoreSummary): Promise<void> {
  const { dataDir, name } = options
  if (options.json === true) {
    await writeJson(io, { dataDir, name, ...outcome })
    return
  }
  const { clusterId, keys, revision, tokens, reached } = outcome
  if (reached !== undefined)
    await write(io.stdout, `reached revision ${reached.revision}, written ${timeText(reached.atMs)}\n`)
  await write(
    io.stdout,
    `restored ${keys} keys into ${printable(dataDir)}: cluster ${clusterId}, continuing from revision ${revision}\n` +
      `Start ${name} with this --data-dir. Start the other nodes with empty directories and --join ${options.peerAdvertise}\n`,
  )
  if (tokens > 0 && options.adminTokenFile === undefined)
    await write(
      io.stderr,
      `warning: ${tokens === 1 ? 'a token is' : `${tokens} tokens are`} still valid, even if revoked after this state was saved. ` +
        'Review the tokens with "quorate auth list", or restore with --admin-token-file to revoke all of them\n',
    )
}
