// Compares the decoder of source maps with that of Node.js, on the built CLI.
import { readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { sourceOf } from '../../src/cli/source-maps.ts'

test('every throw statement maps to the same source location as in Node.js', () => {
  const file = join(import.meta.dirname, '../../dist/cli/main.cjs')
  const map = new SourceMap(JSON.parse(readFileSync(`${file}.map`, 'utf8')))
  const positions = readFileSync(file, 'utf8')
    .split('\n')
    .flatMap((text, line) => [...text.matchAll(/throw new/g)].map(({ index }) => [line, index + 7]))
  expect(positions.length).toBeGreaterThan(100)
  for (const [line, column] of positions) {
    const { originalSource, originalLine, originalColumn } = map.findEntry(line, column)
    expect(sourceOf(file, line + 1, column + 1)).toEqual({
      path: originalSource.replaceAll('../', ''),
      line: originalLine + 1,
      column: originalColumn + 1,
    })
  }
})
