// `quorate diff`: shows how a key or prefix has changed since a point in time.
import type { Difference, FoundMoment } from '../../client/index.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { entryJson, EXIT, keyJson, changeMetadataJson, displayBytes, writeJson } from '../shared/output.ts'
import { runCommand } from '../shared/run-command.ts'
import { differenceText, paintFor } from './format-diff.ts'
import { resolvedText, type PointInTimeArgument } from './point-in-time.ts'
import { historyTarget, type HistoryTargetOptions } from './history-target.ts'

export interface DiffCommandOptions extends HistoryTargetOptions {
  readonly since: PointInTimeArgument
  readonly until?: PointInTimeArgument
}

export const diff = (io: DataIo, name: string | undefined, options: DiffCommandOptions): Promise<void> =>
  runCommand(io, options, async ({ client, signal }) => {
    const { since, until } = options
    const moments = { since: since.moment, until: until?.moment }
    const target = historyTarget(name, options)
    const { from, to, keys, unknown } = await client.diff(target, { ...moments, signal })
    if (options.json === true) {
      const rest = unknown.length === 0 ? {} : { unknown: unknown.map(keyJson) }
      await writeJson(io, { from: momentJson(from), to: momentJson(to), keys: keys.map(differenceJson), ...rest })
      return exitCodeOf(unknown)
    }
    const end = until === undefined ? '' : ` until ${resolvedText(until, to)}`
    await write(
      io.stderr,
      `since ${resolvedText(since, from)}${end}${keys.length + unknown.length === 0 ? ': no differences' : ''}\n`,
    )
    const paint = paintFor(io)
    for (const difference of keys) if (!(await write(io.stdout, differenceText(difference, paint)))) break
    for (const key of unknown)
      await write(io.stderr, `changed, but its earlier value is no longer available: ${displayBytes(key)}\n`)
    return exitCodeOf(unknown)
  })

/**
 * The command fails if any earlier value is unknown, so that scripts do not mistake an incomplete diff for an empty
 * one.
 */
const exitCodeOf = (unknown: readonly unknown[]): number => (unknown.length === 0 ? EXIT.ok : EXIT.notApplied)

export const momentJson = ({ revision, at }: FoundMoment): object => ({ revision, at: at?.toISOString() })

const differenceJson = ({ key, before, after }: Difference): object => ({
  ...keyJson(key),
  before: before === undefined ? null : { ...entryJson(before), ...changeMetadataJson(before) },
  after: after === undefined ? null : { ...entryJson(after), ...changeMetadataJson(after) },
})
