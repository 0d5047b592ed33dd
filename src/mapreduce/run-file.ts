// The file format for intermediate pairs. A file contains sorted runs, in which each line is a JSON array of a key and
// its values. A footer lists the offsets and checksums of each reducer's runs.
import { closeSync, fstatSync, openSync, readSync, writeSync } from 'node:fs'
import { crc32 } from '../lib/checksum.ts'
import { JobError, LostOutputsError } from './job-error.ts'

const NEWLINE = 0x0a
/** Write buffer size, in characters. */
const WRITE_SIZE = 1_048_576
/** The file ends with this many digits, which give the length of the index line before them. */
const TAIL_LENGTH = 16

/** A byte range of a file whose lines are sorted by key. */
export interface SortedRun {
  readonly path: string
  readonly from: number
  readonly to: number
  readonly checksum: number
  /** The map task that wrote the run. Undefined for a reduce task's temporary files. */
  readonly map?: number | undefined
}

/** For each reducer, the start offset, exclusive end offset and checksum of its runs. */
type Index = readonly (readonly (readonly [from: number, to: number, checksum: number])[])[]

export const lineOf = (key: string, jsonValues: readonly string[]): string =>
  `[${JSON.stringify(key)},${jsonValues.join(',')}]\n`

/** Encodes the footer. */
export function endOf(index: Index): string {
  const line = `${JSON.stringify(index)}\n`
  return line + String(line.length).padStart(TAIL_LENGTH, '0')
}

export class RunFileWriter {
  readonly #file: number
  readonly #index: [number, number, number][][]
  #lines: string[] = []
  #characters = 0
  #written = 0
  #checksum = 0

  constructor(path: string, reducers: number) {
    this.#file = openSync(path, 'wx')
    this.#index = Array.from({ length: reducers }, () => [])
  }

  /** Writes one run. */
  add(reducer: number, lines: Iterable<string>): void {
    const from = this.#written
    this.#checksum = 0
    for (const line of lines) {
      this.#lines.push(line)
      if ((this.#characters += line.length) >= WRITE_SIZE) this.#flush()
    }
    this.#flush()
    if (this.#written > from) this.#index[reducer]!.push([from, this.#written, this.#checksum])
  }

  /** Writes the footer, without which the file is treated as incomplete. */
  finish(): void {
    this.#lines.push(endOf(this.#index))
    this.#flush()
    this.close()
  }

  close(): void {
    closeSync(this.#file)
  }

  #flush(): void {
    const bytes = Buffer.from(this.#lines.join(''))
    this.#lines = []
    this.#characters = 0
    for (let done = 0; done < bytes.length;) done += writeSync(this.#file, bytes, done)
    this.#written += bytes.length
    this.#checksum = crc32(bytes, this.#checksum)
  }
}

/** Returns one reducer's runs in a file, or undefined if the file is missing or incomplete. */
export function runsOf(path: string, reducer: number, map?: number): readonly SortedRun[] | undefined {
  let file: number | undefined
  try {
    file = openSync(path, 'r')
    const { size } = fstatSync(file)
    const length = Number(readText(file, size - TAIL_LENGTH, TAIL_LENGTH))
    const index = JSON.parse(readText(file, size - TAIL_LENGTH - length, length)) as Index
    return index[reducer]!.map(([from, to, checksum]) => ({ path, from, to, checksum, map }))
  } catch {
    return undefined
  } finally {
    if (file !== undefined) closeSync(file)
  }
}

function readText(file: number, position: number, length: number): string {
  const buffer = Buffer.alloc(length)
  readSync(file, buffer, 0, length, position)
  return buffer.toString('utf8')
}

const damageOf = ({ map, path }: SortedRun): JobError =>
  map === undefined ? new JobError(`${path} is damaged`, { isFinal: false }) : new LostOutputsError([map])

function openRun(run: SortedRun): number {
  try {
    return openSync(run.path, 'r')
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code === 'ENOENT' ? damageOf(run) : error
  }
}

/**
 * Reads a run sequentially through one buffer. It is synchronous, because a promise for each key would cost more than
 * the read.
 */
export class RunReader {
  readonly #run: SortedRun
  readonly #file: number
  #position: number
  #checksum = 0
  #buffer: Buffer
  /** The unconsumed part of the buffer is `#begin` to `#end`. */
  #begin = 0
  #end = 0
  key = ''
  values: readonly unknown[] = []

  constructor(run: SortedRun, bufferBytes: number) {
    this.#run = run
    this.#file = openRun(run)
    this.#position = run.from
    this.#buffer = Buffer.allocUnsafe(bufferBytes)
  }

  /**
   * Advances to the next line. Returns false at the end of the run.
   * @throws {LostOutputsError} if the file is corrupt, on this and every later call.
   */
  next(): boolean {
    let newline = this.#find(this.#begin)
    while (newline === -1) {
      const searched = this.#end - this.#begin
      if (!this.#fill()) return false
      newline = this.#find(this.#begin + searched)
    }
    const [key, ...values] = this.#parse(this.#buffer.toString('utf8', this.#begin, newline))
    this.#begin = newline + 1
    this.key = key
    this.values = values
    return true
  }

  close(): void {
    closeSync(this.#file)
  }

  #find(from: number): number {
    const found = this.#buffer.indexOf(NEWLINE, from)
    return found < this.#end ? found : -1
  }

  #parse(line: string): [string, ...unknown[]] {
    try {
      return JSON.parse(line) as [string, ...unknown[]]
    } catch {
      throw damageOf(this.#run)
    }
  }

  #fill(): boolean {
    if (this.#position === this.#run.to) {
      if (this.#checksum !== this.#run.checksum || this.#begin < this.#end) throw damageOf(this.#run)
      return false
    }
    const rest = this.#buffer.subarray(this.#begin, this.#end)
    // Double the buffer if an incomplete line fills more than half of it.
    const next = rest.length > this.#buffer.length / 2 ? Buffer.allocUnsafe(this.#buffer.length * 2) : this.#buffer
    rest.copy(next)
    this.#buffer = next
    ;[this.#begin, this.#end] = [0, rest.length]
    const length = Math.min(next.length - rest.length, this.#run.to - this.#position)
    const count = readSync(this.#file, next, rest.length, length, this.#position)
    if (count === 0) throw damageOf(this.#run)
    this.#checksum = crc32(next, this.#checksum, rest.length, rest.length + count)
    this.#position += count
    this.#end += count
    return true
  }
}
