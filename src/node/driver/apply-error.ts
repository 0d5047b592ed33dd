// Builds the fatal error for a committed entry that cannot be applied. Every node on the same release fails at that
// entry.
import { decodeEntry } from '../../api/codec/command-codec.ts'
import { AssertionError } from '../../lib/assert.ts'
import { DecodeError } from '../../lib/bytes.ts'
import { asError } from '../../lib/errors.ts'
import type { LogEntry } from '../../raft/index.ts'
import { fatalError } from '../errors.ts'

/** Error types that indicate a bug. Disk errors are passed through unchanged, because a restart may succeed. */
const FAULTS = [AssertionError, DecodeError, TypeError, RangeError]

const ADVICE =
  'This is a bug in this release: every node that runs it stops at this entry, even after a restart. No data is lost. Keep the data ' +
  'directories, install a fixed release on each node, and report this message.'

export function applyError(entry: LogEntry | undefined, error: unknown): Error {
  const cause = asError(error)
  if (entry === undefined || !FAULTS.some((fault) => cause instanceof fault)) return cause
  const message = `Entry ${entry.index} of the log (${contentOf(entry)}) cannot be applied: ${cause.message}. ${ADVICE}`
  return fatalError('CANNOT_APPLY', message, { cause })
}

function contentOf({ kind, data }: LogEntry): string {
  if (kind !== 'normal') return kind
  try {
    const operations = decodeEntry(data).groups.flatMap(({ commands }) => commands.map(({ op }) => op))
    return [...new Set(operations)].join(', ')
  } catch {
    return `${data.length} bytes in an unknown format`
  }
}
