// Reads the metadata of an offline state without modifying it. Opening a LevelDB database writes to it, so a copy is
// opened instead.
import { promises as fs } from 'node:fs'
import type { KvMeta } from '../../../kv/types.ts'
import { nodeFileSystem } from '../../node-file-system.ts'
import { copyDatabase, copyRepaired } from './leveldb-copy.ts'
import { LEVELDB_DEFAULTS, openDatabase } from './leveldb-engine.ts'
import { PointerFile } from './pointer-file.ts'
import { readStoredMeta } from './stored-state.ts'
import { hasTornManifest } from './torn-manifest.ts'
import { StateDirectoryError } from '../format/errors.ts'

/** `directory` is `groups/0` of a data directory. `scratch` is a directory that does not exist yet. */
export async function peekState(directory: string, scratch: string): Promise<KvMeta> {
  const pointer = await new PointerFile(nodeFileSystem, directory).read()
  if (pointer === undefined) throw new StateDirectoryError('INCOMPLETE', `there is no state in ${directory}`)
  const where = `${directory}/state/${pointer.state}`
  await fs.mkdir(scratch, { recursive: true })
  const copy = (await hasTornManifest(where)) ? copyRepaired : copyDatabase
  await copy(where, scratch)
  const options = { ...LEVELDB_DEFAULTS, writeBufferSize: LEVELDB_DEFAULTS.mainBufferSize, compression: true }
  const engine = await openDatabase(scratch, 'existing', options)
  try {
    const { meta } = await readStoredMeta(engine, where)
    return meta
  } finally {
    await engine.close()
  }
}
