// Errors caused by the job itself, such as unreadable input or an exception in a user function.

export class JobError extends Error {
  override readonly name = 'JobError'
  /** Whether another attempt would fail in the same way. */
  readonly isFinal: boolean

  constructor(message: string, { isFinal = true }: { readonly isFinal?: boolean } = {}) {
    super(message)
    this.isFinal = isFinal
  }
}

/** Map outputs are missing or corrupt, so their tasks must run again. */
export class LostOutputsError extends JobError {
  /** The numbers of the map tasks. */
  readonly maps: readonly number[]

  constructor(maps: readonly number[]) {
    super(`the outputs of ${maps.length} map tasks are lost`, { isFinal: false })
    this.maps = maps
  }
}

const pathOf = (url: string): string => decodeURIComponent(url.replace('file://', ''))
const OWN_DIRECTORY = import.meta.filename.replace(/[^/]*$/, '')
/** Matches a stack frame and captures its file (URL or path) and line number. */
const FRAME = /^ +at (?:.* \()?((?:file:\/\/)?\/.*):(\d+):\d+\)?$/gm

/** Wraps an exception from a user function. It is retryable, because the function may depend on another service. */
export function thrownBy(name: string, where: string, error: unknown): JobError {
  if (error instanceof JobError) return error
  const stack = error instanceof Error ? (error.stack ?? '') : ''
  const frames = [...stack.matchAll(FRAME)].map(([, file = '', line]) => ({ path: pathOf(file), line }))
  const frame = frames.find(({ path }) => !path.startsWith(OWN_DIRECTORY))
  const at = frame === undefined ? '' : ` (${frame.path.split('/').at(-1)}:${frame.line})`
  return new JobError(`${name} threw ${where}: ${String(error)}${at}`, { isFinal: false })
}
