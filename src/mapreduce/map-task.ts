// Runs a map task. If the user's function fails, finds the input line that caused the failure.
import { isAbsolute, join } from 'node:path'
import { isObjectOrArray } from '../lib/objects.ts'
import { Collector } from './collector.ts'
import { JobError, thrownBy } from './job-error.ts'
import type { JobModule, JobPair } from './job-module.ts'
import { jsonOf, ValueError } from './json.ts'
import { lineNumberAt, readPiece } from './read-piece.ts'
import { RunFileWriter } from './run-file.ts'
import type { MapTask, TaskStats } from './task.ts'

export async function runMap(module: JobModule, task: MapTask): Promise<TaskStats> {
  const { folder, pieces, encoding, reducers, output } = task
  const collector = new Collector({ module, reducers, open: () => new RunFileWriter(output, reducers) })
  try {
    for (const piece of pieces) {
      const [name] = piece
      const path = pathIn(folder, name)
      const { text, offset } = readPiece(path, piece, encoding)
      if (text === '') continue
      try {
        await eachPair(module, name, text, (key, value) => collector.add(key, value))
      } catch (error) {
        if (error instanceof JobError && !(error instanceof ValueError)) throw error
        throw await locate(module, { path, name, text, offset, error })
      }
    }
    collector.finish()
    return { count: collector.pairs }
  } finally {
    collector.close()
  }
}

const pathIn = (folder: string, path: string): string => (isAbsolute(path) ? path : join(folder, path))

async function eachPair(
  module: JobModule,
  name: string,
  text: string,
  take: (key: unknown, value: unknown) => void,
): Promise<void> {
  const pairs: unknown = await module.map(name, text)
  const takePair = (pair: JobPair): void => {
    if (!Array.isArray(pair) || pair.length !== 2) throw new JobError(NO_PAIRS)
    take(pair[0], pair[1])
  }
  if (!isObjectOrArray(pairs)) throw new JobError(NO_PAIRS)
  // Avoid `for await` on synchronous iterables: a promise for each pair would cost more than processing the pair.
  if (Symbol.iterator in pairs) for (const pair of pairs as Iterable<JobPair>) takePair(pair)
  else if (Symbol.asyncIterator in pairs) for await (const pair of pairs as AsyncIterable<JobPair>) takePair(pair)
  else throw new JobError(NO_PAIRS)
}

const NO_PAIRS = 'map must return [key, value] pairs, in an array or as a generator'

interface Failing {
  readonly path: string
  readonly name: string
  readonly text: string
  readonly offset: number
  readonly error: unknown
}

/** Bisects the text to find the smallest range of lines on which `map` fails. */
async function locate(module: JobModule, { path, name, text, offset, error }: Failing): Promise<JobError> {
  let [from, to, cause] = [0, text.length, error]
  const fails = async (start: number, end: number): Promise<boolean> => {
    try {
      await eachPair(module, name, text.slice(start, end), (key, value) => void jsonOf('the value', String(key), value))
      return false
    } catch (found) {
      cause = found
      return true
    }
  }
  for (;;) {
    const middle = lineStartBetween(text, from, to)
    if (middle === undefined) break
    if (await fails(from, middle)) to = middle
    else if (await fails(middle, to)) from = middle
    else break
  }
  const first = lineNumberAt(path, offset) + newlinesOf(text, 0, from)
  const last = first + newlinesOf(text, from, to - 1)
  const where = `at ${name}, ${first === last ? `line ${first}` : `lines ${first} to ${last}`}`
  return cause instanceof JobError ? new JobError(`${cause.message}: ${where}`) : thrownBy('map', where, cause)
}

/** Returns the start of a line near the middle of the range, or undefined if the range has only one line. */
function lineStartBetween(text: string, from: number, to: number): number | undefined {
  const middle = (from + to) >> 1
  const after = text.indexOf('\n', middle) + 1
  if (after > from && after < to) return after
  const before = text.lastIndexOf('\n', middle - 1) + 1
  return before > from && before < to ? before : undefined
}

function newlinesOf(text: string, from: number, to: number): number {
  let count = 0
  for (let at = text.indexOf('\n', from); at !== -1 && at < to; at = text.indexOf('\n', at + 1)) count++
  return count
}
