// Recognises a manifest whose last record was torn by a power failure. LevelDB accepts a record that is too short, but
// rejects one whose sectors were only partly written. It deletes files only after the record is durable, so the
// previous version of the database is still complete.
import { promises as fs } from 'node:fs'
import { resolve } from 'node:path'
import { StateCorruptionError } from '../format/errors.ts'
import {
  currentManifest,
  fileName,
  FRAGMENT,
  HEADER_BYTES,
  ManifestReader,
  maskedCrc32c,
  type ManifestVersion,
} from './leveldb-manifest.ts'

/** Whether any database of the state in `where` has a torn manifest. Throws if one is damaged in any other way. */
export async function hasTornManifest(where: string): Promise<boolean> {
  const versions = await Promise.all((await databasesIn(where)).map(readIntactVersion))
  return versions.some(({ isTorn }) => isTorn)
}

/** Lists the directories of a state's databases. */
export async function databasesIn(where: string): Promise<string[]> {
  const names = await fs.readdir(where, { recursive: true })
  return names
    .flatMap((name) => /^(?:records.\d+-\d+.)?(?=CURRENT$)/.exec(name) ?? [])
    .map((name) => resolve(where, name))
}

/** Reads the version before a torn end, if the manifest has one. Throws if it is damaged in any other way. */
export async function readIntactVersion(where: string): Promise<ManifestVersion & { readonly isTorn: boolean }> {
  const manifest = await currentManifest(where)
  const names = new Set(await fs.readdir(where))
  if (!names.has(manifest)) throw new StateCorruptionError(where, 'the manifest that CURRENT names is missing')
  const read = await new ManifestReader(`${where}/${manifest}`).read(isIntact)
  const { end } = read
  const version = { manifest, ...read, size: end, isTorn: end < read.size }
  if (!version.isTorn && !hasLostFlush(version, names)) return version
  const bytes = await fs.readFile(`${where}/${manifest}`)
  const hasFiles = [fileName(version.logNumber, 'log'), ...version.tables.keys()].every((name) => names.has(name))
  if (hasFiles && !hasRecordFrom(bytes, end + HEADER_BYTES)) return version
  throw new StateCorruptionError(where, `${manifest} is corrupt after byte ${end}`)
}

/** Whether the files are ahead of the manifest: its log is gone, and both a later log and an unknown table exist. */
function hasLostFlush({ logNumber, tables }: ManifestVersion, names: ReadonlySet<string>): boolean {
  if (names.has(fileName(logNumber, 'log'))) return false
  const later = [...names].filter((name) => parseInt(name) > logNumber && !tables.has(name))
  return ['.log', '.ldb'].every((type) => later.some((name) => name.endsWith(type)))
}

/** A record is written only after the previous one is durable. Lengths may be damaged, so every byte is tried. */
function hasRecordFrom(bytes: Buffer, from: number): boolean {
  for (let at = from; at + HEADER_BYTES <= bytes.length; at++) {
    const type = bytes[at + HEADER_BYTES - 1]
    if ((type === FRAGMENT.full || type === FRAGMENT.first) && isIntact(bytes, at)) return true
  }
  return false
}

/** A fragment starts with the checksum of its type and data. */
export function isIntact(bytes: Buffer, at: number): boolean {
  const end = at + HEADER_BYTES + bytes.readUInt16LE(at + 4)
  return maskedCrc32c(bytes.subarray(at + HEADER_BYTES - 1, end)) === bytes.readUInt32LE(at)
}
