// Decodes text files in UTF-8 or UTF-16, with or without a byte-order mark. Other encodings are rejected, because they
// cannot be detected reliably and a wrong guess would silently change names and values.

/** The bytes are not valid text. The message completes a sentence that starts with the file's name. */
export class FileTextError extends Error {
  override readonly name = 'FileTextError'
}

type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be'

const SAVE_AS_UTF8 = 'save it as UTF-8'

/** Returns the text without its byte-order mark. Line endings are preserved. Throws a {@link FileTextError}. */
export function decodeFileText(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes)
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    if (encoding !== 'utf-8') throw new FileTextError(`looks like UTF-16 but is not valid UTF-16; ${SAVE_AS_UTF8}`)
    const at = firstInvalidByte(bytes)
    const byte = `0x${bytes[at]!.toString(16).padStart(2, '0')}`
    throw new FileTextError(
      `is not UTF-8 (line ${lineOf(bytes, at)} contains the byte ${byte}, possibly from a legacy encoding such as Windows-1252); ${SAVE_AS_UTF8}`,
    )
  }
}

/** Like {@link decodeFileText}, but replaces invalid bytes, because an error would reveal them. */
export const decodeSecretText = (bytes: Uint8Array): string => new TextDecoder(encodingOf(bytes)).decode(bytes)

/** Detects UTF-16 by its byte-order mark, or by the zero byte in a leading ASCII character. */
export function encodingOf(bytes: Uint8Array): Encoding {
  const [first, second] = bytes
  if (first === undefined || second === undefined) return 'utf-8'
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be'
  return 'utf-8'
}

/** Finds the first replacement character that the decoder inserted, skipping any that are in the file itself. */
function firstInvalidByte(bytes: Uint8Array): number {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes)
  let offset = 0
  for (let from = 0; ;) {
    const at = text.indexOf('\ufffd', from)
    offset += Buffer.byteLength(text.slice(from, at))
    const isInFile = bytes[offset] === 0xef && bytes[offset + 1] === 0xbf && bytes[offset + 2] === 0xbd
    if (!isInFile) return offset
    offset += 3
    from = at + 1
  }
}

/** Returns the 1-based line number. Lines end with LF, CR LF or CR. */
function lineOf(bytes: Uint8Array, offset: number): number {
  const before = Buffer.from(bytes.buffer, bytes.byteOffset, offset).toString('latin1')
  return before.split(/\r\n|\r|\n/).length
}
