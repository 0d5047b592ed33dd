// Applies a range deletion outside a transaction. The names of the keys may not fit into memory, so the range is read
// in slices, twice: first to check its size, and then to delete it. No rollback is needed.
import type { KeyRange } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { singleKeyOf } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import type { KvState } from '../types.ts'
import type { KeyCommands } from './key-commands.ts'
import { KEYS_PER_SLICE, type Steps } from './slices.ts'

export function* executeDeleteRange(range: KeyRange, commands: KeyCommands, state: KvState): Steps<CommandResult> {
  let slice = yield* readSlice(range, state)
  let count = slice.length
  while (slice.length === KEYS_PER_SLICE) {
    slice = yield* readSlice(restAfter(slice, range), state)
    count += slice.length
    if (count > KV_LIMITS.commandKeysMax) return commands.rejected('range-too-large')
  }
  if (count > slice.length) slice = yield* readSlice(range, state)
  commands.keys.beginSharedRevision()
  for (;;) {
    for (const key of slice) {
      if (state.isFull) yield 'flush'
      commands.deleteKey(key, commands.existing(key))
    }
    if (slice.length < KEYS_PER_SLICE) break
    yield 'pause'
    slice = yield* readSlice(restAfter(slice, range), state)
  }
  commands.keys.endSharedRevision()
  return { kind: 'deleted', revision: commands.keys.revision, count, previous: undefined }
}

function* readSlice(range: KeyRange, state: KvState): Steps<readonly KeyString[]> {
  state.release()
  const read = { range, reverse: false, keysMax: KEYS_PER_SLICE }
  yield { pointers: singleKeyOf(range) === undefined ? [] : [range.from], records: [], ranges: [read] }
  return state.keysOf(read)
}

const restAfter = (slice: readonly KeyString[], { to }: KeyRange): KeyRange => ({ from: `${slice.at(-1)!}\0`, to })
