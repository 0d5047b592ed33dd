// Looks for damage in the files that an open LevelDB database reads only at its next opening: CURRENT, the manifest and
// the logs. LevelDB may be appending to them, so an incomplete end proves nothing. A complete fragment with a wrong
// checksum does, because a file grows only by bytes that have been written.
import { createReadStream, promises as fs } from 'node:fs'
import { StateCorruptionError } from '../format/errors.ts'
import { currentManifest, HEADER_BYTES, logRecords, ManifestReader } from './leveldb-manifest.ts'
import { databasesIn, hasRecordFrom, isIntact } from './torn-manifest.ts'

/** A log can have many megabytes. No fragment crosses a block of 32 KiB, so whole blocks can be checked alone. */
const SLICE_BYTES = 256 * 1024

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
    // Zeros at the end are space that has not been written yet.
    hasWrongChecksum = bytes.subarray(at).some((byte) => byte !== 0)
    return false
  }
  const { size, end, logNumber } = await new ManifestReader(`${where}/${manifest}`).read(check)
  // A damaged length looks like an incomplete end, unless a record follows it within the bytes that were parsed.
  const hasLaterRecord =
    end < size && hasRecordFrom((await fs.readFile(`${where}/${manifest}`)).subarray(0, size), end + HEADER_BYTES)
  // CURRENT names a manifest only after its first record is durable.
  if (hasWrongChecksum || hasLaterRecord || end === 0) return `${manifest} is corrupt after byte ${end}`
  for (const log of names.filter((name) => name.endsWith('.log') && parseInt(name) >= logNumber)) {
    let records = 0
    for await (const slice of createReadStream(`${where}/${log}`, { highWaterMark: SLICE_BYTES })) {
      records += [...logRecords(slice as Buffer, 0, check)].length
      if (hasWrongChecksum) return `${log} is corrupt after ${records} records`
      // If the log has grown meanwhile, the next slice would start within a block.
      if ((slice as Buffer).length < SLICE_BYTES) break
    }
  }
  return undefined
}
