// Handles backup files that were compressed or archived with another tool. Gzip is decompressed transparently. For
// other formats, the error names the command that extracts the file.
import { pipeline, Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { BackupError } from './errors.ts'

interface ExternalFormat {
  readonly name: string
  /** The leading bytes that identify the format. */
  readonly magic: readonly number[]
  /** The command that extracts `FILE`. */
  readonly command: string
}

const GZIP: readonly number[] = [0x1f, 0x8b]

const EXTERNAL_FORMATS: readonly ExternalFormat[] = [
  { name: 'zstd', magic: [0x28, 0xb5, 0x2f, 0xfd], command: 'zstd -d FILE' },
  { name: 'xz', magic: [0xfd, 0x37, 0x7a, 0x58, 0x5a, 0x00], command: 'xz -dk FILE' },
  { name: 'bzip2', magic: [0x42, 0x5a, 0x68], command: 'bzip2 -dk FILE' },
  { name: 'lz4', magic: [0x04, 0x22, 0x4d, 0x18], command: 'lz4 -d FILE' },
  { name: 'zip', magic: [0x50, 0x4b, 0x03, 0x04], command: 'unzip FILE' },
  { name: '7z', magic: [0x37, 0x7a, 0xbc, 0xaf, 0x27, 0x1c], command: '7z x FILE' },
]

/** Offset and text of the tar signature. */
const TAR = { at: 257, text: 'ustar' }
const HEAD_BYTES = TAR.at + TAR.text.length

/** @param file The file name, for error messages. */
export async function* withoutExternalCompression(
  chunks: AsyncIterable<Uint8Array>,
  file: string,
): AsyncGenerator<Uint8Array> {
  const { head, rest } = await peek(chunks, HEAD_BYTES)
  if (beginsWith(head, GZIP)) {
    yield* withoutExternalCompression(gunzipped(rest), file)
    return
  }
  const format = EXTERNAL_FORMATS.find(({ magic }) => beginsWith(head, magic))
  if (format !== undefined) throw notBackup(file, `was compressed with ${format.name}`, format.command)
  if (head.toString('latin1', TAR.at) === TAR.text) throw notBackup(file, 'is a tar archive', 'tar xf FILE')
  yield* rest
}

const notBackup = (file: string, what: string, command: string): BackupError =>
  new BackupError('NOT_A_BACKUP', `${file} ${what}. Extract it first: ${command.replace('FILE', () => file)}`)

const beginsWith = (bytes: Uint8Array, magic: readonly number[]): boolean =>
  magic.every((byte, at) => bytes[at] === byte)

async function* gunzipped(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const gunzip = createGunzip()
  // Errors from the source also surface when `gunzip` is read below.
  pipeline(Readable.from(chunks), gunzip, () => {})
  try {
    yield* gunzip as AsyncIterable<Buffer>
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    if (code === 'Z_BUF_ERROR')
      throw new BackupError('INCOMPLETE', 'the backup is incomplete: the gzip stream is truncated', {
        cause: error,
      })
    if (code.startsWith('Z_'))
      throw new BackupError('DAMAGED', 'the backup is damaged: the gzip stream is corrupt. Use another copy', {
        cause: error,
      })
    throw error
  }
}

/** Returns up to `count` leading bytes, and a stream that still includes them. */
async function peek(
  chunks: AsyncIterable<Uint8Array>,
  count: number,
): Promise<{ readonly head: Buffer; readonly rest: AsyncGenerator<Uint8Array> }> {
  const source = chunks[Symbol.asyncIterator]()
  const taken: Uint8Array[] = []
  let bytes = 0
  while (bytes < count) {
    const next = await source.next()
    if (next.done === true) break
    taken.push(next.value)
    bytes += next.value.length
  }
  return { head: Buffer.concat(taken).subarray(0, count), rest: joined(taken, source) }
}

async function* joined(taken: readonly Uint8Array[], source: AsyncIterator<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield* taken
  for (let next = await source.next(); next.done !== true; next = await source.next()) yield next.value
}
