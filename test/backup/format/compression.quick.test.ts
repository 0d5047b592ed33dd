// Backups skip the search for repetitions only where it gains little.
import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { compressed, decompressed } from '../../../src/backup/format/compression.ts'

it('random parts skip the search after a trial, and text that follows them does not', async () => {
  const random = Buffer.from(randomBytes(100_000).toString('base64'))
  const text = Buffer.alloc(random.length, '{"timeout":"30s"}')
  const pieces = [...Array(40).fill(random), ...Array(40).fill(text)]
  const searched = []
  for await (const part of compressed('state', Readable.from(pieces))) {
    const piece = pieces[searched.length]
    expect((await decompressed(part)).equals(piece)).toBe(true)
    searched.push(gzipSync(piece, { level: 1 }).equals(part.payload))
  }
  expect(searched.slice(34)).toEqual([...Array(6).fill(false), ...Array(40).fill(true)])
})
