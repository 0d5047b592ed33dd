// Checks LevelDB's logs, because LevelDB would skip a damaged part without an error. They are checked or copied between
// two writes, so an incomplete end is damage too.
import { createReadStream, promises as fs } from 'node:fs'
import { StateCorruptionError } from '../format/errors.ts'
import { BLOCK_BYTES, fileName, HEADER_BYTES } from './leveldb-manifest.ts'
import { databasesIn, isIntact, readIntactVersion } from './torn-manifest.ts'

/** Throws if a log of any database of the state in `where` is damaged. */
export async function checkLogs(where: string): Promise<void> {
  for (const database of await databasesIn(where)) await checkLogsOf(database)
}

/** Also throws if the oldest log that the open database still needs is missing, or empty while a later one exists. */
export async function checkOpenLogs(database: string): Promise<void> {
  const oldest = fileName((await readIntactVersion(database)).logNumber, 'log')
  const { size } = await fs.stat(`${database}/${oldest}`)
  const isSucceeded = (await checkLogsOf(database)).some((log) => parseInt(log) > parseInt(oldest))
  if (size === 0 && isSucceeded) throw new StateCorruptionError(database, `${oldest} is empty`)
}

async function checkLogsOf(database: string): Promise<string[]> {
  const logs = (await fs.readdir(database)).filter((name) => name.endsWith('.log'))
  for (const log of logs)
    if (await isDamaged(`${database}/${log}`)) throw new StateCorruptionError(database, `${log} is corrupt`)
  return logs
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
