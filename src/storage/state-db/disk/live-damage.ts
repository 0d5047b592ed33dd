// Looks for damage in the files that an open LevelDB database reads only at its next opening: CURRENT, the manifest and
// the logs. LevelDB may be appending to them, so an incomplete end proves nothing. A complete fragment with a wrong
// checksum does, because a file grows only by bytes that have been written.
import { createReadStream, promises as fs } from 'node:fs'
import { StateCorruptionError } from '../format/errors.ts'
import { BLOCK_BYTES, currentManifest, HEADER_BYTES, ManifestReader } from './leveldb-manifest.ts'
import { databasesIn, hasRecordFrom, isIntact } from './torn-manifest.ts'

/** Checks every database of the state in `where`. Rejects if a file cannot be read. */
export async function findLiveDamage(where: string): Promise<StateCorruptionError | undefined> {
  for (const database of await databasesIn(where)) {
    const damage = await damageIn(database)
    // A single look may overlap the reopening of a database, which replaces its manifest.
    if (damage !== undefined && damage === (await damageIn(database))) return new StateCorruptionError(database, damage)
  }
  return undefined
}

async function damageIn(where: string): Promise<string | undefined> {
  const manifest = await currentManifest(where)
  const names = await fs.readdir(where)
  if (!names.includes(manifest)) return 'the manifest that CURRENT names is missing'
  let hasWrongChecksum = false
  const check = (bytes: Buffer, at: number): boolean => {
    if (isIntact(bytes, at)) return true
    hasWrongChecksum = isWritten(bytes.subarray(at))
    return false
  }
  const { size, end, logNumber } = await new ManifestReader(`${where}/${manifest}`).read(check)
  // A damaged length looks like an incomplete end, unless a record follows it within the bytes that were parsed.
  const hasLaterRecord =
    end < size && hasRecordFrom((await fs.readFile(`${where}/${manifest}`)).subarray(0, size), end + HEADER_BYTES)
  // CURRENT names a manifest only after its first record is durable.
  if (hasWrongChecksum || hasLaterRecord || end === 0) return `${manifest} is corrupt after byte ${end}`
  for (const log of names.filter((name) => name.endsWith('.log') && parseInt(name) >= logNumber)) {
    const end = await damageInLog(`${where}/${log}`)
    if (end !== undefined) return `${log} is corrupt after byte ${end}`
  }
  return undefined
}

/** Returns the end of the intact part, if damage follows it. No fragment crosses a block, so each is checked alone. */
async function damageInLog(path: string): Promise<number | undefined> {
  let offset = 0
  let intactEnd: number | undefined
  for await (const block of createReadStream(path, { highWaterMark: BLOCK_BYTES }) as AsyncIterable<Buffer>) {
    let at = 0
    while (intactEnd === undefined && at + HEADER_BYTES <= block.length) {
      const end = at + HEADER_BYTES + block.readUInt16LE(at + 4)
      if (end > block.length && end <= BLOCK_BYTES) return undefined
      if (end <= BLOCK_BYTES && isIntact(block, at)) at = end
      else intactEnd = offset + at
    }
    if (intactEnd !== undefined && isWritten(block.subarray(at))) return intactEnd
    // If the log has grown meanwhile, the next read would start within a block.
    if (block.length < BLOCK_BYTES) break
    offset += BLOCK_BYTES
  }
  return undefined
}

/** Zeros at the end of a file are space that has not been written yet. */
const isWritten = (bytes: Buffer): boolean => bytes.some((byte) => byte !== 0)
