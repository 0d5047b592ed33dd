// Reads files that may contain a secret. Users often pass the secret in place of its path, and the errors of `node:fs`
// quote the path. The errors of this module quote it only if it is evidently one.
import { existsSync, promises as fs, readFileSync } from 'node:fs'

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
  const { code } = error as NodeJS.ErrnoException
  const message = `${code}: no readable file has this name, which is not shown because it may be a secret; pass the path of the file, not its content`
  return Object.assign(new Error(message), { code })
}

export function readSecretFileSync(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    throw secretFileError(path, error)
  }
}

export const readSecretFile = (path: string): Promise<Buffer> =>
  fs.readFile(path).catch((error: unknown) => Promise.reject(secretFileError(path, error)))
