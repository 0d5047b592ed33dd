// Limits of the HTTP server. Limits on keys, values and commands are in api/limits.ts.

export const HTTP_LIMITS = {
  /** Combined size of the request line and headers. Large enough for a percent-encoded key of 4,096 bytes. */
  headerBytesMax: 16_384,
  /** Requests with more headers are rejected. Node would silently drop the excess, which could include a condition. */
  headersMax: 100,
  /** Time allowed for a client to send the request headers. */
  headersTimeoutMs: 10_000,
  /** Time allowed for a client to send an entire request, unless its body is still arriving. */
  requestTimeoutMs: 30_000,
  /** An upload gets another `requestTimeoutMs` if it sent this much in the last one. It holds memory meanwhile. */
  uploadProgressBytesMin: 262_144,
  /** Idle timeout between requests. It exceeds the 60 s of common load balancers, so that they close first. */
  keepAliveTimeoutMs: 72_000,
  /** As in Node's server, a connection stays open this much longer than advertised, in case a request is in flight. */
  keepAliveGraceMs: 1_000,
  /** How often the timeouts above are checked. */
  connectionsCheckingIntervalMs: 2_000,
  /** A connection with no traffic is closed after this time. It exceeds the maximum `timeout` parameter. */
  idleTimeoutMs: 90_000,
  /** The effective limit is lower if the process has too few file descriptors. */
  connectionsMax: 15_000,
  /** Connections that the kernel queues until they are accepted. Linux limits it to `net.core.somaxconn`. */
  backlog: 8_192,
  /** How long requests on established connections wait while a burst of new connections is accepted. */
  acceptBurstMsMax: 10,
  /** If the accept queue has not been empty for this long, connections that their clients have closed are dropped. */
  backloggedMs: 1_000,
  /** It must also have held this many connections, or a single slow turn would count. */
  backloggedAcceptsMin: 100,
  /** Replaces `acceptBurstMsMax` in that state for new requests, but not for work that has already started. */
  backloggedBurstMsMax: 100,
  /** The clients of a node that fails spread their reconnections over this time per stream, up to the maximum. */
  reconnectMsPerStream: 4,
  reconnectSpreadMsMax: 5_000,
  /** The connection limit is re-evaluated after this many new connections. */
  acceptsPerCheck: 32,
  /** Maximum number of connections being sent OVERLOADED at one time. Any others are closed without a response. */
  rejectionsMax: 32,
  /** Minimum interval between repeated log messages about connections. */
  warningIntervalMs: 60_000,
  /** During shutdown, an idle connection stays open this long, in case a request is in flight. */
  closingIdleMs: 500,
  /** During shutdown, a connection is closed if its client stalls for this long while sending or reading. */
  closingStalledMs: 2_000,
  /** Connections that are still open this long after the node has stopped are aborted. */
  closingMs: 2_000,
  /** Maximum size of a JSON request body. */
  jsonBytesMax: 65_536,
  jsonDepthMax: 32,
  /** Maximum size of an etcd gateway request body. Large enough for one maximum-size value in base64. */
  gatewayBytesMax: 3 * 1_048_576,
  /** Maximum size of a batch body. */
  batchBytesMax: 3 * 1_048_576,
  /** A blocking request may leave its connection idle for this much longer than its `wait` time. */
  waitGraceMs: 30_000,
  /** Only one stream is allowed, because HTTP/1.1 sends responses in order and a second one would never start. */
  streamsPerConnectionMax: 1,
  /** The server stops reading from a connection that sends more than this while its long poll is waiting. */
  pipelinedBytesMax: 65_536,
  /** Interval between progress events on an otherwise idle stream. */
  streamIdleMs: 5_000,
  /**
   * How long a request body waits for the memory budget before failing with OVERLOADED. The rest of the request timeout
   * is left for the upload.
   */
  uploadWaitMs: 20_000,
  /**
   * How long input from a rejected connection is discarded before closing it, so that the client can read the error.
   */
  lingerMs: 1_000,
  /** Values up to this size are sent in the same write as the headers. */
  inlineValueBytesMax: 16_384,
} as const
