// `quorate get`: reads a key or lists a range. A single value is written to stdout, and its metadata to stderr.
import type { Entry, GetResult, Key, PageOptions, ReadOptions } from '../../client/index.ts'
import { localTime, resolvedText } from '../history/point-in-time.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { flagOf, keysOf, type GetCommandOptions } from '../shared/data-options.ts'
import {
  bytesJson,
  CommandFailure,
  entryJson,
  EXIT,
  changeMetadataJson,
  jsonLine,
  printable,
  displayBytes,
  writeJson,
  writeValue,
  usageError,
} from '../shared/output.ts'
import { argumentBytes, boundsOf, runCommand, type CommandContext } from '../shared/run-command.ts'
import { prefixHint } from '../shared/suggested-command.ts'

/** Output is buffered and written in chunks of about this many characters. */
const CHUNK_LENGTH = 65_536
/** Range options that `list` supports but `scan` does not. */
const LIST_ONLY_OPTIONS = ['limit', 'keysOnly', 'reverse', 'maxStale', 'minRevision'] as const
/** Entries per request when listing page by page. */
const PAGE_SIZE = 1_000

export const get = (io: DataIo, key: string | undefined, options: GetCommandOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    const keys = keysOf(key, options)
    if (keys === undefined) throw usageError('specify either a KEY or a range (--prefix, --from or --to)')
    if (keys === 'range') return getRange(context, options)
    return getOne(context, key!, options)
  })

async function getOne(context: CommandContext, key: string, options: GetCommandOptions): Promise<number> {
  const { client, io, signal } = context
  for (const name of ['limit', 'keysOnly', 'count', 'reverse', 'separator'] as const) {
    if (options[name] !== undefined) throw usageError(`${flagOf(name)} requires a range (--prefix, --from or --to)`)
  }
  const name = argumentBytes(key, options.key64, 'KEY')
  const revision = await revisionOf(context, name, options)
  const entry = await client.get(name, { signal, revision, ...freshness(options) })
  if (entry === undefined) {
    const message = `there is no key ${JSON.stringify(key)}`
    throw new CommandFailure('KEY_NOT_FOUND', EXIT.notFound, message, prefixHint('get', key, options))
  }
  if (options.json === true) {
    const { storeRevision, stalenessMs } = entry
    await writeJson(io, {
      ...entryJson(entry),
      ...changeMetadataJson(entry),
      storeRevision,
      ...(stalenessMs === undefined ? {} : { stalenessMs }),
    })
    return EXIT.ok
  }
  if (options.meta === true) await write(io.stderr, metaText(entry))
  await writeValue(io, entry.value)
  return EXIT.ok
}

const FIRST_KEY = '\0'

/**
 * Resolves --revision or --at to a revision; undefined means the current one. `key` is any key that the command reads.
 */
async function revisionOf(
  { client, io, signal }: CommandContext,
  key: Key,
  { revision, at, json }: GetCommandOptions,
): Promise<number | undefined> {
  if (at === undefined) return revision
  const { from } = await client.diff({ key }, { since: at.moment, until: at.moment, signal })
  if (json !== true) await write(io.stderr, `as of ${resolvedText(at, from)}\n`)
  return from.revision
}

/** Prints one line per entry, with control characters escaped. --json prints the exact values. */
async function getRange(context: CommandContext, options: GetCommandOptions): Promise<number> {
  const { client, io, signal } = context
  const { limit, keysOnly, reverse } = options
  const bounds = boundsOf(options)
  const first = bounds.prefix ?? bounds.from ?? ''
  const revision = await revisionOf(context, first.length === 0 ? FIRST_KEY : first, options)
  const scanOptions = { ...bounds, signal, revision }
  const range = { ...scanOptions, ...freshness(options) }
  if (options.count === true) {
    const count = await client.count(range)
    if (options.json === true) await writeJson(io, { count })
    else await write(io.stdout, `${count}\n`)
    return EXIT.ok
  }
  if (options.separator !== undefined) return getLevel(context, range, options)
  const canScan = options.consistency !== 'stale' && LIST_ONLY_OPTIONS.every((name) => options[name] === undefined)
  // A scan is cheaper for client and server, but omits `ttlMs` after a reconnect, so --json cannot use it.
  const entries =
    canScan && options.json !== true
      ? client.scan(scanOptions)
      : client.list({ ...range, limit, keysOnly, reverse, pageSize: PAGE_SIZE })
  const line = options.json === true ? entryJsonLine : prettyLine
  let text = ''
  try {
    for await (const entry of entries) {
      text += line(entry, keysOnly === true)
      if (text.length < CHUNK_LENGTH) continue
      const chunk = text
      text = ''
      if (!(await write(io.stdout, chunk))) break
    }
  } finally {
    // Flush the entries that were read, even after a failure.
    if (text !== '') await write(io.stdout, text)
  }
  return EXIT.ok
}

/** Prints the entries and prefixes of one level in key order. Both count towards --limit. */
async function getLevel(
  { client, io }: CommandContext,
  range: PageOptions,
  options: GetCommandOptions,
): Promise<number> {
  const { separator, keysOnly, reverse, json } = options
  const entryLine = json === true ? entryJsonLine : prettyLine
  const prefixLine = (prefix: Buffer): string =>
    json === true ? jsonLine(bytesJson('prefix', prefix)) : `${displayBytes(prefix)}\n`
  let left = options.limit ?? Infinity
  let cursor: string | undefined
  do {
    const page = await client.page({ ...range, separator, keysOnly, reverse, cursor, limit: Math.min(left, PAGE_SIZE) })
    const lines = [
      ...page.entries.map((entry) => ({ key: Buffer.from(entry.key), text: entryLine(entry, keysOnly === true) })),
      ...page.prefixes.map((prefix) => Buffer.from(prefix)).map((key) => ({ key, text: prefixLine(key) })),
    ].sort((a, b) => (reverse === true ? b.key.compare(a.key) : a.key.compare(b.key)))
    if (!(await write(io.stdout, lines.map(({ text }) => text).join('')))) break
    left -= lines.length
    cursor = page.cursor
  } while (cursor !== undefined && left > 0)
  return EXIT.ok
}

function entryJsonLine(entry: Entry, isKeyOnly: boolean): string {
  const all = entryJson(entry)
  const { value: _value, value64: _value64, ...meta } = all
  return jsonLine(isKeyOnly ? meta : all)
}

const prettyLine = (entry: Entry, isKeyOnly: boolean): string =>
  isKeyOnly ? `${displayBytes(entry.key)}\n` : `${displayBytes(entry.key)}\t${displayBytes(entry.value)}\n`

const freshness = ({ consistency, maxStale, minRevision }: GetCommandOptions): ReadOptions => ({
  consistency,
  maxStaleMs: maxStale,
  minRevision,
})

function metaText(entry: GetResult): string {
  const lines: readonly (readonly [string, string | number | undefined])[] = [
    ['revision', entry.revision],
    ['created at revision', entry.createRevision],
    ['version', entry.version],
    ['content type', printable(entry.contentType)],
    ['size', `${entry.value.length} bytes`],
    ['lease', entry.lease],
    ['modified at', entry.modifiedAt && localTime(entry.modifiedAt)],
    ['modified by', entry.modifiedBy && printable(entry.modifiedBy)],
    ['time to live', entry.ttlMs === undefined ? undefined : `${entry.ttlMs} ms`],
    ['read at store revision', entry.storeRevision],
    ['staleness', entry.stalenessMs === undefined ? undefined : `${entry.stalenessMs} ms`],
  ]
  return lines.flatMap(([name, value]) => (value === undefined ? [] : [`${name}: ${value}\n`])).join('')
}
