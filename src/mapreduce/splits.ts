// Splits the input into map tasks, using only file sizes. A task processes every line that starts in one of its pieces,
// even if the line ends outside that piece.
import { JobError } from './job-error.ts'
import { LIMITS } from './limits.ts'

export interface InputFile {
  readonly path: string
  readonly size: number
}

/** The lines of a file that start in the byte range [from, to). */
export type InputPiece = readonly [path: string, from: number, to: number]

/** The stored input of a map task. Input with an explicit encoding is stored as an object. */
export type MapInput = readonly InputPiece[] | { readonly pieces: readonly InputPiece[]; readonly encoding: string }

/**
 * Packs the input into tasks of at most `splitBytes`, each covering several small files or part of a large one. Empty
 * files are skipped.
 */
export function splitInputs(
  files: readonly InputFile[],
  splitBytes: number = LIMITS.splitBytes,
): readonly InputPiece[][] {
  const total = files.reduce((sum, { size }) => sum + size, 0)
  // Allow a factor of two, because a task can be half empty when the next piece does not fit.
  const most = Math.max(splitBytes, Math.ceil((total / LIMITS.mapTasksMax) * 2))
  if (most > LIMITS.splitBytesMax) throw new JobError('the input is too large for one job; split it into several jobs')
  const tasks: InputPiece[][] = []
  let [bytes, characters] = [0, 0]
  for (const piece of files.flatMap((file) => cut(file, most))) {
    const [path, from, to] = piece
    const task = tasks.at(-1)
    const hasRoom = bytes + to - from <= most && characters + path.length <= LIMITS.planTextMax
    if (task !== undefined && hasRoom && task.length < LIMITS.piecesMax) task.push(piece)
    else {
      tasks.push([piece])
      ;[bytes, characters] = [0, 0]
    }
    bytes += to - from
    characters += path.length
  }
  if (tasks.length <= LIMITS.mapTasksMax) return tasks
  throw new JobError(
    `the input has too many files for one job (${files.length}). Split it into several jobs, or concatenate small files`,
  )
}

/** Cuts a file into pieces of equal size. */
function cut({ path, size }: InputFile, most: number): readonly InputPiece[] {
  const count = Math.ceil(size / most)
  const boundary = (at: number): number => Math.round((size / count) * at)
  return Array.from({ length: count }, (_, at) => [path, boundary(at), boundary(at + 1)])
}
