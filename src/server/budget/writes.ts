// Reserves memory for the results of writes that return entries. A write cannot be executed twice and apply never
// waits, so the memory is reserved before the write is proposed. After that, the result is always delivered.
import type { ClientCommand, KeyRange } from '../../api/commands.ts'
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { visitKeys } from '../../api/operations/table.ts'
import { rangeOfKey, singleKeyOf } from '../../api/ranges.ts'
import type { NodeWithValues, NodeReadOptions } from '../../node/facade.ts'
import { ENTRY_BYTES } from './limits.ts'
import type { Reservation } from './memory-budget.ts'
import { pageBytes, readBytes } from './sizes.ts'

/** The state machine rejects a command that reads more value bytes than this. */
const VALUE_BYTES_MAX = 4 * 1_048_576
/** Names do not count towards that limit. A result with this many bytes of them has most of the budget to itself. */
const NAME_BYTES_MAX = 32 * 1_048_576

/** The node without permission checks. The sizes that it reports never reach the client. */
type SizeSource = Pick<NodeWithValues, 'read' | 'list'>

export interface ResultsToReserve {
  readonly node: SizeSource
  readonly commands: readonly ClientCommand[]
  /** Maximum time to wait for memory. */
  readonly timeoutMs: number
}

/**
 * Calls `done`, possibly synchronously, with the number of reserved bytes. It reserves the worst-case result size if
 * the budget has room for it, and otherwise the current size of the entries, so that small writes need not wait.
 */
export function reserveResults(
  memory: Reservation,
  { node, commands, timeoutMs }: ResultsToReserve,
  done: (outcome: number | QuorateError) => void,
): void {
  const ranges = commands.map(returnedRanges)
  const upperBound = ranges.reduce((sum, some) => sum + largestResult(some), 0)
  if (memory.tryReserve(upperBound)) return done(upperBound)
  const options: NodeReadOptions = {
    consistency: 'stale',
    maxStaleMs: undefined,
    minRevision: undefined,
    timeoutMs,
    isAbandoned: () => memory.isClosed,
  }
  const reserveCurrentSize = async (): Promise<void> => {
    const bytes = await currentSize(node, ranges, options)
    memory.reserve(bytes, timeoutMs, (error) => done(error ?? bytes))
  }
  void reserveCurrentSize()
}

/** The keys and ranges whose entries the result may contain. */
function returnedRanges(command: ClientCommand): KeyRange[] {
  const ranges: KeyRange[] = []
  visitKeys(command, {
    key: (key, { reveals }) => void (reveals === 'entries' && ranges.push(rangeOfKey(key))),
    range: (range, { reveals }) => void (reveals === 'entries' && ranges.push(range)),
  })
  return ranges
}

function largestResult(ranges: readonly KeyRange[]): number {
  let entries = 0
  for (const range of ranges) entries += singleKeyOf(range) === undefined ? WIRE_LIMITS.pageEntriesMax : 1
  const valueBytes = entries * (WIRE_LIMITS.valueBytesMax + WIRE_LIMITS.keyBytesMax)
  const nameBytes = Math.min(entries * WIRE_LIMITS.keyBytesMax, NAME_BYTES_MAX)
  return Math.max(Math.min(valueBytes, VALUE_BYTES_MAX), nameBytes) + entries * ENTRY_BYTES
}

/**
 * Returns the current size of the ranges. If a range cannot be read, for example because the node is overloaded, the
 * worst-case size is assumed.
 */
async function currentSize(
  node: SizeSource,
  commands: readonly KeyRange[][],
  options: NodeReadOptions,
): Promise<number> {
  let total = 0
  for (const ranges of commands) {
    const largest = largestResult(ranges)
    let bytes = 0
    for (const range of ranges)
      if (bytes < largest && options.isAbandoned?.() !== true)
        bytes += (await sizeOfRange(node, range, options)) ?? largest
    total += Math.min(bytes, largest)
  }
  return total
}

const sizeOfRange = (node: SizeSource, range: KeyRange, options: NodeReadOptions): Promise<number | undefined> =>
  new Promise((resolve) => {
    const key = singleKeyOf(range)
    if (key !== undefined)
      return node.read(key, options, (found) => resolve(found instanceof QuorateError ? undefined : readBytes(found)))
    const limit = WIRE_LIMITS.pageEntriesMax
    const request = { range, limit, reverse: false, countOnly: false, separator: undefined, revision: undefined }
    node.list(request, options, (page) => resolve(page instanceof QuorateError ? undefined : pageBytes(page)))
  })
