// Checks in the kernel's list of mappings that LevelDB reads its files instead of mapping them.
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { LEVELDB_DEFAULTS } from '../../../src/storage/state-db/disk/leveldb-options.ts'
import { LevelDbStore } from '../../../src/storage/state-db/disk/leveldb-store.ts'
import { keepFilesUnmapped } from '../../../src/storage/state-db/disk/unmapped-files.ts'
import { skipWithout } from '../../support/systems.ts'

let directory = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-unmapped-'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

const mappedTables = (): readonly string[] =>
  readFileSync('/proc/self/maps', 'utf8')
    .split('\n')
    .filter((line) => line.includes(directory) && line.includes('.ldb'))

/**
 * Writes one key, reopens the database so that LevelDB creates an SSTable, and reads the key. Returns the mapped files.
 */
async function mappedByReading(name: string): Promise<readonly string[]> {
  const store = new LevelDbStore(join(directory, name), nodeFileSystem, LEVELDB_DEFAULTS)
  const first = await store.open(1, 'new')
  const batch = first.batch()
  batch.put(Buffer.from('key'), Buffer.from('value'))
  await batch.write()
  await first.close()
  const second = await store.open(1, 'existing')
  expect(await second.getMany([Buffer.from('key')])).toEqual([Buffer.from('value')])
  const mapped = mappedTables().filter((line) => line.includes(`${directory}/${name}/`))
  await second.close()
  return mapped
}

describe('LevelDB files', () => {
  beforeEach((context) => skipWithout(context, '/proc/self/maps'))

  it('are not mapped once the mappings are exhausted, which is retryable and idempotent', async () => {
    expect(await mappedByReading('before')).toHaveLength(1)

    await expect(keepFilesUnmapped(join(directory, 'missing', 'maps'))).rejects.toThrow(
      'missing/maps failed with ENOENT',
    )
    expect(await mappedByReading('meanwhile')).toHaveLength(1)

    const maps = join(directory, 'maps')
    await Promise.all([keepFilesUnmapped(maps), keepFilesUnmapped(maps)])
    expect(existsSync(maps)).toBe(false)
    expect(mappedTables()).toHaveLength(1_000)
    expect(await mappedByReading('after')).toEqual([])

    await keepFilesUnmapped(join(directory, 'again'))
    expect(mappedTables()).toHaveLength(1_000)

    // A worker thread has its own copy of the module, but shares LevelDB's locks with the whole process.
    vi.resetModules()
    const copy = await import('../../../src/storage/state-db/disk/unmapped-files.ts')
    await copy.keepFilesUnmapped(maps)
    expect(existsSync(maps)).toBe(false)
    expect(await mappedByReading('in a copy')).toEqual([])
  })
})
