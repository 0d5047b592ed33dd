// `quorate export`: writes a range at one revision as JSON lines, in the format of `GET /v1/kv`. A trailer line marks
// the export as complete.
import type { Entry } from '../../client/index.ts'
import { FileSystemError } from '../../storage/errors.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { TRANSFER_TIMEOUT_MS, type KeyOptions, type RangeCommandOptions } from '../shared/data-options.ts'
import { isStdout, replaceFile } from '../shared/files.ts'
import { CommandFailure, entryJson, EXIT, exitCodeOfSignal, writeJson, writeOrFail } from '../shared/output.ts'
import { warnOfOmittedStores } from '../shared/omitted-stores.ts'
import { ProgressLine } from '../shared/progress.ts'
import { boundsOf, runCommand, type CommandContext } from '../shared/run-command.ts'
import { STOP_SIGNALS, type StopSignal } from '../shared/signals.ts'
import { RemainingTtls } from './remaining-ttls.ts'

export interface ExportOptions extends KeyOptions, RangeCommandOptions {
  readonly revision?: number
  readonly output?: string
}

/** Output is buffered and written in chunks of about this size. */
const CHUNK_BYTES = 65_536
/** The size of a line, excluding its key and value. */
const ENTRY_BYTES = 128

export const exportRange = (io: DataIo, options: ExportOptions): Promise<void> =>
  runCommand(
    io,
    options,
    async (context) => {
      const isEverything = Object.keys(boundsOf(options)).length === 0
      const warn = async (): Promise<object> =>
        isEverything ? await warnOfOmittedStores(context, options, 'Export each of them with --store') : {}
      const { output = '-' } = options
      if (isStdout(output)) {
        await exportTo(context, options, (text) => writeOrFail(io, text, 'export'))
        await warn()
        return EXIT.ok
      }
      const saving = replaceFile(output, { keepsPermissions: true }, (append) => exportTo(context, options, append))
      const { count, revision } = await saving.catch((error: NodeJS.ErrnoException) => {
        if (error.syscall === undefined && !(error instanceof FileSystemError)) throw error
        throw new CommandFailure('OUTPUT', EXIT.notApplied, `${output} cannot be written: ${error.message}`)
      })
      const omitted = await warn()
      if (options.json === true) await writeJson(io, { count, revision, ...omitted })
      else await write(io.stdout, `${count} ${count === 1 ? 'key' : 'keys'} exported at revision ${revision}\n`)
      return EXIT.ok
    },
    // Handle all stop signals, so that the temporary file is removed.
    { stopSignals: STOP_SIGNALS },
  )

interface ExportTrailer {
  readonly count: number
  readonly revision: number
}

async function exportTo(
  { client, io, signal }: CommandContext,
  options: ExportOptions,
  take: (text: string) => Promise<unknown>,
): Promise<ExportTrailer> {
  const range = {
    ...boundsOf(options),
    revision: options.revision,
    timeoutMs: options.timeout ?? TRANSFER_TIMEOUT_MS,
    signal,
  }
  // No progress line is needed if the entries are printed to the terminal.
  const isPrinted = isStdout(options.output ?? '-') && io.stdout.isTTY === true
  const progress = isPrinted ? undefined : new ProgressLine(io.stderr, { verb: 'exported', unit: 'keys' })
  if (progress !== undefined && io.stderr.isTTY === true)
    void client.count(range).then(
      (total) => (progress.total = total),
      // The scan encounters the same failure and reports it.
      () => {},
    )
  const scan = client.scan(range)
  const ttls = new RemainingTtls(client, { timeoutMs: range.timeoutMs, signal })
  let chunk: Entry[] = []
  let chunkBytes = 0
  let count = 0
  const takeChunk = async (): Promise<string> => {
    const entries = chunk
    chunk = []
    chunkBytes = 0
    return await linesOf(entries, ttls)
  }
  let rest: string
  try {
    for await (const entry of scan) {
      chunk.push(entry)
      chunkBytes += ENTRY_BYTES + entry.key.length + entry.value.length
      count++
      if (chunkBytes < CHUNK_BYTES) continue
      await take(await takeChunk())
      progress?.update(count)
    }
    rest = await takeChunk()
  } catch (error) {
    if (!signal.aborted) throw error
    const code = exitCodeOfSignal(signal.reason as StopSignal)
    throw new CommandFailure('ABORTED', code, `interrupted after ${count} keys; the export is not complete`)
  } finally {
    await progress?.end()
  }
  const end = { count, revision: scan.revision! }
  await take(`${rest}${JSON.stringify({ end: true, ...end })}\n`)
  return end
}

/** An import needs the TTL, but entries lack it when they are read at a past revision or after a reconnect. */
async function linesOf(entries: readonly Entry[], ttls: RemainingTtls): Promise<string> {
  const lacking = entries.filter(({ lease, ttlMs }) => lease !== undefined && ttlMs === undefined)
  const found = new Map(await Promise.all(lacking.map(async (entry) => [entry, await ttls.of(entry)] as const)))
  let text = ''
  for (const entry of entries)
    text += `${JSON.stringify(found.has(entry) ? { ...entryJson(entry), ttlMs: found.get(entry) } : entryJson(entry))}\n`
  return text
}
