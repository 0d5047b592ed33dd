// A self-contained description of a task, which can run without access to the store.
import type { InputPiece } from './splits.ts'

interface TaskBase {
  /** Local path of the job module. */
  readonly module: string
  /** Local path of the output file, which must not exist yet. */
  readonly output: string
}

export interface MapTask extends TaskBase {
  readonly kind: 'map'
  /** Base directory for relative paths in `pieces`. */
  readonly folder: string
  readonly pieces: readonly InputPiece[]
  /** Encoding of the input. Defaults to UTF-8. */
  readonly encoding?: string | undefined
  readonly reducers: number
}

export interface ReduceTask extends TaskBase {
  readonly kind: 'reduce'
  readonly reducer: number
  /** Paths of the map outputs, in map task order. */
  readonly inputs: readonly string[]
  /** Directory for temporary files. */
  readonly scratch: string
}

export type Task = MapTask | ReduceTask

export interface TaskStats {
  /** Number of pairs emitted by a map task, or of lines written by a reduce task. */
  readonly count: number
}
