// Reads standard input into memory. Reading stops at a size limit or on Ctrl-C.
import { write, type DataIo } from '../shared/data-io.ts'
import { CommandFailure, EXIT, exitCodeOfSignal } from '../shared/output.ts'

/** Throws a CommandFailure if there are more than `bytesMax` bytes. */
export async function readStdin(io: DataIo, signal: AbortSignal, bytesMax: number): Promise<Uint8Array> {
  let length = 0
  const bytes = await readUntil(io, signal, (chunk) => (length += chunk.length) > bytesMax)
  if (length > bytesMax) {
    const limit = `the limit is ${bytesMax} bytes`
    throw new CommandFailure('VALUE_TOO_LARGE', EXIT.usage, `standard input is too large; ${limit}`)
  }
  return bytes
}

/** Asks a question on stderr, and returns whether the first line of standard input is yes. */
export async function confirm(io: DataIo, signal: AbortSignal, question: string): Promise<boolean> {
  await write(io.liveStderr ?? io.stderr, `${question} [y/N] `)
  const bytes = await readUntil(io, signal, (chunk) => chunk.includes(0x0a))
  return /^(?:y|yes)$/i.test(bytes.toString('utf8').split('\n')[0]!.trim())
}

/** Reads until `isLast` returns true or the input ends. */
async function readUntil(
  { stdin }: DataIo,
  signal: AbortSignal,
  isLast: (chunk: Uint8Array) => boolean,
): Promise<Buffer> {
  const chunks: Uint8Array[] = []
  const onAbort = (): void => void stdin.destroy()
  signal.addEventListener('abort', onAbort, { once: true })
  try {
    for await (const chunk of stdin) {
      chunks.push(chunk)
      if (isLast(chunk)) break
    }
  } catch (error) {
    if (!signal.aborted)
      throw new CommandFailure('BAD_REQUEST', EXIT.usage, `standard input cannot be read: ${String(error)}`)
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
  if (signal.aborted)
    throw new CommandFailure('ABORTED', exitCodeOfSignal('SIGINT'), 'interrupted; nothing was written')
  return Buffer.concat(chunks)
}
