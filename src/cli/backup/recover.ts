// `quorate recover`: after a permanent loss of quorum, compares the surviving data directories and prints the command
// that restores the most recent usable one.
import { machineOfMember, MAIN_STORE } from '../../api/stores.ts'
import { suggestedCommand } from '../shared/suggested-command.ts'
import { createLogger } from '../../server/observability/logger.ts'
import { asMachines, checkMembersUnreachable } from '../../restore/lost-members.ts'
import { storeOfDirectory } from '../../restore/store-sources.ts'
import {
  examineSurvivor,
  isLater,
  mostUpToDate,
  type RejectedSurvivor,
  type SurvivorState,
} from '../../restore/survivors.ts'
import type { VerifyProgress } from '../../storage/state-db/snapshots/state-check.ts'
import { logDestination, reportFileError } from './backup.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { CommandFailure, EXIT, printable, writeJson } from '../shared/output.ts'
import { ProgressLine } from '../shared/progress.ts'
import { tableText } from '../shared/table.ts'

const HEAD = ['DIRECTORY', 'NODE', 'LAST ENTRY', 'APPLIED', 'REVISION', 'KEYS', 'DIGEST']

export interface RecoverOptions {
  readonly store?: string
  readonly json?: true
}

export const restoreABackup = (store: string): string =>
  store === MAIN_STORE
    ? 'restore a backup; see docs/operations/backups.md#restore'
    : 'restore a backup; see docs/operations/stores.md#restore-a-store'

const STORE_REMEDY = 'If it has a quorum, use "quorate store move" instead. Otherwise stop these machines first'

export async function recover(io: DataIo, paths: readonly string[], options: RecoverOptions): Promise<void> {
  const { store: wanted = MAIN_STORE } = options
  try {
    const { all, rejected } = await readAll(io, paths, wanted)
    const best = mostUpToDate(all.filter(({ distrusted }) => distrusted === undefined)) ?? mostUpToDate(all)
    if (best === undefined)
      throw new CommandFailure(
        'DAMAGED',
        EXIT.notApplied,
        `${rejected.map(describe).join('; ')}; without a usable directory, ${restoreABackup(wanted)}`,
      )
    const foreign = [...all, ...rejected].find(
      ({ clusterId = best.clusterId, last }) => last && clusterId !== best.clusterId,
    )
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
    const damaged = rejected.map(({ path, reason, last }) => ({
      path,
      reason,
      last,
      hasLaterEntries: isLater(last ?? best.last, best.last),
    }))
    const ahead = damaged.filter(({ hasLaterEntries }) => hasLaterEntries)
    const advice =
      recoveryAdvice(best, command, ahead.length > 0 ? 'usable state' : latest === best ? 'entry' : 'trusted state') +
      (newer === undefined ? '' : newerAdvice(latest, newer.command)) +
      aheadAdvice(ahead)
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
  const rejected: RejectedSurvivor[] = []
  for (const path of paths) {
    const found = await withVerifyProgress(io, ` (${printable(path)})`, (onProgress) =>
      examineSurvivor(path, store, logger, onProgress),
    )
    if ('reason' in found) rejected.push(found)
    else all.push(found)
  }
  return { all, rejected }
}

/** Shows a progress line for each state that `work` verifies. `detail` is appended to it. */
export async function withVerifyProgress<T>(
  io: DataIo,
  detail: string,
  work: (onProgress: VerifyProgress) => Promise<T>,
): Promise<T> {
  let line: ProgressLine | undefined
  try {
    return await work((keys, { liveKeys: total }) => {
      if (keys === 0 || keys >= total) {
        void line?.end()
        line = new ProgressLine(io.stderr, { verb: 'verified', unit: 'keys', total })
      }
      if (keys < total) line?.update(keys, detail)
    })
  } finally {
    await line?.end()
  }
}

const describe = ({ path, reason }: Pick<RejectedSurvivor, 'path' | 'reason'>): string =>
  printable(`${path} cannot be used: ${reason}`)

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
  const source = path.startsWith('-') ? `./${path}` : path
  const destination =
    store === MAIN_STORE
      ? ['--data-dir', 'NEW', '--name', name, '--peer-advertise', peer]
      : ['--store', store, '--data-dir', `DATA_DIR_OF_${machine}`, '--name', machine]
  const accept = ['--accept-loss', ...(distrusted === undefined ? [] : ['--accept-distrusted'])]
  return suggestedCommand({}, ['restore', source, ...destination, '--dead', dead, ...accept])
}

const recoveryAdvice = ({ name, path, distrusted }: SurvivorState, command: string, latest: string): string =>
  (distrusted === undefined
    ? `${name} has the latest ${latest}. If a majority of the nodes can still be started, start them instead; no data is lost that way.\n`
    : `No directory has a trusted state. ${name} has the latest ${latest}, and its state passes verification, but was distrusted: ${printable(distrusted)}\n` +
      'If another member still has its state, start all nodes instead.\n') +
  `Otherwise restore from ${printable(path)}. Writes that were stored only on the lost nodes cannot be recovered:\n\n  ${printable(command)}\n`

const newerAdvice = ({ name, distrusted }: SurvivorState, command: string): string =>
  `\n${name} has later entries, which that command would lose. Its state passes verification, but was distrusted: ${printable(distrusted!)}\n` +
  `To restore it instead:\n\n  ${printable(command)}\n`

const aheadAdvice = (ahead: readonly Pick<RejectedSurvivor, 'path' | 'last'>[]): string =>
  ahead
    .map(
      ({ path, last }) =>
        `\n${printable(path)} has later entries, up to ${last!.index} (term ${last!.term}), but cannot be used. ` +
        'Keep it, and check whether a backup has those writes.\n',
    )
    .join('')
