// The limits and timeouts of the transport. A full queue drops or rejects messages, so memory use is bounded.
import { LIMITS } from '../node/limits.ts'

const KiB = 1024

export const TRANSPORT_LIMITS = {
  /** Maximum size of a frame, excluding its length field. */
  frameBytesMax: LIMITS.peerFrameBytesMax,
  /** Maximum size of a frame during the handshake, when the sender is not yet authenticated. */
  handshakeBytesMax: 8 * KiB,
  /**
   * Maximum size of a connection's send queue. Further Raft messages are dropped and counted, and Raft resends them.
   */
  queueBytesMax: LIMITS.peerQueueBytesMax,
  /** Maximum size of one socket write. Frames still in the queue are guaranteed not to have been sent. */
  writeBytesMax: 256 * KiB,

  /** Maximum number of pending forwards to one peer. */
  forwardsMax: 4_096,
  /** Maximum total size of pending forwards to one peer. */
  forwardBytesMax: LIMITS.inflightBytesMax,
  /** Maximum number of pending control requests to one peer, and per incoming connection. */
  controlsMax: 64,
  /** Maximum body size of a control request or response. */
  controlBytesMax: 64 * KiB,

  /**
   * The receiver stops reading the socket when this many snapshot bytes are unconsumed. The same limit applies to the
   * sender's queue.
   */
  snapshotQueueBytesMax: 1024 * KiB,
  /** A snapshot transfer is aborted after this long without progress. */
  snapshotIdleMsMax: 60_000,

  /** While a TCP connection is not established, a further socket is opened at this interval. */
  connectMs: 2_000,
  /** A connection attempt fails after this many intervals. The time for resolving the host name does not count. */
  connectRoundsMax: 5,
  /** A handshake fails if the peer's next message takes this long. It has a fixed number of messages. */
  handshakeMsMax: 5_000,
  /** Maximum number of incoming connections in the handshake. Further ones are closed immediately. */
  handshakesMax: 64,
  /** Interval between idle pings. A connection that sends nothing for a whole interval gets a keepalive frame. */
  aliveMs: 1_000,
  /** Interval between pings while bulk data flows. Otherwise it is `aliveMs`. */
  busyPingMs: 100,
  /** This many bytes between two pings count as bulk data. */
  bulkBytes: 64 * KiB,
  /** Minimum interval between two `onTraffic` calls for one connection. */
  trafficMs: 10,
  /** A connection that receives nothing for this long is closed, because a dead host sends no reset. */
  silenceMsMax: 5_000,
  /** If the append connection is lost twice within this time, appends use the Raft connection for as long. */
  appendFallbackMs: 30_000,
  /** Time allowed for sending the last frame before closing. */
  lastFrameMsMax: 1_000,
  /** Reconnect backoff. It starts at the minimum, doubles after each failure, and is jittered. */
  backoffMsMin: 50,
  backoffMsMax: 1_000,
  /**
   * A reconnect attempt that fails within this time suggests that the peer's process has exited, because its host
   * refuses the connection within one round trip. After a network failure or with a hung process, the attempt takes
   * longer.
   */
  goneMsMax: 30,
  /**
   * An unreachable peer is logged as a warning only after this time, so that members can start and stop together
   * without warnings.
   */
  quietMs: 5_000,
  /** Minimum interval between log messages with the same cause. The next message reports how many were suppressed. */
  logMs: 30_000,
} as const

/** The same limits with arbitrary values, so that tests can override them. */
export type TransportLimits = { readonly [Name in keyof typeof TRANSPORT_LIMITS]: number }
