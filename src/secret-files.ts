// Reads files that may contain a secret. Users often pass the secret in place of its path, and the errors of `node:fs`
// quote the path. The errors of this module quote it only if it is evidently one.
import { closeSync, existsSync, promises as fs, openSync, readFileSync, readSync, statSync } from 'node:fs'
import { resolve } from 'node:path'

const EXTENSION = /\.(?:pem|crt|cer|key|json|txt|token|secret)$/
const FIRST_DIRECTORY = /^[/\\]*[^/\\]+[/\\]/

/** A directory may have been put in front of a secret. */
const containsSecret = (text: string): boolean =>
  /\n|-----|[\da-f]{32}/.test(text) ||
  (text.match(/[\w+/]{40,}/g) ?? []).some((run) => /[A-Z]/.test(run) && /\d/.test(run))

/**
 * Whether the text has a usual extension, names something that exists, or starts with a directory that does. Slashes
 * alone prove nothing, because base64 contains them.
 */
export const isEvidentPath = (text: string): boolean =>
  !containsSecret(text) && (EXTENSION.test(text) || existsSync(FIRST_DIRECTORY.exec(text)?.[0] ?? text))

/** Returns the error to throw if `path` cannot be opened. It keeps the code of the system's error. */
export function secretFileError(path: string, error: unknown): unknown {
  if (isEvidentPath(path)) return error
  const { code, errno } = error as NodeJS.ErrnoException
  const message =
    path === '-'
      ? '- does not mean standard input here; pass a regular file, a pipe or /dev/stdin'
      : `${code}: no readable file has this name, which is not shown because it may be a secret; pass the path of the file, not its content`
  return Object.assign(new Error(message), { code, errno })
}

/** The content of pipes and devices by absolute path, once {@link rememberPipes} has been called. */
let pipes: Map<string, Buffer> | undefined
const PIPE_BYTES_MAX = 4 * 1_048_576

/**
 * Makes this process read each pipe only once. A command reads its files for each of its clients, and reloads them; a
 * pipe would then be empty, or block. Only the CLI calls this, because an application may refill its pipes.
 */
export const rememberPipes = (): void => void (pipes ??= new Map())

function readPipe(path: string): Buffer {
  const file = openSync(path, 'r')
  try {
    const bytes = Buffer.alloc(PIPE_BYTES_MAX)
    for (let length = 0; length < bytes.length;) {
      const count = readSync(file, bytes, length, bytes.length - length, null)
      if (count === 0) return Buffer.from(bytes.subarray(0, length))
      length += count
    }
    throw Object.assign(new Error(`${path} does not end within 4 MiB; pass a regular file`), { code: 'EFBIG' })
  } finally {
    closeSync(file)
  }
}

export function readSecretFileSync(path: string): Buffer {
  const known = pipes?.get(resolve(path))
  if (known !== undefined) return known
  try {
    // See `statDescriptor` for the reason for `bigint`.
    if (pipes === undefined || statSync(path, { bigint: true }).isFile()) return readFileSync(path)
    const bytes = readPipe(path)
    pipes.set(resolve(path), bytes)
    return bytes
  } catch (error) {
    throw secretFileError(path, error)
  }
}

export async function readSecretFile(path: string): Promise<Buffer> {
  try {
    const isPipe = pipes !== undefined && (pipes.has(resolve(path)) || !(await fs.stat(path)).isFile())
    if (!isPipe) return await fs.readFile(path)
  } catch (error) {
    throw secretFileError(path, error)
  }
  return readSecretFileSync(path)
}
