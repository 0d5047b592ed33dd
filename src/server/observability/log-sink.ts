// Wraps the file descriptor that log lines are written to: a file, pipe, terminal or socket. Writes never block on a
// reader.
import { close, closeSync, constants, openSync, stat, write, writeSync } from 'node:fs'
import { reopenNonBlocking, statDescriptor } from '../../platform/descriptors.ts'

export interface LogSink {
  /** Writes some or all of the bytes, or fails. Files are written on the thread pool, because a disk can be slow. */
  write(bytes: Uint8Array, done: (error: Error | null, written: number) => void): void
  /** Synchronous variant for use at process exit. Throws on failure. */
  writeSync(bytes: Uint8Array): number
  close(): void
}

const { O_APPEND, O_CREAT, O_NOCTTY, O_NONBLOCK, O_WRONLY } = constants

/** Opens a file for appending, and creates it readable only by its owner. Throws if it cannot be opened. */
const openForAppending = (path: string): number =>
  openSync(path, O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_NOCTTY, 0o600)

export const openLogSink = (path: string): LogSink => sinkOf(openForAppending(path))

/** Appends to whichever file has the path at the time of each write, so that the file can be renamed or deleted. */
export class FollowingSink implements LogSink {
  /** The size of the current file after the last write. */
  bytes = 0
  readonly #path: string
  #fd: number
  #inode: bigint

  constructor(path: string) {
    this.#path = path
    this.#fd = openForAppending(path)
    this.#inode = statDescriptor(this.#fd).ino
  }

  /** Call it only when no write is in flight. If it throws, the previous file stays open. */
  reopen(): void {
    const previous = this.#fd
    this.#fd = openForAppending(this.#path)
    this.#inode = statDescriptor(this.#fd).ino
    this.bytes = 0
    close(previous)
  }

  write(bytes: Uint8Array, done: (error: Error | null, written: number) => void): void {
    stat(this.#path, { bigint: true }, (statError, found) => {
      try {
        if (statError === null && found.ino === this.#inode) this.bytes = Number(found.size)
        else this.reopen()
      } catch (error) {
        return done(error as Error, 0)
      }
      this.bytes += bytes.length
      write(this.#fd, bytes, done)
    })
  }

  writeSync(bytes: Uint8Array): number {
    return writeSync(this.#fd, bytes)
  }

  close(): void {
    close(this.#fd)
  }
}

/** Returns a sink for this process's stderr. */
export function standardError(): LogSink {
  const fd = 2
  if (statDescriptor(fd).isFile()) return sinkOf(fd)
  const reopened = reopenNonBlocking(fd)
  // Accessing `process.stderr` makes Node.js set the descriptor itself to non-blocking.
  if (reopened === undefined) void process.stderr
  return sinkOf(reopened ?? fd)
}

function sinkOf(fd: number): LogSink {
  const isFile = statDescriptor(fd).isFile()
  return {
    write(bytes, done) {
      if (isFile) return write(fd, bytes, done)
      let written = 0
      try {
        written = writeSync(fd, bytes)
      } catch (error) {
        return done(error as Error, 0)
      }
      done(null, written)
    },
    writeSync: (bytes) => writeSync(fd, bytes),
    close: () => (isFile ? close(fd) : closeSync(fd)),
  }
}
