// `quorate log`: lists the changes of a key or prefix with author, time and note, newest first.
import type { Change } from '../../client/index.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { bytesJson, EXIT, keyJson, printable, displayBytes } from '../shared/output.ts'
import { runCommand, type CommandContext } from '../shared/run-command.ts'
import { localTime, type PointInTimeArgument } from './point-in-time.ts'
import {
  historyTarget,
  prefixBelow,
  targetWords,
  type HistoryTargetOptions,
  type HistoryCommandTarget,
} from './history-target.ts'
import { suggestedCommand } from '../shared/suggested-command.ts'

export interface LogOptions extends HistoryTargetOptions {
  readonly values?: true
  readonly limit?: number
  readonly since?: PointInTimeArgument
}

/** Default for --limit. */
const LINES = 30
/** Maximum number of changes to read, which bounds the running time for frequently written keys. */
const CHANGES_MAX = 10_000
const PAGE = 1_000
/** Changes to a key by the same author are grouped into one line if they are less than this far apart. */
const GROUP_WINDOW_MS = 3_600_000
/** Values are truncated to this many characters, except with --json. */
const VALUE_MAX = 100

/** Changes of one key that are shown as one line. */
interface Line {
  readonly newest: Change
  oldest: Change
  count: number
}

export const log = (io: DataIo, name: string | undefined, options: LogOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    const keys = name === undefined && options.prefix === undefined ? { prefix: '' } : historyTarget(name, options)
    if (options.json === true) return printJson(context, keys, options)
    if (options.since !== undefined) await write(io.stderr, `since ${options.since.text}\n`)
    // Changes are grouped only when listing a prefix.
    const isFolded = 'prefix' in keys && options.values !== true
    const { lines, older } = await linesOf(context, keys, options, isFolded)
    if (lines.length === 0) await write(io.stderr, `no changes in the history${hint(keys, options)}\n`)
    await write(io.stdout, tableOf(lines.map((line) => cellsOf(line, 'prefix' in keys))))
    if (older !== undefined) await write(io.stderr, `${older}\n`)
    return EXIT.ok
  })

function hint(keys: HistoryCommandTarget, options: LogOptions): string {
  if ('prefix' in keys) return ''
  const command = suggestedCommand(options, ['log', ...targetWords(prefixBelow(keys.key))])
  return `; for the keys under this prefix, run: ${command}`
}

async function linesOf(
  { client, signal }: CommandContext,
  keys: HistoryCommandTarget,
  { values, limit = LINES, since }: LogOptions,
  isFolded: boolean,
): Promise<{ readonly lines: readonly Line[]; readonly older?: string }> {
  const pageSize = isFolded ? PAGE : Math.min(PAGE, limit + 1)
  const lines: Line[] = []
  const latest = new Map<string, Line>()
  let read = 0
  for await (const change of client.history(keys, { values, since: since?.moment, pageSize, signal })) {
    if (isFolded && ++read > CHANGES_MAX)
      return {
        lines,
        older: `only the last ${CHANGES_MAX} changes were read; for older ones, specify a longer prefix or a single key`,
      }
    const key = displayBytes(change.key)
    const line = isFolded ? latest.get(key) : undefined
    if (line !== undefined && isSameGroup(line.oldest, change)) {
      line.oldest = change
      line.count++
      continue
    }
    if (lines.length === limit)
      return { lines, older: `there are older changes; to see more, use --limit ${2 * limit}` }
    const next = { newest: change, oldest: change, count: 1 }
    lines.push(next)
    latest.set(key, next)
  }
  return { lines }
}

function isSameGroup(later: Change, earlier: Change): boolean {
  const betweenMs = (later.modifiedAt?.getTime() ?? 0) - (earlier.modifiedAt?.getTime() ?? 0)
  return (
    (['type', 'account', 'client', 'note', 'lease'] as const).every((name) => later[name] === earlier[name]) &&
    betweenMs < GROUP_WINDOW_MS
  )
}

function cellsOf({ newest, oldest, count }: Line, hasKey: boolean): readonly string[] {
  const { key, type, revision, modifiedAt, account, client, lease, bytes, note, value } = newest
  const size =
    type === 'put'
      ? newest.erased === true
        ? 'purged'
        : bytes === 1
          ? '1 byte'
          : `${bytes ?? 0} bytes`
      : lease === undefined
        ? 'deleted'
        : 'deleted with its lease'
  const others = count === 1 ? '' : `${count} changes since ${timeOf(oldest)}`
  const notes = [others, printable(note ?? '')].filter((text) => text !== '').join('  ')
  return [
    modifiedAt === undefined ? '-' : localTime(modifiedAt),
    printable(account ?? client ?? '-'),
    `r${revision}`,
    ...(hasKey ? [displayBytes(key)] : []),
    size,
    ...(value === undefined ? [notes, ''] : [notes || '-', shortValue(value)]),
  ]
}

const timeOf = ({ modifiedAt, revision }: Change): string =>
  modifiedAt === undefined ? `r${revision}` : localTime(modifiedAt)

function shortValue(value: Uint8Array): string {
  const text = displayBytes(value)
  return text.length > VALUE_MAX ? `${text.slice(0, VALUE_MAX)}…` : text
}

/** Formats rows as aligned columns without a header. */
function tableOf(rows: readonly (readonly string[])[]): string {
  const widths = (rows[0] ?? []).map((_, column) => rows.reduce((max, row) => Math.max(max, row[column]!.length), 0))
  return rows
    .map(
      (row) =>
        `${row
          .map((cell, column) => cell.padEnd(widths[column]!))
          .join('  ')
          .trimEnd()}\n`,
    )
    .join('')
}

/** Prints each change in the JSON format of the HTTP API. */
async function printJson(
  { client, io, signal }: CommandContext,
  keys: HistoryCommandTarget,
  { values, limit, since }: LogOptions,
): Promise<number> {
  for await (const change of client.history(keys, { values, limit, since: since?.moment, signal })) {
    const { key, type, revision, value, modifiedAt, ...metadata } = change
    const document = {
      ...keyJson(key),
      type,
      revision,
      ...(value === undefined ? {} : bytesJson('value', value)),
      modifiedAt: modifiedAt?.toISOString(),
      ...metadata,
    }
    if (!(await write(io.stdout, `${JSON.stringify(document)}\n`))) break
  }
  return EXIT.ok
}
