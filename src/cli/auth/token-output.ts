// Delivers a new token, which the cluster cannot show again, to a new file or to stdout. The destination is checked
// before the token is created. If it fails nevertheless, the token is printed on stderr.
import {
  closeSync,
  fchmodSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  lstatSync,
  openSync,
  unlinkSync,
  writeSync,
} from 'node:fs'
import { messageOf } from '../../lib/errors.ts'
import { isNullDevice } from '../../platform/descriptors.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import { isStdout } from '../shared/files.ts'
import { CommandFailure, EXIT, usageError, warn, writeJson } from '../shared/output.ts'
import type { ConnectionFlags } from '../shared/suggested-command.ts'
import { recorded } from '../shared/outcome.ts'

/** Disk space that is reserved in advance; enough for any token. */
const RESERVED_BYTES = 256

export interface TokenDestination extends ConnectionFlags {
  readonly output?: string
  readonly json?: true
}

export const tokenPathOf = ({ output = '-' }: TokenDestination): string | undefined =>
  isStdout(output) ? undefined : output

/** Whether the file is empty, as it is after the shell has created or truncated it for a redirection. */
const isEmptyFile = (file: number): boolean => fstatSync(file).size === 0

/** Returns the error with which a command must fail before it requests a token, if any. */
export const lostTokenError = ({ stdout: { fd } }: DataIo, options: TokenDestination): CommandFailure | undefined =>
  tokenPathOf(options) === undefined && fd !== undefined && isNullDevice(fd)
    ? usageError('the new token would be lost, because standard output is closed or /dev/null; pass --output FILE')
    : undefined

/**
 * Calls `create`, and writes its token, or with --json its whole result. `exitCode` tells a script whether the token
 * has reached its destination; the command must finish its work in either case.
 */
export async function deliverToken<T extends { readonly token: string | null }>(
  io: DataIo,
  options: TokenDestination,
  create: () => Promise<T>,
): Promise<{ readonly created: T; readonly exitCode: number }> {
  const path = tokenPathOf(options)
  if (path === undefined) await write(io.stdout, '')
  const file = path === undefined ? undefined : SecretFile.claim(path)
  const created = await recorded(io, create()).catch((error: unknown) => {
    file?.drop()
    throw error
  })
  const { token, ...metadata } = created
  if (token === null) {
    file?.drop()
    if (options.json === true) await writeJson(io, created)
    return { created, exitCode: EXIT.ok }
  }
  try {
    if (file === undefined) await printSecret(io, options, options.json === true ? JSON.stringify(created) : token)
    else file.keep(`${token}\n`)
  } catch (error) {
    const stderr = io.liveStderr ?? io.stderr
    const warning = `the token was created but not saved (${messageOf(error)}); store it now: ${token}`
    // A script reads the token from one JSON document, which must therefore include any earlier warnings.
    const messages = io.stderr.takeHeld?.() ?? []
    if (messages.length === 0) await warn({ stderr }, options, warning)
    else await write(stderr, `${JSON.stringify({ warning, messages })}\n`)
    return { created, exitCode: EXIT.outcomeUnknown }
  }
  if (file !== undefined && options.json === true)
    await writeJson(io, metadata).catch((error: unknown) => warn(io, options, messageOf(error)))
  return { created, exitCode: EXIT.ok }
}

/** A file that the shell creates is usually readable by other users. Under sudo, its mode cannot be changed. */
async function printSecret(io: DataIo, options: TokenDestination, line: string): Promise<void> {
  const { file } = io.stdout
  let problem: string | undefined
  try {
    if (file !== undefined && isEmptyFile(file) && (fstatSync(file).mode & 0o077) !== 0) fchmodSync(file, 0o600)
  } catch (error) {
    problem = `other users may be able to read the token's file (${messageOf(error)}); run chmod 600 on it`
  }
  if (!(await write(io.stdout, `${line}\n`))) throw new Error('standard output is closed')
  if (problem !== undefined) await warn(io, options, problem)
}

/** A new file that only its owner can read. It never replaces an existing file, and follows no symbolic link. */
class SecretFile {
  readonly #path: string
  readonly #file: number

  private constructor(path: string, file: number) {
    this.#path = path
    this.#file = file
  }

  /** Creates the file. Throws if it already exists or cannot be written. */
  static claim(path: string): SecretFile {
    let file: number | undefined
    try {
      file = openSync(path, 'wx', 0o600)
      writeSync(file, ' '.repeat(RESERVED_BYTES))
      return new SecretFile(path, file)
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (file !== undefined) new SecretFile(path, file).drop()
      const reason =
        code !== 'EEXIST'
          ? `${path} cannot be written: ${message}`
          : lstatSync(path).isFile()
            ? `${path} already exists and may contain a token that is in use; choose another file`
            : `${path} already exists, but --output needs a new regular file; omit it to print the token`
      throw new CommandFailure('OUTPUT', EXIT.notApplied, reason)
    }
  }

  keep(secret: string): void {
    const length = writeSync(this.#file, secret, 0)
    ftruncateSync(this.#file, length)
    fsyncSync(this.#file)
    closeSync(this.#file)
  }

  /** Removes the file when the secret could not be created. */
  drop(): void {
    closeSync(this.#file)
    unlinkSync(this.#path)
  }
}
