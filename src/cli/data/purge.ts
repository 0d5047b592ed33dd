// `quorate purge`: erases the earlier values of a key, and reports which members have finished.
import type { Key, MemberPurgeStatus, PreviousCopy, PurgeResult, PurgeStatus } from '../../client/index.ts'
import { issuerOf } from '../../client/errors/issuer.ts'
import { isKnown } from '../history/matching.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { CommandFailure, EXIT, printable, writeJson, usageError } from '../shared/output.ts'
import { argumentBytes, runCommand, type CommandContext } from '../shared/run-command.ts'
import { WaitLine } from '../shared/wait-line.ts'
import { suggestedCommand } from '../shared/suggested-command.ts'
import { machineOfMember, MAIN_STORE } from '../../api/stores.ts'
import { recorded } from '../shared/outcome.ts'

export interface PurgeCommandOptions extends CommonOptions {
  readonly key64?: true
  readonly status?: true
  readonly force?: true
}

const BACKUPS =
  'existing backups still contain the earlier values: delete them. Scheduled backups continue from a new base'

export const purge = (io: DataIo, key: string | undefined, options: PurgeCommandOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    const { client, signal } = context
    if ((key === undefined) !== (options.status === true)) throw usageError('specify either a KEY or --status')
    const result =
      key === undefined
        ? undefined
        : await withElapsedTime(io, options, purgeKey(context, argumentBytes(key, options.key64, 'KEY'), options))
    const status = result ?? (await client.purgeStatus({ signal }))
    // The endpoints may be those of an additional store.
    const store = issuerOf(status)?.name ?? options.store ?? MAIN_STORE
    const { previousCopies = [], uncheckedMachines = [] } = status
    const warnings = [
      ...previousCopies.map(copyWarning),
      ...uncheckedMachines.map(
        (name) =>
          `${name} may have a previous copy of ${store}: it did not respond, or has not set its data aside yet. If this persists, run ${suggestedCommand(options, ['doctor'])}`,
      ),
    ]
    const complete = status.complete && uncheckedMachines.length === 0
    if (options.json === true) await writeJson(io, { ...status, ...(warnings.length > 0 && { warnings }) })
    else {
      const lines = result === undefined ? statusLines(status, store) : resultLines(result, store)
      if (!complete) lines.push(`not finished: check again with ${suggestedCommand(options, ['purge', '--status'])}`)
      await write(io.stdout, `${[...warnings.map((text) => `warning: ${printable(text)}`), ...lines].join('\n')}\n`)
    }
    if (!complete) return EXIT.unavailable
    // The copies that `main` reports belong to other stores, so they have no value of its key.
    if (previousCopies.length === 0 || (result !== undefined && store === MAIN_STORE)) return EXIT.ok
    const message = 'previous copies may still contain purged values; delete the directories in the warnings'
    throw new CommandFailure('INCOMPLETE', EXIT.notApplied, message)
  })

/** A large store takes minutes. */
async function withElapsedTime<T>(io: DataIo, { json }: CommonOptions, purging: Promise<T>): Promise<T> {
  const line = new WaitLine(io.stderr, json)
  let seconds = 0
  // A failure to display progress must not fail the purge.
  const show = (): void =>
    void line.show(`waiting for the members to rewrite their files (${++seconds} s)`).catch(() => {})
  const timer = setInterval(show, 1_000)
  try {
    return await purging
  } finally {
    clearInterval(timer)
    if (seconds > 0) await line.end()
  }
}

const copyWarning = ({ store, machine, path }: PreviousCopy): string =>
  `${path} on ${machine} is a previous copy of ${store ?? 'a store'}, which no purge erases: delete it unless you need its data`

/** The files may still hold values of a key whose history was compacted, so --force purges a key that is not known. */
async function purgeKey(context: CommandContext, key: Key, { force }: PurgeCommandOptions): Promise<PurgeResult> {
  const { client, io, signal } = context
  if (force !== true && (await isKnown(context, { key })) === false)
    throw usageError(
      'no version of this key was found. Check its spelling; purge takes one key, not a prefix. If its history was compacted, pass --force to erase any values that are left in the files',
    )
  return recorded(io, client.purge(key, { signal }))
}

function resultLines(result: PurgeResult, store: string): string[] {
  const { currentRevision } = result
  const current =
    currentRevision === null
      ? 'the key has no current value'
      : `the current value (revision ${currentRevision}) stays; to erase it too, replace or delete it and purge again`
  const erased = 'the earlier values of the key can no longer be read'
  return [erased, current, ...statusLines(result, store), BACKUPS]
}

function statusLines({ members }: PurgeStatus, store: string): string[] {
  const erased = members.filter(({ state }) => state === 'erased').map(({ name }) => name)
  const machines = erased.map((name) => machineOfMember(store, name)).join(', ')
  const summary =
    erased.length === 0 ? [] : [`no purged value is left in the files of the store ${store} on ${machines}`]
  return [...summary, ...members.flatMap(unfinishedLine)]
}

function unfinishedLine({ name, state, error }: MemberPurgeStatus): string[] {
  if (state === 'erased') return []
  if (state === 'erasing') return [`${name} is still erasing`]
  if (state === 'failing')
    return [`${name} could not erase the values yet, and is retrying: ${error ?? 'its log has the reason'}`]
  return [`${name} is down or unreachable and may still have the values; it erases them when it returns`]
}
