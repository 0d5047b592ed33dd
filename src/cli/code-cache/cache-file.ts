// Reads and writes files of compiled code. V8 executes their content without verifying it, so a file is used only if
// it is intact and no other user can have written it.
//
// Layout: the CRC-32 of the rest of the file (4 bytes, big-endian), then the serialized `CachedModules`.
import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import { crc32 } from 'node:zlib'

/** Compiled code by the path of its module. V8 compares only the length of the source, hence the checksum. */
export type CachedModules = Map<string, { readonly sourceChecksum: number; readonly code: Buffer }>

const CHECKSUM_BYTES = 4
const WRITABLE_BY_OTHERS = 0o022

const isTrusted = ({ uid, mode }: fs.Stats): boolean =>
  (uid === 0 || uid === process.geteuid?.()) && (mode & WRITABLE_BY_OTHERS) === 0

/** The cache is optional, so a missing file or a read-only or full disk must not fail the command. */
function unlessSystemError<T>(action: () => T): T | undefined {
  try {
    return action()
  } catch (error) {
    const { syscall, code } = error as NodeJS.ErrnoException
    if (syscall !== undefined || code === 'ERR_ACCESS_DENIED') return undefined
    throw error
  }
}

/** Returns undefined if the file is missing, damaged or untrusted. */
export function readCacheFile(path: string): CachedModules | undefined {
  const bytes = unlessSystemError(() => readTrusted(path))
  if (bytes === undefined || bytes.length <= CHECKSUM_BYTES) return undefined
  const body = bytes.subarray(CHECKSUM_BYTES)
  return bytes.readUInt32BE() === crc32(body) ? (deserialize(body) as CachedModules) : undefined
}

function readTrusted(path: string): Buffer | undefined {
  if (!isTrusted(fs.lstatSync(dirname(path)))) return undefined
  const fd = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW)
  try {
    // Check the open file, because the path could be replaced between a check and the read.
    return isTrusted(fs.fstatSync(fd)) ? fs.readFileSync(fd) : undefined
  } finally {
    fs.closeSync(fd)
  }
}

/** Replaces the file atomically, and returns whether it could. `collect` is called only if the file is writable. */
export function writeCacheFile(path: string, collect: () => CachedModules): boolean {
  const temporary = `${path}.${process.pid}.tmp`
  const write = (): boolean => {
    if (!ensureOwnDirectory(dirname(path)) || !isTrusted(fs.lstatSync(dirname(path)))) return false
    const fd = fs.openSync(temporary, 'wx', 0o644)
    try {
      const body = serialize(collect())
      const checksum = Buffer.alloc(CHECKSUM_BYTES)
      checksum.writeUInt32BE(crc32(body))
      fs.writeFileSync(fd, Buffer.concat([checksum, body]))
      fs.renameSync(temporary, path)
      return true
    } finally {
      fs.closeSync(fd)
      fs.rmSync(temporary, { force: true })
    }
  }
  return unlessSystemError(write) ?? false
}

/** Creates nothing in another user's directory: under sudo, that would leave files that its owner cannot delete. */
function ensureOwnDirectory(path: string): boolean {
  const stats = fs.statSync(path, { throwIfNoEntry: false })
  if (stats !== undefined) return stats.uid === process.geteuid?.()
  if (!ensureOwnDirectory(dirname(path))) return false
  fs.mkdirSync(path, { recursive: true, mode: 0o755 })
  return true
}
