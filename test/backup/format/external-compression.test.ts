// Tests backups that were compressed or archived with another tool.
import { gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { withoutExternalCompression } from '../../../src/backup/format/external-compression.ts'

const PLAIN = Buffer.from('a backup of some length '.repeat(100))

async function read(bytes, chunkBytes = bytes.length) {
  const source = (async function* () {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  })()
  const chunks = []
  for await (const chunk of withoutExternalCompression(source, 'monday.backup.x')) chunks.push(chunk)
  return Buffer.concat(chunks)
}

it.each([1, 5, 1_000, 100_000])('decompresses gzip in chunks of %i bytes', async (chunkBytes) => {
  expect(await read(gzipSync(PLAIN), chunkBytes)).toEqual(PLAIN)
  expect(await read(gzipSync(gzipSync(PLAIN)), chunkBytes)).toEqual(PLAIN)
  expect(await read(PLAIN, chunkBytes)).toEqual(PLAIN)
})

it('reports corrupt and truncated gzip files', async () => {
  const packed = gzipSync(PLAIN)
  await expect(read(packed.subarray(0, -20))).rejects.toMatchObject({ code: 'INCOMPLETE' })
  packed[packed.length - 6] ^= 1
  await expect(read(packed)).rejects.toMatchObject({ code: 'DAMAGED' })
})

it.each([
  ['zstd -d', '28b52ffd04'],
  ['xz -dk', 'fd377a585a0000'],
  ['bzip2 -dk', '425a6839'],
  ['lz4 -d', '04224d1864'],
  ['unzip', '504b030414'],
  ['7z x', '377abcaf271c00'],
])('names the command that extracts the file: %s', async (command, head) => {
  const bytes = Buffer.concat([Buffer.from(head, 'hex'), PLAIN])
  const failure = { code: 'NOT_A_BACKUP', message: expect.stringContaining(`: ${command} monday.backup.x`) }
  await expect(read(bytes)).rejects.toMatchObject(failure)
  await expect(read(bytes, 1)).rejects.toMatchObject(failure)
})

it('recognizes a tar archive', async () => {
  const tar = Buffer.alloc(10_240)
  tar.write('today.backup')
  tar.write('ustar', 257)
  for (const archive of [tar, gzipSync(tar)]) await expect(read(archive)).rejects.toThrow('tar xf monday.backup.x')
})
