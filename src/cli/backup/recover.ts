// `quorate recover`: after a permanent loss of quorum, compares the surviving data directories and prints the command
// that restores the most recent one.
import { machineOfMember, MAIN_STORE } from '../../api/stores.ts'
import { createLogger } from '../../server/observability/logger.ts'
import { asMachines, checkMembersUnreachable } from '../../restore/lost-members.ts'
import { resolveSource, storeOfDirectory } from '../../restore/store-sources.ts'
import { mostUpToDate, readSurvivorState, type SurvivorState } from '../../restore/survivors.ts'
import { DAMAGE_ADVICE } from '../../storage/errors.ts'
import { logDestination, reportFileError } from './backup.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { CommandFailure, EXIT, printable, writeJson } from '../shared/output.ts'
import { tableText } from '../shared/table.ts'

const HEAD = ['DIRECTORY', 'NODE', 'LAST ENTRY', 'APPLIED', 'REVISION', 'KEYS', 'DIGEST']

export interface RecoverOptions {
  readonly store?: string
  readonly json?: true
}

const STORE_REMEDY = 'If it has a quorum, use "quorate store move" instead. Otherwise stop these machines first'

export async function recover(io: DataIo, paths: readonly string[], options: RecoverOptions): Promise<void> {
  const { store: wanted = MAIN_STORE } = options
  try {
    const { all, damaged } = await readAll(io, paths, wanted)
    const best = mostUpToDate(all.filter(({ distrusted }) => distrusted === undefined)) ?? mostUpToDate(all)
    if (best === undefined)
      throw new CommandFailure(
        'DAMAGED',
        EXIT.notApplied,
        `${damaged.map(describe).join('; ')}; without a usable directory, restore a backup`,
      )
    const foreign = all.find(({ clusterId }) => clusterId !== best.clusterId)
    if (foreign !== undefined)
      throw new CommandFailure(
        'OTHER_CLUSTER',
        EXIT.usage,
        `${best.path} and ${foreign.path} belong to different clusters; pass the directories of only one cluster`,
      )
    const store = await storeOfDirectory(best.path, wanted)
    if (options.store !== undefined && store !== wanted)
      throw new CommandFailure('OTHER_STORE', EXIT.usage, `${best.path} belongs to the store ${store}, not ${wanted}`)
    await checkMembersUnreachable(asMachines(best.members, store), store === MAIN_STORE ? undefined : STORE_REMEDY)
    const command = restoreCommand(best, store)
    const latest = mostUpToDate([best, ...all])!
    const newer = latest === best ? undefined : { path: latest.path, command: restoreCommand(latest, store) }
    const advice =
      recoveryAdvice(best, command, latest === best) + (newer === undefined ? '' : newerAdvice(latest, newer.command))
    if (options.json === true) await writeJson(io, { best: best.path, command, newer, directories: all, damaged })
    else
      await write(
        io.stdout,
        `${tableText(HEAD, all.map(rowOf))}\n${damaged.map((one) => `${describe(one)}\n`).join('')}${advice}`,
      )
  } catch (error) {
    await reportFileError(io, error, options.json === true)
  }
}

async function readAll(io: DataIo, paths: readonly string[], store: string) {
  const { log: logger } = createLogger({
    level: 'error',
    pretty: true,
    color: false,
    node: 'recover',
    destination: logDestination(io),
  })
  const all: SurvivorState[] = []
  const damaged: Damaged[] = []
  for (const path of paths) {
    await resolveSource(path, store)
      .then((node) => readSurvivorState(node, logger).catch(() => readSurvivorState(node, logger, true)))
      .then(
        (remains) => all.push(remains),
        (error: unknown) => damaged.push({ path, reason: damageReason(error) }),
      )
  }
  return { all, damaged }
}

/** An unusable directory. It is reported but not fatal, because another directory may suffice. */
interface Damaged {
  readonly path: string
  readonly reason: string
}

const describe = ({ path, reason }: Damaged): string => printable(`${path} cannot be used: ${reason}`)

/**
 * Describes the damage, omitting advice that only applies to starting a node. Rethrows errors that do not indicate
 * damage.
 */
function damageReason(error: unknown): string {
  const { code, message, reason } = error as { readonly code?: unknown; readonly message: string; reason?: string }
  if (typeof code !== 'string' || code === 'LOCKED') throw error
  return reason ?? message.replace(DAMAGE_ADVICE, '').trim()
}

const rowOf = ({
  path,
  name,
  last,
  applied,
  revision,
  keys,
  digest,
  isLogDamaged,
  distrusted,
}: SurvivorState): (string | number)[] => [
  printable(path),
  name,
  `${last.index} (term ${last.term})${isLogDamaged ? ', log damaged' : ''}${distrusted === undefined ? '' : ', distrusted'}`,
  applied.index,
  revision,
  keys,
  digest,
]

function restoreCommand({ path, name, members, distrusted }: SurvivorState, store: string): string {
  const peer = members.find((member) => member.name === name)?.peer ?? 'HOST:PORT'
  const dead = asMachines(members, store)
    .map((member) => member.name)
    .join(',')
  const machine = machineOfMember(store, name)
  const destination =
    store === MAIN_STORE
      ? `--data-dir NEW --name ${name} --peer-advertise ${peer}`
      : `--store ${store} --data-dir DATA_DIR_OF_${machine} --name ${machine}`
  return `quorate restore ${path} ${destination} --dead ${dead} --accept-loss${distrusted === undefined ? '' : ' --accept-distrusted'}`
}

const recoveryAdvice = ({ name, path, distrusted }: SurvivorState, command: string, isLatest: boolean): string =>
  (distrusted === undefined
    ? `${name} has the latest ${isLatest ? 'entry' : 'trusted state'}. If a majority of the nodes can still be started, start them instead; no data is lost that way.\n`
    : `No directory has a trusted state. ${name} has the latest entry, and its state passes verification, but was distrusted: ${printable(distrusted)}\n` +
      'If another member still has its state, start all nodes instead.\n') +
  `Otherwise restore from ${printable(path)}. Writes that were stored only on the lost nodes cannot be recovered:\n\n  ${printable(command)}\n`

const newerAdvice = ({ name, distrusted }: SurvivorState, command: string): string =>
  `\n${name} has later entries, which that command would lose. Its state passes verification, but was distrusted: ${printable(distrusted!)}\n` +
  `To restore it instead:\n\n  ${printable(command)}\n`
