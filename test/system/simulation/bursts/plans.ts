// Plans the bursts of a wave. Each kind of wave takes one dimension to its extreme, because independent draws of all
// dimensions would rarely reach any. The seed selects the senders, the sizes and the other dimensions.
import type { Prng } from '../../../../src/lib/prng.ts'
import type { LibraryCall } from './burst-client.ts'

export type CallKind =
  | 'get'
  | 'write'
  | 'command'
  | 'large get'
  | 'large put'
  | 'hot get'
  | 'hot put'
  | 'direct txn'
  | 'direct list'
  | LibraryCall

/**
 * Both clients use the library, and the first reads from the leader. The leader and a follower are called directly.
 * Each call of the crowd comes from a new client, most with a session or an idempotency key. The retrier
 * sends writes to the leader, and retries them much later.
 */
export type SenderName = 'first client' | 'second client' | 'leader' | 'follower' | 'crowd' | 'retrier'

export interface BurstPlan {
  readonly sender: SenderName
  readonly kinds: readonly [CallKind, ...CallKind[]]
  readonly calls: number
  /** The calls are spread evenly over this many turns of the event loop. */
  readonly turns: number
  /** The possible numbers of keys. By default, the burst may also use only the few keys of the seed. */
  readonly keys?: readonly [number, ...number[]]
  /** In a wave with faults, the sender's connection to the leader breaks while the last turn is in transit. */
  readonly isInterrupted?: boolean
}

/** Concurrent batches have some of these keys in common, but not all. */
export const SOME_KEYS = 40
/** More keys than the small caches hold. */
export const WIDE_KEYS = 200

const CLIENTS = ['first client', 'second client'] as const
const NODES = ['leader', 'follower'] as const
const SINGLE = [...CLIENTS, ...NODES] as const

/** Each of these reaches the read path through other code. */
const DIRECT_READS = ['get', 'direct txn', 'direct list'] as const
/** The functions of a client that read several keys, the past, or stale state. */
const OTHER_READS = ['getMany', 'transaction', 'list', 'count', 'past get', 'stale get'] as const

const WAVES = {
  /** Many read rounds and read batches are in flight. */
  'read streams': (prng) => [
    ...NODES.map((sender): BurstPlan => ({ sender, kinds: DIRECT_READS, calls: 300, turns: prng.pick([75, 150]) })),
    ...CLIENTS.map((sender): BurstPlan => ({ sender, kinds: ['get'], calls: prng.pick([100, 300]), turns: 100 })),
  ],
  /** Read batches and rounds are large, and disk reads queue up. */
  'read volleys': (prng) =>
    [...CLIENTS, prng.pick(NODES)].map((sender) => ({
      sender,
      kinds: ['get'],
      calls: prng.pick([100, 600, 1_200]),
      turns: prng.pick([1, 1, 2]),
    })),
  /** Many write batches, forwarded groups and log entries are in flight. */
  'write streams': (prng) => [
    // With few keys, a client would hold back all batches but one.
    { sender: 'first client', kinds: ['write'], calls: 160, turns: 40, keys: [SOME_KEYS, WIDE_KEYS] },
    { sender: 'second client', kinds: ['write', 'txn'], calls: 40, turns: 40, keys: [SOME_KEYS, WIDE_KEYS] },
    { sender: prng.pick(NODES), kinds: ['write', 'write', 'get'], calls: 40, turns: 40 },
    { sender: 'follower', kinds: ['write'], calls: prng.pick([20, 80]), turns: 1, isInterrupted: true },
    { sender: 'retrier', kinds: ['write'], calls: 200, turns: 100, keys: [SOME_KEYS] },
  ],
  /** Write batches and log entries are large, and the window of a session is full. */
  'write volley': (prng) => [
    { sender: prng.pick(SINGLE), kinds: ['write'], calls: prng.pick([300, 1_100]), turns: prng.pick([1, 1, 4]) },
    { sender: prng.pick(SINGLE), kinds: ['get'], calls: 60, turns: 60 },
  ],
  /** The puts exceed the size of a batch and of a log entry, and the gets that of a response, while values change. */
  'large values': (prng) => [
    { sender: prng.pick(SINGLE), kinds: ['large put'], calls: 6, turns: 1 },
    { sender: 'leader', kinds: ['large put'], calls: 6, turns: 6 },
    { sender: prng.pick(CLIENTS), kinds: ['large get'], calls: 30, turns: 2 },
    { sender: prng.pick(NODES), kinds: ['large get'], calls: 80, turns: 80 },
  ],
  /** Many reads of one value are in progress, in memory or on disk, each time that it changes. */
  'hot key': () => [
    { sender: 'leader', kinds: ['hot put'], calls: 16, turns: 16 },
    ...NODES.map((sender): BurstPlan => ({ sender, kinds: ['hot get'], calls: 120, turns: 120 })),
  ],
  /** Joins, releases and the reads of transactions share batches, while the same client writes. */
  holders: (prng) => [
    { sender: 'first client', kinds: ['lock', 'lock', 'permit', 'lease'], calls: 60, turns: prng.pick([1, 8, 30]) },
    { sender: 'second client', kinds: ['lock', 'permit'], calls: 16, turns: prng.pick([1, 8]) },
    { sender: prng.pick(CLIENTS), kinds: ['stepwise transaction'], calls: 40, turns: 20, keys: [3, 8] },
    { sender: 'first client', kinds: ['write'], calls: 40, turns: 20, keys: [8] },
  ],
  /** All kinds of call overlap. */
  mixed: (prng) => [
    { sender: prng.pick(CLIENTS), kinds: OTHER_READS, calls: 60, turns: prng.pick([1, 8, 60]) },
    { sender: prng.pick(SINGLE), kinds: ['get', 'write', 'command'], calls: 120, turns: prng.pick([1, 8, 40]) },
    { sender: 'crowd', kinds: ['get', 'write', 'command'], calls: 40, turns: prng.pick([1, 8]) },
  ],
} satisfies Record<string, (prng: Prng) => readonly BurstPlan[]>

export type WaveKind = keyof typeof WAVES

/** Returns the first waves of a seed in a random order. It has only one of the two that cost the most CPU time. */
export function drawWaves(prng: Prng): WaveKind[] {
  const costly = prng.chance(1, 3) ? 'large values' : 'write volley'
  const left: WaveKind[] = ['read streams', 'read volleys', 'write streams', 'mixed', costly]
  return Array.from({ length: left.length }, () => left.splice(prng.below(left.length), 1)[0]!)
}

export const planBursts = (kind: WaveKind, prng: Prng): readonly BurstPlan[] => WAVES[kind](prng)
