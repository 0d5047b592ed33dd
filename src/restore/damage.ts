// Decides which failures prove that a data directory is unusable. Any other failure says nothing about the directory,
// and skipping it for an older one could lose acknowledged writes.
import { statSync } from 'node:fs'
import { DecodeError } from '../lib/bytes.ts'
import { asError } from '../lib/errors.ts'

const DAMAGE_CODES: ReadonlySet<unknown> = new Set([
  'CORRUPTION',
  'STATE_CORRUPTION',
  // It has no data, or only a distrusted state.
  'INCOMPLETE',
  // A file is missing.
  'ENOENT',
  'ENOTDIR',
])

export function provesDamage(thrown: unknown): boolean {
  const { code, syscall = '' }: NodeJS.ErrnoException = asError(thrown)
  // These calls do not access the data directory.
  if (syscall === 'mkdtemp' || syscall.startsWith('spawn')) return false
  return thrown instanceof DecodeError || DAMAGE_CODES.has(code)
}

/** How a crash in LevelDB ends a process. The numbers are the exit codes of Windows for an abort or a bad access. */
const CRASHES: ReadonlySet<unknown> = new Set(['SIGABRT', 'SIGSEGV', 'SIGBUS', 'SIGFPE', 3, 0xc0000005, 0xc0000409])
/** V8, the C++ library and LevelDB also abort for lack of memory or threads. Only their output differs. */
const EXHAUSTION = /^.*(?:out of memory|\bOOM\b|bad_alloc|thread_create|pthread create).*$/im

/** Classifies the end of a process that read a state and reported no result. `end` is its signal or exit code. */
export function explainExit(
  end: string | number,
  stderr: string,
): { readonly isDamage: boolean; readonly cause: string } {
  const exhaustion = EXHAUSTION.exec(stderr)?.[0].trim()
  if (exhaustion !== undefined) return { isDamage: false, cause: exhaustion }
  if (end === 'SIGKILL') return { isDamage: false, cause: 'SIGKILL, possibly for lack of memory' }
  return { isDamage: CRASHES.has(end), cause: typeof end === 'number' ? `exit code ${end}` : end }
}

/** Unlike `existsSync`, this throws if the path may not be examined, so that it does not count as missing. */
export function exists(path: string): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false }) !== undefined
  } catch (error) {
    // The source of a restore may be a file.
    if ((error as NodeJS.ErrnoException).code === 'ENOTDIR') return false
    throw error
  }
}
