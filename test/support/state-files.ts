// Changes the state and the log of a stopped node, as faults would.
import { randomBytes } from 'node:crypto'
import { Level } from 'level'
import type { KvMeta } from '../../src/kv/types.ts'
import { ByteWriter } from '../../src/lib/bytes.ts'
import { readConfiguration } from '../../src/node/configuration-codec.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { PointerFile, type StatePointer } from '../../src/storage/state-db/disk/pointer-file.ts'
import { META_KEY } from '../../src/storage/state-db/format/keys.ts'
import { readMeta, writeMeta } from '../../src/storage/state-db/format/meta-codec.ts'
import { beginValue, openValue, sealValue } from '../../src/storage/state-db/format/stored-value.ts'
import { openRaftLog } from '../../src/storage/wal/open-raft-log.ts'
import { silent } from '../storage/support.ts'

export async function changePointer(dataDir: string, changes: Partial<StatePointer>): Promise<void> {
  const file = new PointerFile(nodeFileSystem, `${dataDir}/groups/0`)
  await file.write({ ...(await file.read())!, ...changes })
}

export async function withDatabase(path: string, use: (db: Level<Buffer, Buffer>) => Promise<void>): Promise<void> {
  const db = new Level<Buffer, Buffer>(path, { keyEncoding: 'buffer', valueEncoding: 'buffer', createIfMissing: false })
  try {
    await use(db)
  } finally {
    await db.close()
  }
}

/** The new metadata gets a valid checksum. */
export const changeMeta = (state: string, change: (meta: KvMeta) => Partial<KvMeta>): Promise<void> =>
  withDatabase(state, async (db) => {
    const key = META_KEY.applied
    const meta = readMeta(openValue(key, await db.get(key)))
    const writer = beginValue(new ByteWriter())
    writeMeta(writer, { ...meta, ...change(meta) })
    await db.put(key, Buffer.from(sealValue(writer, key)))
  })

/** Drops the entries that the first state includes. As in any older cluster, the log alone then restores nothing. */
export const compactLog = (dataDir: string): Promise<void> =>
  withDatabase(`${dataDir}/groups/0/state/1`, async (db) => {
    const read = async (key: Buffer) => openValue(key, await db.get(key))
    const { index, term } = readMeta(await read(META_KEY.applied))
    const { confState } = readConfiguration(await read(META_KEY.configuration))
    const log = await openRaftLog({
      fileSystem: nodeFileSystem,
      directory: `${dataDir}/groups/0/log`,
      votePath: `${dataDir}/groups/0/vote`,
      keepFrom: index + 1,
      memoryBytesMax: 0,
      segmentBytes: 4 * 1024 * 1024,
      random: randomBytes,
      logger: silent,
    })
    log.compactTo({ index, term, confState })
    await log.append({
      hardState: { ...log.recovered.hardState, commitIndex: index },
      entries: [],
      snapshot: undefined,
    })
    await log.close()
  })
