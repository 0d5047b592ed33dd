// Tests the backup file format: all corruption is detected, and an encrypted backup reveals nothing without its key.
import { describe, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { compressed, decompressed } from '../../../src/backup/format/compression.ts'
import { readBackup, readPreamble, writeBackup } from '../../../src/backup/format/frames.ts'
import { preambleOf } from '../../../src/backup/format/preamble.ts'

const PREAMBLE = preambleOf({
  release: '1.2.3',
  clusterVersion: 3,
  clusterId: '00000000000000aa',
  member: 'n1',
  takenAtMs: 1_700_000_000_000,
  term: 3,
  index: 17,
  revision: 9,
  digest: '0123456789abcdef',
  keys: 2,
  members: [{ name: 'n1', peer: '127.0.0.1:7701' }],
})
const PIECES = ['first piece '.repeat(40), '', 'second piece'].map((text) => Buffer.from(text))
const KEY = Buffer.from('a key of thirty-two random bytes')

async function* stream(pieces) {
  yield* pieces
}

async function written(key, preamble = PREAMBLE) {
  const chunks = []
  for await (const chunk of writeBackup(preamble, compressed('state', stream(PIECES)), key)) chunks.push(chunk)
  return Buffer.concat(chunks)
}

async function read(bytes, key, chunkBytes = bytes.length) {
  const chunks = []
  for (let at = 0; at < bytes.length; at += chunkBytes) chunks.push(bytes.subarray(at, at + chunkBytes))
  const { preamble, parts } = await readBackup(stream(chunks), key)
  const pieces = []
  for await (const part of parts) pieces.push(await decompressed(part))
  return { preamble, pieces }
}

const failure = (reading) =>
  reading.then(
    () => undefined,
    ({ code }) => code,
  )

describe.each([
  ['plain', undefined],
  ['encrypted', KEY],
])('a %s backup', (_, key) => {
  it('round-trips, however the stream is chunked', async () => {
    const bytes = await written(key)
    for (const chunkBytes of [1, 7, 1_000]) {
      expect(await read(bytes, key, chunkBytes)).toEqual({ preamble: PREAMBLE, pieces: PIECES })
    }
  })

  it('is rejected if any byte has changed', async () => {
    const bytes = await written(key)
    for (let at = 0; at < bytes.length; at++) {
      const damaged = Buffer.from(bytes)
      damaged[at] ^= 1 << (at % 8)
      expect(await failure(read(damaged, key)), `byte ${at}`).toMatch(/^(DAMAGED|INCOMPLETE|NOT_A_BACKUP)$/)
    }
  })

  it('is rejected if it is truncated or has trailing data', async () => {
    const bytes = await written(key)
    for (let length = 0; length < bytes.length; length++)
      expect(await failure(read(bytes.subarray(0, length), key)), `${length} bytes`).toMatch(
        /^(INCOMPLETE|NOT_A_BACKUP)$/,
      )
    expect(await failure(read(Buffer.concat([bytes, bytes]), key))).toBe('DAMAGED')
  })
})

it('detects a missing or wrong key before decompressing anything', async () => {
  const bytes = await written(KEY)
  await expect(read(bytes, undefined)).rejects.toThrow('--key-file')
  await expect(read(bytes, Buffer.from('another key of thirty-two bytes!'))).rejects.toMatchObject({
    code: 'WRONG_KEY',
  })
})

it('hides the contents of an encrypted backup', async () => {
  expect((await written(KEY)).includes('piece')).toBe(false)
})

it.each([
  ['an empty file', '', 'NOT_A_BACKUP'],
  ['a text', 'Dear reader, this is no backup.', 'NOT_A_BACKUP'],
  ['a JSON document', '{"kvs": []}', 'NOT_A_BACKUP'],
])('rejects %s', async (_, text, code) => {
  expect(await failure(read(Buffer.from(text), undefined, 4))).toBe(code)
})

it('distinguishes a foreign file from an incomplete backup', async () => {
  // Its first bytes form a plausible frame length.
  const foreign = Buffer.concat([Buffer.from([0, 1, 0, 0]), Buffer.from('a short text')])
  expect(await failure(read(foreign))).toBe('NOT_A_BACKUP')
})

describe('cluster versions', () => {
  const { format: _format, layout: _layout, ...fields } = PREAMBLE
  const at = (clusterVersion) => preambleOf({ ...fields, clusterVersion })

  it.each([1, 2])('a backup with layout %i can be read', async (layout) => {
    const { preamble, pieces } = await read(await written(undefined, { ...PREAMBLE, layout }))
    expect([preamble.layout, pieces]).toEqual([layout, PIECES])
  })

  it.each([
    ['cluster version', at(CLUSTER_VERSION_MAX + 1)],
    ['layout', { ...PREAMBLE, layout: 3 }],
  ])('a newer %s is rejected before the key is needed, with the release to use', async (what, preamble) => {
    await expect(read(await written(KEY, preamble))).rejects.toMatchObject({
      code: 'NEWER_FORMAT',
      message: expect.stringMatching(`has ${what} .* use release 1.2.3 or later`),
    })
  })

  it('a backup at a newer version can still be described', async () => {
    const newer = at(CLUSTER_VERSION_MAX + 1)
    expect(await readPreamble(stream([await written(undefined, newer)]))).toEqual(newer)
  })
})
