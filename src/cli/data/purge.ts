// `quorate purge`: erases the earlier values of a key, and reports which members have finished.
import {
  ClientError,
  type Key,
  type MemberPurgeStatus,
  type PreviousCopy,
  type PurgeResult,
  type PurgeStatus,
} from '../../client/index.ts'
import { isKnown } from '../history/matching.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { EXIT, printable, writeJson, usageError } from '../shared/output.ts'
import { argumentBytes, isMain, withMain, runCommand, type CommandContext } from '../shared/run-command.ts'
import { WaitLine } from '../shared/wait-line.ts'
import { suggestedCommand } from '../shared/suggested-command.ts'
import { MAIN_STORE } from '../../api/stores.ts'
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
    const { previousCopies, notes: warnings } = await findCopies(status, options, signal)
    if (options.json === true)
      await writeJson(io, {
        ...status,
        ...(warnings.length > 0 && { warnings }),
        ...(previousCopies.length > 0 && { previousCopies }),
      })
    else {
      const lines = result === undefined ? statusLines(status) : resultLines(result, options)
      await write(io.stdout, `${[...warnings.map((text) => `warning: ${printable(text)}`), ...lines].join('\n')}\n`)
    }
    return status.complete ? EXIT.ok : EXIT.unavailable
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

/**
 * Adds the copies on machines that no longer host the store, which only `main` can report. The store's token is not
 * sent to `main`.
 */
async function findCopies(
  { previousCopies: own = [] }: PurgeStatus,
  options: CommonOptions,
  signal: AbortSignal,
): Promise<{ readonly previousCopies: readonly PreviousCopy[]; readonly notes: readonly string[] }> {
  if (isMain(options)) return { previousCopies: own, notes: own.map(copyWarning) }
  try {
    const { previousCopies: all = [] } = await withMain(options, (main) => main.purgeStatus({ signal }))
    const others = all
      .filter(({ store }) => store === null || store === options.store)
      .filter(({ machine, path }) => !own.some((copy) => copy.machine === machine && copy.path === path))
    const previousCopies = [...own, ...others]
    return { previousCopies, notes: previousCopies.map(copyWarning) }
  } catch (error) {
    // The purge has taken effect, so a failed check must not hide its result.
    if (!(error instanceof ClientError)) throw error
    const check = suggestedCommand(options, ['purge', '--status'], MAIN_STORE)
    const unchecked = `machines that no longer host ${options.store} were not checked for copies of it (${error.code}): run ${check} as an administrator of main`
    return { previousCopies: own, notes: [...own.map(copyWarning), unchecked] }
  }
}

const copyWarning = ({ store, machine, path }: PreviousCopy): string =>
  `${path} on ${machine} is an earlier copy of ${store ?? 'a store'}, which no purge erases: delete it unless you need its data`

/** The files may still hold values of a key whose history was compacted, so --force purges a key that is not known. */
async function purgeKey(context: CommandContext, key: Key, { force }: PurgeCommandOptions): Promise<PurgeResult> {
  const { client, io, signal } = context
  if (force !== true && (await isKnown(context, { key })) === false)
    throw usageError(
      'no version of this key was found. Check its spelling; purge takes one key, not a prefix. If its history was compacted, pass --force to erase any values that are left in the files',
    )
  return recorded(io, client.purge(key, { signal }))
}

function resultLines(result: PurgeResult, options: CommonOptions): string[] {
  const { currentRevision, complete } = result
  const current =
    currentRevision === null
      ? 'the key has no current value'
      : `the current value (revision ${currentRevision}) stays; to erase it too, replace or delete it and purge again`
  const check = complete ? [] : [`not finished: check with ${suggestedCommand(options, ['purge', '--status'])}`]
  const erased = 'the earlier values of the key can no longer be read'
  return [erased, current, ...statusLines(result), BACKUPS, ...check]
}

function statusLines({ members }: PurgeStatus): string[] {
  const erased = members.filter(({ state }) => state === 'erased').map(({ name }) => name)
  const summary = erased.length === 0 ? [] : [`no purged value is left in the files of ${erased.join(', ')}`]
  return [...summary, ...members.flatMap(unfinishedLine)]
}

function unfinishedLine({ name, state, error }: MemberPurgeStatus): string[] {
  if (state === 'erased') return []
  if (state === 'erasing') return [`${name} is still erasing`]
  if (state === 'failing')
    return [`${name} could not erase the values yet, and is retrying: ${error ?? 'its log has the reason'}`]
  return [`${name} is down or unreachable and may still have the values; it erases them when it returns`]
}
