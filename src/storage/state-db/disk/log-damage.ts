// Checks LevelDB's logs, because LevelDB would skip a damaged part without an error. They are checked or copied between
// two writes, so an incomplete end is damage too.
import { createReadStream, promises as fs } from 'node:fs'
import { StateCorruptionError } from '../format/errors.ts'
import { BLOCK_BYTES, HEADER_BYTES } from './leveldb-manifest.ts'
import { databasesIn, isIntact } from './torn-manifest.ts'

/** Throws if a log of any database of the state in `where` is damaged. */
export async function checkLogs(where: string): Promise<void> {
  for (const database of await databasesIn(where)) {
    const log = await findDamagedLog(database)
    if (log !== undefined) throw new StateCorruptionError(database, `${log} is corrupt`)
  }
}

/** Returns the name of a log that is damaged, or has fewer than `bytesMin`. */
export async function findDamagedLog(database: string, bytesMin = 0): Promise<string | undefined> {
  for (const log of (await fs.readdir(database)).filter((name) => name.endsWith('.log')))
    if ((await fs.stat(`${database}/${log}`)).size < bytesMin || (await isDamaged(`${database}/${log}`))) return log
  return undefined
}

/** No fragment crosses a block, so each block is checked alone. */
async function isDamaged(path: string): Promise<boolean> {
  let hasEnded = false
  for await (const block of createReadStream(path, { highWaterMark: BLOCK_BYTES }) as AsyncIterable<Buffer>) {
    let at = 0
    while (!hasEnded && at + HEADER_BYTES <= block.length) {
      const end = at + HEADER_BYTES + block.readUInt16LE(at + 4)
      if (end <= block.length && isIntact(block, at)) at = end
      else hasEnded = true
    }
    // Zeros at the end of a file are space that has not been written yet.
    if (hasEnded && block.subarray(at).some((byte) => byte !== 0)) return true
  }
  return false
}
