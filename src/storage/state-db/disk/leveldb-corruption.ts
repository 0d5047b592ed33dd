// Identifies the corrupt file when LevelDB reports corruption without naming it.
import { promises as fs } from 'node:fs'
import { StateCorruptionError } from '../format/errors.ts'
import { readVersion } from './leveldb-manifest.ts'

/** The last bytes of an SSTable (`kTableMagicNumber` in LevelDB's table/format.h). */
const MAGIC = Buffer.from('57fb808b247547db', 'hex')

/** Converts a LevelDB corruption error into one that names the corrupt file. Returns other errors unchanged. */
export async function withCorruptFile(where: string, error: unknown): Promise<unknown> {
  const { code, message } = error as { code?: string; message?: string }
  if (code !== 'LEVEL_CORRUPTION') return error
  const found = await findCorruptTable(where).catch(() => undefined)
  return new StateCorruptionError(where, found ?? message ?? 'LevelDB reports damage', error)
}

async function findCorruptTable(where: string): Promise<string | undefined> {
  const { tables } = await readVersion(where)
  for (const [name, { bytes: size }] of tables) {
    const stat = await fs.stat(`${where}/${name}`).catch(() => undefined)
    if (stat === undefined) return `${name} is missing`
    if (stat.size !== size) return `${name} has ${stat.size} bytes instead of ${size}`
    if (!(await endsWithMagic(`${where}/${name}`, size))) return `${name} has no valid footer`
  }
  return undefined
}

async function endsWithMagic(path: string, size: number): Promise<boolean> {
  const file = await fs.open(path)
  try {
    const end = Buffer.alloc(MAGIC.length)
    await file.read(end, 0, end.length, size - end.length)
    return end.equals(MAGIC)
  } finally {
    await file.close()
  }
}
