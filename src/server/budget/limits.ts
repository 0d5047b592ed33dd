// The sizes and intervals of the memory budget.

const KiB = 1_024
const MiB = 1_024 * KiB

export interface BudgetLimits {
  /** Bytes of requests and responses that a node holds in memory, summed over all clients. */
  readonly bytesMax: number
  /** Additional bytes that only small requests may use, so that large ones cannot block them. */
  readonly smallHeadroomBytes: number
  /** Maximum number of uploads that wait for memory. Each holds up to 128 KiB in the buffers of its connection. */
  readonly waitingUploadsMax: number
  /** Interval of the checks for stalled clients and deadlocks, which run only while a request waits. */
  readonly sweepMs: number
}

export const BUDGET_LIMITS: BudgetLimits = {
  bytesMax: 64 * MiB,
  smallHeadroomBytes: 16 * MiB,
  waitingUploadsMax: 1_024,
  sweepMs: 250,
}

/** A request of at most this size never waits, because its connection or stream already uses about as much memory. */
export const TINY_BYTES = 4 * KiB
/** A request of at most this size may use the headroom. */
export const SMALL_BYTES = 64 * KiB
/** Large responses are written in slices of this size. Transferring one slice counts as progress. */
export const SLICE_BYTES = 64 * KiB
/** Memory overhead of a decoded entry, excluding its key and value. */
export const ENTRY_BYTES = 256

/** The part of the budget that large requests may use while the process is short of memory. */
export const SHORTAGE_SHARE = 1 / 8
/**
 * The part of the budget that clients without visible progress may keep. The kernel buffers megabytes for a socket and
 * reports only when a third of them has been sent, so a slow but steady reader looks stalled for many seconds.
 */
export const STALLED_SHARE = 1 / 8

/** Time limits, counted in sweeps so that a pause of this process does not make its clients look stalled. */
export const SWEEPS = {
  /** Stalled clients are disconnected when a request has waited this long. */
  waiting: 2,
  /** A client is stalled when it has made no progress for this long. */
  stalled: 8,
  /**
   * The stall limit for a stream whose connection makes progress. The stream may be sharing a slow link with others.
   */
  starved: 40,
  /** The stall limit within `STALLED_SHARE`. It is enough to send a third of a 4 MiB socket buffer at 32 KiB/s. */
  abandoned: 240,
} as const
