// The limits of the HTTP server. Those of keys, values and commands are in api/limits.ts.

export const HTTP_LIMITS = {
  /** Request line and headers together. A percent-encoded key of 4,096 bytes fits. Bytes. */
  headerBytesMax: 16_384,
  /** Requests with more headers are refused. Node would silently drop the others, and with them perhaps a condition. */
  headersMax: 100,
  /** Time for a client to send the headers of a request. */
  headersTimeoutMs: 10_000,
  /** Time for a client to send a whole request. */
  requestTimeoutMs: 30_000,
  /** Longer than the 60 s of common load balancers, so that they close idle connections first. */
  keepAliveTimeoutMs: 72_000,
  /** Interval of the checks for the timeouts above. */
  connectionsCheckingIntervalMs: 2_000,
  /** A connection without any traffic is closed after this time. Longer than the maximum of `timeout`. */
  idleTimeoutMs: 90_000,
  /** Fewer if the process may open fewer files. */
  connectionsMax: 10_000,
  /** The maximum number of connections is read again after this number of new ones. */
  arrivalsPerCheck: 32,
  /** Connections that are being answered with OVERLOADED. Further ones are closed without an answer. */
  refusalsMax: 32,
  /** Minimum time between two warnings about too many connections. */
  crowdedLogMs: 60_000,
  /** How long an idle connection stays open for one more request during shutdown. */
  closingIdleMs: 500,
  /** During shutdown, a connection is closed if its client neither reads its answer nor sends its request for this time. */
  closingStalledMs: 2_000,
  /** After the node has stopped, all remaining connections are broken off after this time. */
  closingMs: 2_000,
  /** Body of a JSON request. Bytes. */
  jsonBytesMax: 65_536,
  jsonDepthMax: 32,
  /** Body of a transaction. One value of maximum size fits, also in base64url. Bytes. */
  txnBytesMax: 3 * 1_048_576,
  /** Body of a request of etcd's gateway. A value of maximum size fits, in base64. Bytes. */
  gatewayBytesMax: 3 * 1_048_576,
  /** Body of a batch. Bytes. */
  batchBytesMax: 3 * 1_048_576,
  /** The connection of a waiting request may be idle for this much longer than its wait. */
  waitGraceMs: 30_000,
  /** HTTP/1.1 answers in order, so a second stream could not send anything. */
  streamsPerConnectionMax: 1,
  /** Interval of progress events on a stream without other events. */
  streamIdleMs: 5_000,
  /** How long a request body waits for the memory budget before OVERLOADED. Leaves time to send it. */
  uploadWaitMs: 20_000,
  /** How long a refused connection is still read before it is closed, so that its client can read the answer. */
  lingerMs: 1_000,
  /** Values up to this size are sent in one write with the headers. Bytes. */
  inlineValueBytesMax: 16_384,
} as const
