// `quorate purge`: erases the earlier values of a key, and reports which members have finished.
import type { MemberPurgeStatus, PurgeResult, PurgeStatus } from '../../client/index.ts'
import { write } from '../shared/data-io.ts'
import type { DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { CommandFailure, EXIT, writeJson } from '../shared/output.ts'
import { argumentBytes, runCommand } from '../shared/run-command.ts'

export interface PurgeCommandOptions extends CommonOptions {
  readonly key64?: true
  readonly status?: true
}

const BACKUPS =
  'existing backups still contain the earlier values: delete them. Scheduled backups continue from a new base'

export const purge = (io: DataIo, key: string | undefined, options: PurgeCommandOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    if ((key === undefined) !== (options.status === true))
      throw new CommandFailure('BAD_PARAMETER', EXIT.usage, 'give either a KEY or --status')
    const result =
      key === undefined ? undefined : await client.purge(argumentBytes(key, options.key64, 'KEY'), { signal })
    const status = result ?? (await client.purgeStatus({ signal }))
    if (options.json === true) await writeJson(io, status)
    else {
      const lines = result === undefined ? statusLines(status) : resultLines(result)
      await write(io.stdout, `${lines.join('\n')}\n`)
    }
    return status.complete ? EXIT.ok : EXIT.unavailable
  })

function resultLines(result: PurgeResult): string[] {
  const { currentRevision, complete } = result
  const current =
    currentRevision === null
      ? 'the key has no current value'
      : `the current value (revision ${currentRevision}) stays; to erase it too, replace or delete it and purge again`
  const check = complete ? [] : ['not finished: check with quorate purge --status']
  return ['the earlier values of the key can no longer be read', current, ...statusLines(result), BACKUPS, ...check]
}

function statusLines({ members }: PurgeStatus): string[] {
  const erased = members.filter(({ state }) => state === 'erased').map(({ name }) => name)
  const summary = erased.length === 0 ? [] : [`no purged value is left in the files of ${erased.join(', ')}`]
  return [...summary, ...members.flatMap(unfinishedLine)]
}

function unfinishedLine({ name, state, error }: MemberPurgeStatus): string[] {
  if (state === 'erased') return []
  if (state === 'erasing') return [`${name} is still erasing`]
  if (state === 'failing') return [`${name} could not erase the values yet, and retries: ${error}`]
  return [`${name} is down or unreachable and may still have the values; it erases them when it returns`]
}
