// Bytes as text, without the sign that stands for whatever is in another encoding: with it, different words and names would become one.

const decoderOf = (encoding: string) => new TextDecoder(encoding, { fatal: true, ignoreBOM: true })
const UTF8 = decoderOf('utf-8')

/** The characters of the bytes 0x80 to 0x9f in windows-1252. All other bytes are as in Latin-1. */
const WINDOWS_1252 = '€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ'

/** TextDecoder decodes this encoding as Latin-1 in some releases of Node.js. */
const fromWindows1252 = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    .toString('latin1')
    .replaceAll(/[\x80-\x9f]/g, (character) => WINDOWS_1252[character.charCodeAt(0) - 0x80]!)

/** Undefined if the bytes are no text in this encoding. */
export function decoded(bytes: Uint8Array, encoding?: string): string | undefined {
  try {
    const decoder = encoding === undefined ? UTF8 : decoderOf(encoding)
    return decoder.encoding === 'windows-1252' ? fromWindows1252(bytes) : decoder.decode(bytes)
  } catch {
    return undefined
  }
}
