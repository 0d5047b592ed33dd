// After a failed or interrupted sync, a process may read data from the page cache that is not on disk. Everything that
// an opened log returns must survive any later power failure.
import { describe, expect, test } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { readSmallFile, replaceSmallFile } from '../../../src/storage/small-file.ts'
import { SimulatedFileSystem, type FileOperationKind } from '../../../src/testing/simulated-file-system.ts'
import { PointerFile } from '../../../src/storage/state-db/disk/pointer-file.ts'
import { VoteFile } from '../../../src/storage/wal/vote-file.ts'
import { contentOf, entries, marker, NODE_A, NODE_B, openOn, withLog, write } from '../support.ts'
import { runHistory, SEGMENT_BYTES } from './history.ts'

/** Separate parent directories, so that a sync for one file does not make the other durable. */
const options = { segmentBytes: SEGMENT_BYTES, at: { directory: '/a/log', votePath: '/b/vote' } }

async function newDisk(): Promise<SimulatedFileSystem> {
  const disk = new SimulatedFileSystem()
  for (const path of ['/a', '/b']) await disk.makeDirectory(path)
  await disk.syncDirectory('/')
  return disk
}

/** The nth operation of this kind reaches the page cache but not the disk. */
function failNth(disk: SimulatedFileSystem, kind: FileOperationKind, nth: number): void {
  let count = 0
  disk.configure({
    fault: (operation) => {
      if (operation.kind !== kind || ++count !== nth) return undefined
      return kind === 'durable-write' ? { kind: 'short', bytes: Infinity } : { kind: 'error', code: 'EIO' }
    },
  })
}

/** Yields, for each n, a disk with a log whose nth operation of this kind failed. */
async function* failedDisks(kind: FileOperationKind): AsyncGenerator<SimulatedFileSystem> {
  for (let nth = 1; ; nth++) {
    const disk = await newDisk()
    const before = disk.count(kind)
    failNth(disk, kind, nth)
    await withLog(disk, runHistory, options).catch(() => {}) // The failure may occur during opening.
    disk.configure({})
    if (disk.count(kind) - before < nth) return
    yield disk
  }
}

const KINDS = ['durable-write', 'sync', 'sync-directory'] as const

describe.each(KINDS)('after a failed %s', (kind) => {
  test('data that the next process reads survives a power failure', async () => {
    let failures = 0
    for await (const disk of failedDisks(kind)) {
      failures++
      const read = await withLog(disk, contentOf, options)
      const after = disk.crash({ keep: 'none' })
      expect(await withLog(after, contentOf, options), `failure ${failures}`).toEqual(read)
    }
    expect(failures).toBeGreaterThan(1)
  })

  test('data that the next process appends survives a power failure at any point', async () => {
    const prng = new Prng(kind)
    let failures = 0
    for await (const disk of failedDisks(kind)) {
      failures++
      const log = await openOn(disk, options)
      const { tail } = log.recovered
      let last = tail.prev.index + tail.entries.length
      failNth(disk, 'durable-write', prng.between(1, 12))
      for (let count = 0; count < 10; count++) {
        const isAdded = await log.append(write({ entries: entries(last + 1, last + 1, 9, { bytes: 3000 }) })).then(
          () => true,
          () => false,
        )
        if (!isAdded) break
        last++
      }
      const after = await withLog(disk.crash({ keep: 'random', prng }), contentOf, options)
      expect(after.first + after.entries.length - 1, `failure ${failures}`).toBeGreaterThanOrEqual(last)
    }
  })
})

test('a log whose last write cannot be made durable fails to open, and is intact once it can', async () => {
  const disk = await newDisk()
  await withLog(disk, (log) => log.append(write({ entries: entries(1, 3, 1) })), options)
  const log = await openOn(disk, options)
  failNth(disk, 'durable-write', 1)
  await expect(log.append(write({ entries: entries(4, 4, 1) }))).rejects.toThrow(/SHORT_WRITE/)
  await log.close()
  for (let start = 1; start <= 2; start++) {
    failNth(disk, 'durable-write', 1)
    await expect(openOn(disk, options), `start ${start}`).rejects.toThrow(/SHORT_WRITE/)
  }
  disk.configure({})
  await withLog(disk, contentOf, options)
  expect((await withLog(disk.crash({ keep: 'none' }), contentOf, options)).entries).toHaveLength(4)
})

test('a vote that the next process reads from the vote file survives a power failure', async () => {
  const disk = await newDisk()
  const path = '/b/vote'
  const file = await VoteFile.open(disk, path)
  for (const term of [1, 2]) await file.write({ term, votedFor: NODE_A })
  failNth(disk, 'durable-write', 1)
  await expect(file.write({ term: 3, votedFor: NODE_B })).rejects.toThrow(/SHORT_WRITE/)
  disk.configure({})
  const { recovered } = await VoteFile.open(disk, path)
  expect(recovered).toMatchObject({ term: 3, votedFor: NODE_B })
  expect((await VoteFile.open(disk.crash({ keep: 'none' }), path)).recovered).toEqual(recovered)
})

describe('atomically replaced files', () => {
  test('are durable once read, even if the writer failed to sync the directory', async () => {
    const disk = new SimulatedFileSystem()
    const pointer = new PointerFile(disk, '/state')
    await disk.makeDirectory('/state')
    await disk.syncDirectory('/')
    await replaceSmallFile(disk, '/note', { version: 1 })
    await pointer.write({ state: 1, pendingMarker: undefined })
    disk.configure({ fault: ({ kind }) => (kind === 'sync-directory' ? { kind: 'error', code: 'EIO' } : undefined) })
    await expect(replaceSmallFile(disk, '/note', { version: 2 })).rejects.toThrow(/EIO/)
    await expect(pointer.write({ state: 2, pendingMarker: marker(3, 1) })).rejects.toThrow(/EIO/)
    disk.configure({})
    const read = [await readSmallFile(disk, '/note'), await pointer.read()]
    const after = disk.crash({ keep: 'none' })
    expect([await readSmallFile(after, '/note'), await new PointerFile(after, '/state').read()]).toEqual(read)
  })
})
