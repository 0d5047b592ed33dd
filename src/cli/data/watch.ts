// `quorate watch`: prints one line per change until Ctrl-C or until stdout is closed. The watch survives node failures.
import { ClientError, type WatchEvent } from '../../client/index.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { WatchCommandOptions } from '../shared/data-options.ts'
import { entryJson, EXIT, keyJson, displayBytes, usageError } from '../shared/output.ts'
import { argumentBytes, boundsOf, runCommand, type CommandContext } from '../shared/run-command.ts'

export const watch = (io: DataIo, key: string | undefined, options: WatchCommandOptions): Promise<void> =>
  runCommand(io, options, (context) => printChanges(context, key, options), { isStreaming: true })

async function printChanges(
  { client, io, signal, onProblem }: CommandContext,
  key: string | undefined,
  options: WatchCommandOptions,
): Promise<number> {
  const { revision, initial, prev, prefix, from, to } = options
  if (key !== undefined && (prefix ?? from ?? to) !== undefined)
    throw usageError('specify either a KEY or a range (--prefix, --from or --to)')
  if (initial === true && revision !== undefined) throw usageError('--initial cannot be combined with --revision')
  const one = key === undefined ? {} : { key: argumentBytes(key, options.key64, 'KEY') }
  const watcher = client.watch({ ...one, ...boundsOf(options), revision, initial, prev, signal, onProblem })
  const line = options.json === true ? jsonLine : prettyLine
  try {
    for await (const event of watcher) if (!(await write(io.stdout, line(event)))) break
  } catch (error) {
    // Ctrl-C and a closed stdout are the normal ways to end a watch.
    if (!(error instanceof ClientError) || error.code !== 'ABORTED') throw error
  }
  return EXIT.ok
}

/** Formats an event as the HTTP API does. */
function jsonLine(event: WatchEvent): string {
  const { kind, revision } = event
  if (kind === 'sync') return `${JSON.stringify({ event: 'sync', revision })}\n`
  const entry = kind === 'put' ? entryJson(event.entry) : keyJson(event.key)
  const prev = event.previous === undefined ? {} : { prev: entryJson(event.previous) }
  return `${JSON.stringify({ event: kind, revision, ...entry, ...prev })}\n`
}

function prettyLine(event: WatchEvent): string {
  if (event.kind === 'sync') return `${event.revision}\tsync\n`
  const before = event.previous === undefined ? '' : `\t(was ${displayBytes(event.previous.value)})`
  const value = event.kind === 'put' ? `\t${displayBytes(event.entry.value)}` : ''
  return `${event.revision}\t${event.kind}\t${displayBytes(event.key)}${value}${before}\n`
}
