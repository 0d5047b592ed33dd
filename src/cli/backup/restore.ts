// `quorate restore`: creates the data directory for the first node of a new cluster, from a backup or from a node of a
// lost cluster.
import { promises as fs } from 'node:fs'
import { isLoopback } from '../../lib/loopback.ts'
import { readKeyFiles } from '../../backup/schedule/open-archive.ts'
import { keyFilesToRead } from './backup-keys.ts'
import { systemClock } from '../../system-clock.ts'
import { machineOfMember, MAIN_STORE } from '../../api/stores.ts'
import { readAdminToken } from '../../server/config/admin-token.ts'
import { asMachines, checkMembersDead, lostClustersOf } from '../../restore/lost-members.ts'
import { findDistrusted } from '../../restore/distrusted-state.ts'
import { restoreBackup } from '../../restore/from-backup.ts'
import { restoreDirectory, readSurvivorIdentity } from '../../restore/from-directory.ts'
import type { ArchiveRestoreResult } from '../../restore/from-archive.ts'
import { timeText } from '../../restore/recovery-target.ts'
import type { RestoreResult, RestoreDestination } from '../../restore/staging-directory.ts'
import { resolveSource, storeOfDirectory } from '../../restore/store-sources.ts'
import { createLogger } from '../../server/observability/logger.ts'
import { CorruptionError, DataDirectoryError } from '../../storage/errors.ts'
import { StateCorruptionError, withoutAdvice } from '../../storage/state-db/format/errors.ts'
import { isArchive, planArchiveRestore, type ArchivePlan, type RestoreTargetOptions } from './archive.ts'
import { verifyChecksums, logDestination, openBackup, reportFileError, toCommandFailure } from './backup.ts'
import { restoreABackup, withVerifyProgress } from './recover.ts'
import { checkRestorable, restoreStore, waitForRestored, type KnownTarget } from './restore-store.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { rejectStream } from '../shared/files.ts'
import { CommandFailure, EXIT, printable, warn, writeJson } from '../shared/output.ts'
import { runCommand, type CommandContext } from '../shared/run-command.ts'
import { HINTS } from '../stores/stores.ts'
import { suggestedCommand } from '../shared/suggested-command.ts'
import { recordChange } from '../shared/outcome.ts'

/** `reached` is set only for scheduled backups, and `id` only for a store other than `main`. */
type RestoreSummary = RestoreResult & Partial<ArchiveRestoreResult> & { readonly id?: string }

export interface RestoreOptions extends RestoreTargetOptions, CommonOptions {
  readonly dataDir: string
  readonly name: string
  readonly peerAdvertise: string
  readonly dead?: string
  readonly copy?: true
  readonly acceptDistrusted?: true
  readonly from?: string
  readonly replace?: true
  readonly wait?: true
}

const targetStore = ({ store = MAIN_STORE }: RestoreOptions): string => store
const sourceStore = (options: RestoreOptions): string => options.from ?? targetStore(options)

/** `waitFlags` lists the given flags that only --wait uses. */
export async function restore(
  io: DataIo,
  source: string,
  options: RestoreOptions,
  waitFlags: readonly string[],
): Promise<void> {
  try {
    checkConfirmation(options)
    checkWait(options, waitFlags)
    await rejectStream(source)
    await (options.wait === true ? restoreAndWait(io, source, options) : restoreAndReport(io, source, options))
  } catch (error) {
    await reportFileError(io, error, options.json === true)
  }
}

async function restoreAndReport(
  io: DataIo,
  source: string,
  options: RestoreOptions,
  known?: KnownTarget,
): Promise<RestoreSummary> {
  const { dataDir, name, peerAdvertise: peer, json } = options
  const { log: logger } = createLogger({
    level: 'warn',
    pretty: json !== true,
    color: false,
    node: name,
    destination: logDestination(io),
  })
  const adminTokenHash = adminTokenHashOf(options)
  const destination: RestoreDestination = { dataDir, name, peer, adminTokenHash, clock: systemClock, logger }
  const store = targetStore(options)
  const path = await resolveSource(source, sourceStore(options))
  const into = (node: RestoreDestination): Promise<RestoreSummary> => restoreFrom(io, node, path, options)
  const summary = await (store === MAIN_STORE ? into(destination) : restoreStore(store, destination, into, known))
  recordChange(io)
  await report(io, options, summary)
  return summary
}

/** Handles no signals, so that Ctrl-C interrupts the restore as it does without --wait. */
function restoreAndWait(io: DataIo, source: string, options: RestoreOptions): Promise<void> {
  const target = { ...options, store: targetStore(options) }
  const run = async (context: CommandContext): Promise<number> => {
    const replaces = await checkRestorable(context, target)
    // This read needs a majority of main, as does the restore.
    const { mode } = await context.client.auth.self()
    const known = { id: replaces, mustEnforce: mode === 'enforce' }
    const { id } = await restoreAndReport(io, source, options, known).catch((error: unknown) => {
      throw toCommandFailure(error)
    })
    await waitForRestored(context, target, id!)
    return EXIT.ok
  }
  const unknown = `do not repeat the restore: it continues whenever ${options.name} is running. If it has not taken effect yet, writes go to the old store and will be discarded; see quorate store list`
  return runCommand(io, { ...options, store: MAIN_STORE }, run, { stopSignals: [], hints: { ...HINTS, unknown } })
}

const badOptions = (message: string): CommandFailure => new CommandFailure('BAD_OPTIONS', EXIT.usage, message)

/** A restored store always replaces the store of that name, so it is never an independent copy. */
function checkConfirmation(options: RestoreOptions): void {
  const { copy, replace, dead } = options
  const store = targetStore(options)
  if (store === MAIN_STORE) {
    if (replace === true)
      throw badOptions('--replace requires --store. To replace main, stop all its nodes and pass --dead')
  } else if (copy === true)
    throw badOptions(
      `--store replaces the store ${store}, so it cannot be combined with --copy; confirm that with --replace. ` +
        `To create an independent node instead, use --from ${sourceStore(options)} --copy without --store`,
    )
  else if (replace === true && dead !== undefined) throw badOptions('pass either --dead or --replace, not both')
}

function checkWait(options: RestoreOptions, [flag]: readonly string[]): void {
  if (options.wait !== true && flag !== undefined)
    throw badOptions(`${flag} is used only by --wait, to connect to the cluster; see quorate restore --help`)
  if (options.wait === true && targetStore(options) === MAIN_STORE)
    throw badOptions('--wait requires --store, because a restored main runs only after you start its node')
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
    ? await fromDirectory(io, destination, source, options)
    : await fromFile(io, destination, source, options)
}

async function fromArchive(
  io: DataIo,
  destination: RestoreDestination,
  source: string,
  options: RestoreOptions,
): Promise<RestoreSummary> {
  const plan = await planArchiveRestore(io, source, { ...options, store: sourceStore(options) })
  return await plan.restore(await asSuccessorOf(destination, plan.origin, options))
}

async function fromFile(
  io: DataIo,
  destination: RestoreDestination,
  file: string,
  options: RestoreOptions,
): Promise<RestoreResult> {
  const keys = await readKeyFiles(await keyFilesToRead(options))
  const next = await asSuccessorOf(destination, await verifyChecksums(io, file, keys), options)
  return await restoreBackup(next, await openBackup(io, 'restored', file, keys))
}

/**
 * Adds the ids of the lost clusters that the new cluster replaces. Rejects if the source belongs to an unexpected
 * store, or if its cluster may still be running.
 */
async function asSuccessorOf(
  destination: RestoreDestination,
  origin: ArchivePlan['origin'],
  options: RestoreOptions,
): Promise<RestoreDestination> {
  const { store = MAIN_STORE } = origin
  if (store !== sourceStore(options))
    throw new CommandFailure(
      'OTHER_STORE',
      EXIT.usage,
      `the source belongs to the store ${store}, not ${sourceStore(options)}. To restore ${store}, pass --store ${store}. ` +
        `To restore its data as ${targetStore(options)}, pass --from ${store}`,
    )
  // With --replace, the catalog stops the old nodes.
  if (options.copy === true || options.replace === true) return destination
  const machines = asMachines(origin.members, store)
  const isMachine = (name: string): boolean => store === MAIN_STORE || machines.some((machine) => machine.name === name)
  const dead = parseNames(options.dead).map((name) => (isMachine(name) ? name : machineOfMember(store, name)))
  const remedy = `To stop the store ${targetStore(options)} and discard its later writes, pass --replace${dead.length > 0 ? ' instead of --dead' : ''}`
  if (destination.isStore === true)
    await checkMembersDead(machines, dead, remedy, `--from ${store} --copy without --store`)
  else await checkMembersDead(machines, dead)
  return { ...destination, lostClusters: lostClustersOf(origin) }
}

async function fromDirectory(
  io: DataIo,
  destination: RestoreDestination,
  path: string,
  options: RestoreOptions,
): Promise<RestoreResult> {
  const origin = { ...(await readSurvivorIdentity(path)), store: await storeOfDirectory(path, sourceStore(options)) }
  const next = await asSuccessorOf(destination, origin, options)
  if (options.acceptLoss !== true)
    throw new CommandFailure(
      'LOSS_NOT_ACCEPTED',
      EXIT.usage,
      `the directory of one node may lack writes that the lost cluster acknowledged. Compare the surviving directories with "quorate recover". ` +
        'To restore from this one, add --accept-loss',
    )
  const { acceptDistrusted: acceptsDistrusted } = options
  try {
    const { result } = await withVerifyProgress(io, '', (onProgress) =>
      restoreDirectory(next, path, { acceptsDistrusted, onProgress }),
    )
    return result
  } catch (error) {
    throw await withRemedy(error, path, options)
  }
}

/** Tells the user what to restore instead of an unusable directory. */
async function withRemedy(error: unknown, path: string, options: RestoreOptions): Promise<unknown> {
  const isIncomplete = error instanceof DataDirectoryError && error.code === 'INCOMPLETE'
  if (!isIncomplete && !(error instanceof StateCorruptionError) && !(error instanceof CorruptionError)) return error
  const hasLastResort = options.acceptDistrusted !== true && (await findDistrusted(`${path}/groups/0`)).length > 0
  return new CommandFailure(
    error.code,
    EXIT.notApplied,
    `${withoutAdvice(error)}. Use the directory of another member, or ${restoreABackup(targetStore(options))}` +
      (hasLastResort ? '. As a last resort, --accept-distrusted verifies and restores its distrusted state' : ''),
  )
}

function adminTokenHashOf({ adminTokenFile }: RestoreOptions): string | undefined {
  if (adminTokenFile === undefined) return undefined
  const found = readAdminToken(adminTokenFile)
  if ('hash' in found) return found.hash
  throw new CommandFailure('BAD_TOKEN', EXIT.usage, found.problem)
}

const parseNames = (list: string | undefined): string[] => (list ?? '').split(',').filter((name) => name !== '')

const isLocal = (address: string): boolean => isLoopback(address.replace(/^\[|\]?:\d+$/g, ''))

const ACCESS_CHOICE =
  'The restored cluster does not enforce accounts, so on a network address its nodes are not ready until you choose. ' +
  'To enforce accounts, restore again with --admin-token-file. To give full access to anyone who can reach the nodes, start them with QUORATE_OPEN_ACCESS=yes\n'

function nextSteps(options: RestoreOptions, { stores, id, isOpen }: RestoreSummary): string {
  const { name, peerAdvertise, wait } = options
  const store = targetStore(options)
  if (wait === true) return ''
  const main = { ...options, store: MAIN_STORE }
  if (store !== MAIN_STORE)
    return (
      `The restore takes effect within seconds if ${name} is running, and otherwise when it starts. Until then, writes go to the old store and are discarded.\n` +
      `It is rejected if ${store} is restored again or dropped before then.\n` +
      `If ${name} did not host ${store}, it takes the place of one of its machines.\n` +
      `It is complete when "${suggestedCommand(main, ['store', 'list', '--json'])}" shows ${store} as healthy with the id ${id}. If the cluster has no store ${store}, create it with "${suggestedCommand(main, ['store', 'create', store])}"\n`
    )
  const start = `Start ${name} with this --data-dir. Start the other nodes with empty directories and --join ${peerAdvertise}\n${isOpen && !isLocal(peerAdvertise) ? ACCESS_CHOICE : ''}`
  if (stores.length === 0) return start
  const missing = `${start}The data of these stores is not included: ${stores.join(', ')}.`
  if (options.copy === true) return `${missing} In the copy, drop, recreate and restore those that you need\n`
  return (
    `${missing} On each machine, keep the subdirectory "stores" of the data directory. ` +
    'Once main is running, run "quorate store adopt NAME" for each store that survived, and "quorate restore --store NAME" for the others\n'
  )
}

async function report(io: DataIo, options: RestoreOptions, outcome: RestoreSummary): Promise<void> {
  const { dataDir, name } = options
  const store = targetStore(options)
  for (const warning of outcome.warnings ?? []) await warn(io, options, warning)
  if (options.json === true) {
    await writeJson(io, { dataDir, name, store, ...outcome })
    return
  }
  const { clusterId, keys, revision, tokens, isOpen, reached } = outcome
  if (reached !== undefined)
    await write(io.stdout, `reached revision ${reached.revision}, written ${timeText(reached.atMs)}\n`)
  await write(
    io.stdout,
    `restored ${keys} keys into ${printable(dataDir)}: cluster ${clusterId}, continuing from revision ${revision}\n` +
      nextSteps(options, outcome),
  )
  if (store !== MAIN_STORE && isOpen && options.wait !== true)
    await write(
      io.stderr,
      `warning: the restored store does not enforce accounts. If main does, it will not start: restore it with --admin-token-file\n`,
    )
  // The current connection reaches the original cluster, not its copy.
  const cluster = options.copy === true ? { endpoints: ['URL_OF_THE_COPY'] } : options
  if (tokens > 0 && options.adminTokenFile === undefined)
    await write(
      io.stderr,
      `warning: the restored state has ${tokens} valid ${tokens === 1 ? 'token' : 'tokens'}, and any later revocations are lost. ` +
        `Review the tokens with "${suggestedCommand({ ...cluster, store: MAIN_STORE }, ['auth', 'list'], store)}", or restore with --admin-token-file to revoke all of them\n`,
    )
}
