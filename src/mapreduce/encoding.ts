// Strict text decoding. Invalid bytes are not mapped to U+FFFD, because that would merge distinct words and names.

const decoderOf = (encoding: string) => new TextDecoder(encoding, { fatal: true, ignoreBOM: true })
const UTF8 = decoderOf('utf-8')

/** The characters for bytes 0x80 to 0x9f in windows-1252. All other bytes match Latin-1. */
const WINDOWS_1252 = '€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ'

/** Some Node.js versions decode windows-1252 as Latin-1, so TextDecoder is not used for it. */
const fromWindows1252 = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    .toString('latin1')
    .replaceAll(/[\x80-\x9f]/g, (character) => WINDOWS_1252[character.charCodeAt(0) - 0x80]!)

/** Returns undefined if the bytes are not valid in this encoding. */
export function decoded(bytes: Uint8Array, encoding?: string): string | undefined {
  try {
    const decoder = encoding === undefined ? UTF8 : decoderOf(encoding)
    return decoder.encoding === 'windows-1252' ? fromWindows1252(bytes) : decoder.decode(bytes)
  } catch {
    return undefined
  }
}
