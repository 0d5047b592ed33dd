// The commands that depend on the TTL of an existing key. One transaction creates all of these keys. When the short
// TTLs have passed, but before the leader deletes their keys, each key gets one more command.
import { NO_CONDITION, type ClientCommand, type PutCommand } from '../../../src/api/commands.ts'

/** The test lowers the threshold between leases in memory and timers to this TTL. */
export const MEMORY_TTL_MS_MAX = 20
export const SHORT_TTL_MS = MEMORY_TTL_MS_MAX + 1
export const LONG_TTL_MS = 3_600_000

/** What a key's history and timer show after a recovery. */
export interface KeyState {
  /** The values in order, with `expired` for an expiry. */
  readonly history: string
  /** Compared with the expiry that the long TTLs got initially. */
  readonly expiry: 'none' | 'same' | 'later' | 'earlier'
}

export interface TtlCase {
  readonly key: string
  /** The key is created with the value 5 and this TTL. */
  readonly ttlMs: number
  readonly command: ClientCommand
  /** The kind of the command's result, or the reason for its rejection. */
  readonly result: string
  readonly after: KeyState
}

export const putOf = (key: string, value: string, more: Partial<PutCommand> = {}): PutCommand => ({
  op: 'put',
  key,
  value: Buffer.from(value),
  contentType: '',
  condition: NO_CONDITION,
  wantsPrevious: false,
  ...more,
})

/** The state of a key whose command was not applied. */
export const stateBefore = ({ ttlMs }: Pick<TtlCase, 'ttlMs'>): KeyState =>
  ttlMs === SHORT_TTL_MS ? { history: '5 expired', expiry: 'none' } : { history: '5', expiry: 'same' }

const condition = NO_CONDITION

/** This key always keeps its first expiry. */
export const REFERENCE_KEY = 'kept'

export const TTL_CASES: readonly TtlCase[] = [
  {
    key: 'recreated',
    ttlMs: SHORT_TTL_MS,
    command: putOf('recreated', '6', { condition: { kind: 'revision', revision: 0 } }),
    result: 'put',
    after: { history: '5 expired 6', expiry: 'none' },
  },
  {
    key: 'counter',
    ttlMs: SHORT_TTL_MS,
    command: { op: 'add', key: 'counter', by: 2n, max: 5n, ttlMs: LONG_TTL_MS, condition },
    result: 'added',
    after: { history: '5 expired 2', expiry: 'later' },
  },
  {
    key: 'ended',
    ttlMs: SHORT_TTL_MS,
    command: putOf('ended', '6', { keepsTtl: true }),
    result: 'key-missing',
    after: { history: '5 expired', expiry: 'none' },
  },
  {
    key: REFERENCE_KEY,
    ttlMs: LONG_TTL_MS,
    command: putOf(REFERENCE_KEY, '6', { keepsTtl: true }),
    result: 'put',
    after: { history: '5 6', expiry: 'same' },
  },
  {
    key: 'restarted',
    ttlMs: LONG_TTL_MS,
    command: { op: 'touch', key: 'restarted', condition },
    result: 'touched',
    after: { history: '5', expiry: 'later' },
  },
  {
    key: 'shortened',
    ttlMs: LONG_TTL_MS,
    command: { op: 'touch', key: 'shortened', newTtlMs: LONG_TTL_MS / 2, condition },
    result: 'touched',
    after: { history: '5 5', expiry: 'earlier' },
  },
  {
    key: 'exhausted',
    ttlMs: LONG_TTL_MS,
    command: { op: 'add', key: 'exhausted', by: 1n, max: 5n, condition },
    result: 'out-of-bounds',
    after: { history: '5', expiry: 'same' },
  },
]
