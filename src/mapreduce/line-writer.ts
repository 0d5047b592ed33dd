// Writes a reducer's output file. Each line has a key, a tab and a value.
import { closeSync, fsyncSync, openSync, writeSync } from 'node:fs'
import { isObjectOrArray } from '../lib/objects.ts'
import { JobError } from './job-error.ts'
import { jsonOf } from './json.ts'

const WRITE_SIZE = 1_048_576

export class LineWriter {
  readonly #file: number
  #text = ''
  count = 0

  constructor(path: string) {
    this.#file = openSync(path, 'wx')
  }

  /** Writes the return value of `reduce`: a value, a promise or a generator. */
  async addAll(key: string, result: unknown): Promise<void> {
    if (!isObjectOrArray(result)) return this.#add(key, result)
    if ('then' in result) return this.addAll(key, await Promise.resolve(result))
    if (!('next' in result)) return this.#add(key, result)
    if (Symbol.iterator in result) for (const value of result as Iterable<unknown>) this.#add(key, value)
    else for await (const value of result as unknown as AsyncIterable<unknown>) this.#add(key, value)
  }

  finish(): void {
    this.#flush()
    fsyncSync(this.#file)
  }

  close(): void {
    closeSync(this.#file)
  }

  #add(key: string, value: unknown): void {
    if (value === undefined) return
    // A bigint is written as its digits, which form a valid JSON number.
    const isText = typeof value === 'string' || typeof value === 'bigint'
    const line = `${key}\t${isText ? String(value) : jsonOf('the result', key, value)}`
    if (line.includes('\n'))
      throw new JobError(
        `the result for the key ${JSON.stringify(key)} contains a newline; return an object instead, which is written as JSON`,
      )
    this.#text += `${line}\n`
    this.count++
    if (this.#text.length >= WRITE_SIZE) this.#flush()
  }

  #flush(): void {
    const bytes = Buffer.from(this.#text)
    this.#text = ''
    for (let done = 0; done < bytes.length;) done += writeSync(this.#file, bytes, done)
  }
}
