// Tests splitting a stream of bytes into lines.
import { expect, test } from 'vitest'
import { LineSplitter } from '../../src/lib/lines.ts'

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

test('finds the same lines for every pair of chunk boundaries', () => {
  const bytes = Buffer.from('one\ngrün\n\nthree\nrest')
  for (let first = 0; first <= bytes.length; first++) {
    for (let second = first; second <= bytes.length; second++) {
      const splitter = new LineSplitter()
      const chunks = [bytes.subarray(0, first), bytes.subarray(first, second), bytes.subarray(second)]
      expect(chunks.flatMap((chunk) => splitter.push(chunk)).map(textOf)).toEqual(['one', 'grün', '', 'three'])
      expect(splitter.pendingBytes).toBe(4)
      expect(textOf(splitter.flush())).toBe('rest')
      expect(splitter.pendingBytes).toBe(0)
    }
  }
})
