// The ballast takes real space, and gives way to a quota that the free space does not show.
import fs from 'node:fs'
import { constants } from 'node:os'
import { join } from 'node:path'
import { getSystemErrorName } from 'node:util'
import { deflateRawSync } from 'node:zlib'
import { afterEach, expect, it, vi } from 'vitest'
import { isOutOfSpace, messageOf } from '../../src/lib/errors.ts'
import { BallastFile } from '../../src/storage/ballast.ts'
import { FileSystemError } from '../../src/storage/errors.ts'
import { totalBytes } from '../../src/storage/file-system.ts'
import { NodeFileSystem } from '../../src/storage/node-file-system.ts'
import { directoryWith } from '../mapreduce/temp-directory.ts'

const SIZE = 256 * 1024
const FREE = 2 ** 40
const code = getSystemErrorName(-constants.errno.EDQUOT)
const QUOTA_ERROR = Object.assign(new Error(`${code}: ${code}, write`), { code })

afterEach(() => vi.restoreAllMocks())

/** A real directory with a quota. `start` opens its ballast as a node does. */
function diskWith(files) {
  const directory = directoryWith(files)
  const fileSystem = new NodeFileSystem()
  const open = fileSystem.open.bind(fileSystem)
  const logger = { warn: vi.fn() }
  const disk = { quota: Infinity, logger, names: () => fs.readdirSync(directory), path: join(directory, 'ballast') }
  fileSystem.freeBytes = async () => FREE
  fileSystem.open = async (...args) => {
    const handle = await open(...args)
    const write = handle.write.bind(handle)
    handle.write = async (bytes, at) => {
      if ((await totalBytes(fileSystem, [directory])) + bytes.length <= disk.quota) return write(bytes, at)
      throw new FileSystemError(code, 'write', handle.path, QUOTA_ERROR)
    }
    return handle
  }
  disk.start = async () => {
    const ballast = new BallastFile({ fileSystem, directory, sizeBytes: SIZE, logger })
    await ballast.checkQuota()
    await ballast.ensure()
    return ballast
  }
  return disk
}

it.each([{}, { ballast: Buffer.alloc(SIZE) }])('does not compress, even if it was written earlier', async (files) => {
  const disk = diskWith(files)
  await disk.start()
  const content = fs.readFileSync(disk.path)
  expect(deflateRawSync(content).length).toBeGreaterThanOrEqual(SIZE)
  await disk.start()
  expect(fs.readFileSync(disk.path).equals(content)).toBe(true)
})

it('after an exceeded quota, the disk counts as full until a start finds space', async () => {
  const disk = diskWith()
  const first = await disk.start()
  expect([await first.releaseAfter(new Error('other')), disk.names()]).toEqual([false, ['ballast']])
  expect([await first.releaseAfter(QUOTA_ERROR), disk.names()]).toEqual([true, ['ballast.released']])
  await first.ensure()

  disk.quota = 4 * SIZE - 1
  const second = await disk.start()
  expect([await second.freeBytes(), disk.names()]).toEqual([SIZE, ['ballast.released']])
  expect(disk.logger.warn.mock.calls).toEqual([[{}, expect.stringContaining('quota was exceeded')]])

  disk.quota = 5 * SIZE
  const third = await disk.start()
  expect([await third.freeBytes(), disk.names()]).toEqual([FREE, ['ballast']])
  await third.close()
})

it('a ballast that does not fit into the quota leaves nothing behind, and is not tried again', async () => {
  const disk = diskWith()
  disk.quota = SIZE / 2
  const ballast = await disk.start()
  await ballast.ensure()
  expect([await ballast.freeBytes(), disk.names(), disk.logger.warn.mock.calls.length]).toEqual([FREE, [], 1])
  expect([await ballast.releaseAfter(QUOTA_ERROR), disk.names()]).toEqual([false, []])
})

it('an exceeded quota is a lack of space, whoever reports it', () => {
  const wrapped = new FileSystemError(code, 'write', 'file', QUOTA_ERROR)
  expect(wrapped).toMatchObject({ code: 'ENOSPC', message: expect.stringContaining('quota exceeded') })
  expect(messageOf(QUOTA_ERROR)).toBe('EDQUOT: disk quota exceeded, write')
  const ofLevel = new Error('not open', { cause: new Error('IO error: 000003.log: Disk quota exceeded') })
  const errors = [QUOTA_ERROR, wrapped, ofLevel, new FileSystemError('EIO', 'write', 'file'), 'ENOSPC']
  expect(errors.map(isOutOfSpace)).toEqual([true, true, true, false, false])
})

it.each([
  [4_096, 4_096],
  [undefined, 1_048_576],
])('with a frsize of %s, a block has %i bytes', async (frsize, bytes) => {
  const stats = { bsize: 1_048_576, frsize, blocks: 10, bfree: 3, bavail: 2 }
  vi.spyOn(fs, 'statfs').mockImplementation((_, done) => done(null, stats))
  const fileSystem = new NodeFileSystem()
  expect([await fileSystem.freeBytes('.'), await fileSystem.usedBytes('.')]).toEqual([2 * bytes, 7 * bytes])
})
