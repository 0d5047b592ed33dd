// Tests the decoding of text files as saved by editors, PowerShell and legacy tools.
import { describe, expect, it } from 'vitest'
import { decodeFileText } from '../../src/lib/file-text.ts'

const TEXT = '{"key": "größe/日本/🙂\ufffd"}\r\n'

const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le')

describe('decoding a file', () => {
  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16LE with a mark, as PowerShell redirects', utf16(TEXT)],
    ['UTF-16BE with a mark', utf16(TEXT).swap16()],
  ])('gives the same text for %s', (_encoding, bytes) => {
    expect(decodeFileText(bytes)).toBe(TEXT)
  })

  it('accepts empty and one-character files', () => {
    for (const text of ['', '7', 'é']) expect(decodeFileText(Buffer.from(text))).toBe(text)
    expect(decodeFileText(Buffer.from('\ufeff'))).toBe('')
  })

  it('rejects a legacy encoding, unless the caller tolerates it', () => {
    const bytes = Buffer.from('# grün', 'latin1')
    expect(() => decodeFileText(bytes)).toThrow(/^the text is not valid UTF-8; save it as UTF-8$/)
    expect(decodeFileText(bytes, { fatal: false })).toBe('# gr\ufffdn')
  })

  it('rejects truncated UTF-16 and lone surrogates', () => {
    for (const bytes of [utf16(TEXT).subarray(0, 9), utf16('\ud800')])
      expect(() => decodeFileText(bytes)).toThrow('not valid UTF-16LE; save it as UTF-8')
  })
})
