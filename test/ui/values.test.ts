// Values in the web UI: validating and formatting JSON as text, line endings, and binary data.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { decodeText, head, hexDump, lineSeparatorOf } from '../../src/ui/model/bytes.ts'
import { compact, format, prettyPrint } from '../../src/ui/model/json-text.ts'
import { jsonFaultOf } from '../../src/ui/model/language.ts'

const isJson = (text) => {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

describe('JSON', () => {
  it('is valid exactly when JSON.parse accepts it', async () => {
    const pieces = [
      '{',
      '}',
      '[',
      ']',
      ',',
      ':',
      '"a"',
      '"\\u00e9"',
      '"\\x"',
      '"',
      '1',
      '-0.5e+3',
      '01',
      '1.',
      '-',
      'true',
      'nul',
      ' ',
      '\n',
      '\t',
      '\u00a0',
    ]
    await fc.assert(
      fc.property(fc.array(fc.constantFrom(...pieces), { maxLength: 9 }), (parts) => {
        const text = parts.join('')
        expect([text, jsonFaultOf(text) === undefined]).toEqual([text, isJson(text)])
        // The library must find every mistake that JSON.parse rejects.
        expect(jsonFaultOf(text)?.reason ?? '').not.toContain('too deeply')
      }),
      { numRuns: 5_000 },
    )
    await fc.assert(
      fc.property(fc.json(), (text) => {
        expect(jsonFaultOf(text)).toBeUndefined()
      }),
    )
  })

  it.each([
    ['{"a":1,}', 7, 'property name expected'],
    ['[1 2]', 3, 'comma expected'],
    ['{"a" 1}', 5, 'colon expected'],
    ['{"a":1}}', 7, 'end of file expected'],
    ['{"a":"x', 5, 'unexpected end of string'],
    ['[1', 2, 'close bracket expected'],
    ['', 0, 'value expected'],
  ])('%j has a syntax error at %i', (text, at, reason) => {
    expect(jsonFaultOf(text)).toEqual({ at, line: 1, reason })
  })

  it('is validated at any depth', () => {
    const open = '['.repeat(100_000)
    expect(jsonFaultOf(open + ']'.repeat(100_000))).toBeUndefined()
    expect(jsonFaultOf(open)?.reason).toContain('nested too deeply')
    expect(jsonFaultOf(`[1 ${open}`)).toEqual({ at: 3, line: 1, reason: 'comma expected' })
  })

  it('reports the line of a syntax error', () => {
    expect(jsonFaultOf('{\n\n  x')).toMatchObject({ at: 5, line: 3 })
  })

  it('preserves every number, name and escape when formatted', async () => {
    const text = '{"n":12345678901234567890.10,"e":1E400,"n":-0,"u":"\\u00e9\\/","empty":{},"list":[[],[1,2]]}'
    expect(format(text)).toBe(`{
  "n": 12345678901234567890.10,
  "e": 1E400,
  "n": -0,
  "u": "\\u00e9\\/",
  "empty": {},
  "list": [
    [],
    [
      1,
      2
    ]
  ]
}`)
    await fc.assert(
      fc.property(fc.json(), (json) => {
        expect(JSON.parse(format(json))).toEqual(JSON.parse(json))
      }),
    )
  })
})

describe('bytes', () => {
  it('are text only if they are valid UTF-8, and keep a byte-order mark', () => {
    expect(decodeText(Buffer.from('\uFEFFa'))).toBe('\uFEFFa')
    expect(decodeText(Buffer.from([0xff]))).toBeUndefined()
  })

  it('are truncated at a character boundary', () => {
    const bytes = Buffer.from('aé€😀')
    expect(Array.from({ length: 11 }, (_, length) => decodeText(head(bytes, length)))).toEqual([
      '',
      'a',
      'a',
      'aé',
      'aé',
      'aé',
      'aé€',
      'aé€',
      'aé€',
      'aé€',
      'aé€😀',
    ])
  })

  it('are shown in lines of sixteen', () => {
    expect(hexDump(Buffer.from('0123456789abcdef\0'))).toBe(
      `000000  30 31 32 33 34 35 36 37  38 39 61 62 63 64 65 66  0123456789abcdef\n000010  00${' '.repeat(48)}.`,
    )
  })

  it('keep their line endings', () => {
    expect(lineSeparatorOf('a\r\nb\r\n')).toBe('\r\n')
    for (const text of ['', 'a\nb', 'a\r\nb\n', '\na\r\n', 'a\rb\r\n', '\r']) expect(lineSeparatorOf(text)).toBe('\n')
  })
})

describe('JSON formatting', () => {
  it('lays out lines like JSON.stringify, whatever the strings contain', async () => {
    const { json } = fc.letrec((tie) => ({
      text: fc.constantFrom('', '}', 'a]', '{', '[', ',', ':', '"', '\n'),
      json: fc.oneof(
        { maxDepth: 3 },
        tie('text'),
        fc.array(tie('json'), { maxLength: 3 }),
        fc.dictionary(tie('text'), tie('json'), { maxKeys: 3 }),
      ),
    }))
    await fc.assert(
      fc.property(json, (value) => {
        expect(format(JSON.stringify(value))).toBe(JSON.stringify(value, undefined, 2))
      }),
    )
  })

  it('preserves every token and line ending, including the final one', async () => {
    expect(prettyPrint('{"n":1.0}\r\n')).toBe('{\r\n  "n": 1.0\r\n}\r\n')
    expect(compact('{\n  "n": 1.0,\n  "a b": [ ]\n}\n')).toBe('{"n":1.0,"a b":[]}\n')
    expect(prettyPrint('{"n":')).toBe('{"n":')
    await fc.assert(
      fc.property(fc.json(), (text) => {
        expect(prettyPrint(compact(text))).toBe(prettyPrint(text))
      }),
    )
  })
})
