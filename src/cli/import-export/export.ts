// `quorate export`: writes a range at one revision as JSON lines, in the format of `GET /v1/kv`. A trailer line marks
// the export as complete.
import type { Client } from '../../client/index.ts'
import { FileSystemError } from '../../storage/errors.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { TRANSFER_TIMEOUT_MS, type KeyOptions, type RangeCommandOptions } from '../shared/data-options.ts'
import { isStdout, replaceFile } from '../shared/files.ts'
import { CommandFailure, entryJson, EXIT, exitCodeOfSignal, writeJson, writeOrFail } from '../shared/output.ts'
import { warnOfOmittedStores } from '../shared/omitted-stores.ts'
import { ProgressLine } from '../shared/progress.ts'
import { boundsOf, runCommand, type CommandContext } from '../shared/run-command.ts'
import { STOP_SIGNALS, type StopSignal } from '../shared/signals.ts'

export interface ExportOptions extends KeyOptions, RangeCommandOptions {
  readonly revision?: number
  readonly output?: string
}

/** Output is buffered and written in chunks of about this many characters. */
const CHUNK_LENGTH = 65_536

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
  const leases = new Leases(client, range.timeoutMs)
  let text = ''
  let count = 0
  try {
    for await (const entry of scan) {
      const { lease, ttlMs } = entry
      // An import needs the TTL, but entries do not include it when they are read at a past revision or after a
      // reconnect.
      const isTimed = lease === undefined || ttlMs !== undefined
      const line = isTimed ? entryJson(entry) : { ...entryJson(entry), ttlMs: await leases.remainingMs(lease) }
      text += `${JSON.stringify(line)}\n`
      count++
      if (text.length < CHUNK_LENGTH) continue
      await take(text)
      text = ''
      progress?.update(count)
    }
  } catch (error) {
    if (!signal.aborted) throw error
    const code = exitCodeOfSignal(signal.reason as StopSignal)
    throw new CommandFailure('ABORTED', code, `interrupted after ${count} keys; the export is not complete`)
  } finally {
    await progress?.end()
  }
  const end = { count, revision: scan.revision! }
  await take(`${text}${JSON.stringify({ end: true, ...end })}\n`)
  return end
}

/** The remaining TTL of each lease, fetched once on first use. */
class Leases {
  readonly #client: Client
  readonly #timeoutMs: number
  #remainingMs: Promise<ReadonlyMap<string, number>> | undefined

  constructor(client: Client, timeoutMs: number) {
    this.#client = client
    this.#timeoutMs = timeoutMs
  }

  async remainingMs(lease: string): Promise<number | undefined> {
    this.#remainingMs ??= this.#client
      .leases({ timeoutMs: this.#timeoutMs })
      .then((leases) => new Map(leases.map(({ id, remainingMs }) => [id, remainingMs])))
    return (await this.#remainingMs).get(lease)
  }
}
