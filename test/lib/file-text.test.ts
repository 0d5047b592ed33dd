// Tests the decoding of text files as saved by editors, PowerShell and legacy tools.
import { describe, expect, it } from 'vitest'
import { decodeFileText, FileTextError } from '../../src/lib/file-text.ts'

const TEXT = '{"key": "größe/日本/🙂"}\r\n'

const bigEndian = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16()

function refusal(bytes: Uint8Array): string {
  try {
    decodeFileText(bytes)
  } catch (error) {
    if (error instanceof FileTextError) return error.message
    throw error
  }
  throw new Error('decoded')
}

describe('decoding a file', () => {
  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16LE with a mark, as PowerShell redirects', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
    ['UTF-16BE with a mark', bigEndian(`\ufeff${TEXT}`)],
    ['UTF-16LE without a mark', Buffer.from(TEXT, 'utf16le')],
    ['UTF-16BE without a mark', bigEndian(TEXT)],
  ])('gives the same text for %s', (_encoding, bytes) => {
    expect(decodeFileText(bytes)).toBe(TEXT)
  })

  it('strips only one leading byte-order mark', () => {
    expect(decodeFileText(Buffer.from('\ufeff\ufeffa\ufeff'))).toBe('\ufeffa\ufeff')
  })

  it('accepts empty and one-character files', () => {
    for (const text of ['', '7', 'é']) expect(decodeFileText(Buffer.from(text))).toBe(text)
    expect(decodeFileText(Buffer.from('\ufeff'))).toBe('')
  })

  it.each(['\n', '\r\n', '\r'])('rejects a legacy encoding with the line number, for any line ending (%j)', (end) => {
    const bytes = Buffer.from(`{${end}"a": "x",${end}"b": "gr\u00fc\u00df"}`, 'latin1')
    expect(refusal(bytes)).toMatch(/^is not UTF-8 \(line 3 contains the byte 0xfc, .*\); save it as UTF-8$/)
  })

  it('finds the invalid byte after genuine replacement characters', () => {
    const bytes = Buffer.concat([Buffer.from('\ufeff\ufffd\n\ufffd🙂'), Buffer.from([0xe4, 0x41])])
    expect(refusal(bytes)).toMatch(/line 2 contains the byte 0xe4/)
    expect(refusal(Buffer.from([0x61, 0xef, 0xbf]))).toMatch(/line 1 contains the byte 0xef/)
  })

  it('reads only its own slice of a larger buffer', () => {
    const whole = Buffer.from('\n\n\n\na\n\xe4', 'latin1')
    expect(refusal(whole.subarray(4))).toMatch(/line 2 /)
  })

  it('rejects truncated UTF-16 and lone surrogates', () => {
    for (const bytes of [Buffer.from(`\ufeff${TEXT}`, 'utf16le').subarray(0, 9), Buffer.from([0xff, 0xfe, 0x00, 0xd8])])
      expect(refusal(bytes)).toMatch(/not valid UTF-16; save it as UTF-8$/)
  })
})
