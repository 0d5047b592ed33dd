// Merges sorted runs from disk, yielding each key once with its values from all runs. Memory use is bounded by one
// buffer per run.
import { rmSync } from 'node:fs'
import { LIMITS } from './limits.ts'
import { lineOf, RunFileWriter, RunReader, runsOf, type SortedRun } from './run-file.ts'

export interface MergedGroup {
  readonly key: string
  /** Can be iterated once, and only before the next group is requested. */
  readonly values: Iterable<unknown>
}

const BUFFER = { least: 16_384, most: 1_048_576 }

/** Yields groups in key order. The values of a key are in run order. */
export function* mergeRuns(runs: readonly SortedRun[]): Generator<MergedGroup, void, undefined> {
  const bytes = Math.floor(LIMITS.mergeBuffers / Math.max(1, runs.length))
  const readers: RunReader[] = []
  try {
    for (const run of runs) readers.push(new RunReader(run, Math.min(BUFFER.most, Math.max(BUFFER.least, bytes))))
    const heap = new Heap(readers)
    while (heap.first !== undefined) {
      const { key } = heap.first
      yield { key, values: valuesOf(heap, key) }
      // Skip any values that the caller did not consume.
      while (heap.first?.key === key) heap.advance()
    }
  } finally {
    for (const reader of readers) reader.close()
  }
}

function* valuesOf(heap: Heap, key: string): Generator<unknown, void, undefined> {
  while (heap.first?.key === key) {
    const { values } = heap.first
    heap.advance()
    yield* values
  }
}

/**
 * Merges runs into temporary files until few enough remain for a single pass. Only adjacent runs are merged, which
 * preserves the order of values.
 */
export function joinRuns(
  runs: readonly SortedRun[],
  pathOf: (number: number) => string,
  mergedMax: number = LIMITS.mergedMax,
): { readonly runs: readonly SortedRun[]; readonly remove: () => void } {
  const files: string[] = []
  const remove = (): void => {
    for (const path of files) rmSync(path, { force: true })
  }
  let left = runs
  try {
    while (left.length > mergedMax) {
      const joined: SortedRun[] = []
      for (let at = 0; at < left.length; at += mergedMax) {
        const path = pathOf(files.length)
        files.push(path)
        joined.push(...join(left.slice(at, at + mergedMax), path))
      }
      left = joined
    }
  } catch (error) {
    remove()
    throw error
  }
  return { runs: left, remove }
}

function join(runs: readonly SortedRun[], path: string): readonly SortedRun[] {
  const file = new RunFileWriter(path, 1)
  try {
    file.add(0, linesOf(mergeRuns(runs)))
    file.finish()
  } catch (error) {
    file.close()
    throw error
  }
  return runsOf(path, 0)!
}

const VALUES_PER_LINE = 1_024

function* linesOf(groups: Iterable<MergedGroup>): Generator<string> {
  for (const { key, values } of groups) {
    let texts: string[] = []
    for (const value of values) {
      texts.push(JSON.stringify(value))
      if (texts.length < VALUES_PER_LINE) continue
      yield lineOf(key, texts)
      texts = []
    }
    if (texts.length > 0) yield lineOf(key, texts)
  }
}

/** A min-heap of readers, ordered by current key and then by run order. */
class Heap {
  readonly #items: { readonly reader: RunReader; readonly order: number }[] = []

  constructor(readers: readonly RunReader[]) {
    for (const [order, reader] of readers.entries()) {
      if (reader.next()) this.#items.push({ reader, order })
    }
    for (let at = this.#items.length >> 1; at >= 0; at--) this.#sink(at)
  }

  get first(): RunReader | undefined {
    return this.#items[0]?.reader
  }

  /** Advances the first reader by one line and restores the heap order. */
  advance(): void {
    if (!this.#items[0]!.reader.next()) {
      const last = this.#items.pop()!
      if (this.#items.length === 0) return
      this.#items[0] = last
    }
    this.#sink(0)
  }

  #sink(from: number): void {
    const items = this.#items
    let at = from
    for (;;) {
      let least = at
      if (this.#isBefore(2 * at + 1, least)) least = 2 * at + 1
      if (this.#isBefore(2 * at + 2, least)) least = 2 * at + 2
      if (least === at) return
      ;[items[at], items[least]] = [items[least]!, items[at]!]
      at = least
    }
  }

  #isBefore(a: number, b: number): boolean {
    const [one, other] = [this.#items[a], this.#items[b]]
    if (one === undefined || other === undefined) return false
    if (one.reader.key === other.reader.key) return one.order < other.order
    return one.reader.key < other.reader.key
  }
}
