// A new file that receives a secret. The file is created first, so that a secret is never generated without somewhere
// to store it. Only its owner can read it, and it never overwrites an existing file.
import { closeSync, fchmodSync, fstatSync, fsyncSync, ftruncateSync, openSync, unlinkSync, writeSync } from 'node:fs'
import { CommandFailure, EXIT } from '../shared/output.ts'

/** Disk space that is reserved in advance; enough for any token. */
const RESERVED_BYTES = 256

export class SecretFile {
  readonly path: string
  readonly #file: number

  private constructor(path: string, file: number) {
    this.path = path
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
        code === 'EEXIST'
          ? `${path} already exists and may contain a token that is in use; choose another file`
          : `${path} cannot be written: ${message}`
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
    unlinkSync(this.path)
  }
}

/** Whether the file is empty, as it is after the shell has created or truncated it for a redirection. */
export const isEmptyFile = (file: number): boolean => fstatSync(file).size === 0

/** Sets mode 0600. A file that the shell creates is usually readable by other users. */
export const restrictToOwner = (file: number): void => fchmodSync(file, 0o600)
