// Converts values for display: text if the bytes are valid UTF-8, and a hex dump otherwise.

/**
 * Returns undefined if the bytes are not valid UTF-8. A byte-order mark is preserved, because it is part of the value.
 */
export function decodeText(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    return undefined
  }
}

/** Truncates to at most `length` bytes without splitting a UTF-8 character. */
export function head(bytes: Uint8Array, length: number): Uint8Array {
  let end = Math.min(length, bytes.length)
  while (end < bytes.length && end > 0 && (bytes[end]! & 0xc0) === 0x80) end--
  return bytes.subarray(0, end)
}

const LINE = 16
const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, '0')

/** Formats 16 bytes per line: the offset, the bytes in hexadecimal, and their printable characters. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = []
  for (let at = 0; at < bytes.length; at += LINE) {
    const line = [...bytes.subarray(at, at + LINE)]
    const digits = line.map((byte, column) => `${column === LINE / 2 ? ' ' : ''}${hex(byte, 2)}`).join(' ')
    const text = line.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('')
    lines.push(`${hex(at, 6)}  ${digits.padEnd(3 * LINE)}  ${text}`)
  }
  return lines.join('\n')
}

/**
 * Returns the line separator with which the editor preserves the text exactly. If line endings are mixed, only LF
 * separates lines, and each CR is treated as an ordinary character.
 */
export function lineSeparatorOf(text: string): '\n' | '\r\n' {
  const isWindows = text.includes('\r\n') && !/(?:^|[^\r])\n|\r(?!\n)/.test(text)
  return isWindows ? '\r\n' : '\n'
}
