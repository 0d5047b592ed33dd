// The types that `startNode` returns. They are part of the published declarations, so they must not depend on packages
// that users do not install.

export interface ListeningAddress {
  /** The address that the node listens on. */
  readonly host: string
  /** The actual port, even if port 0 was configured. */
  readonly port: number
}

export interface RunningNode {
  /** The address for clients. */
  readonly httpAddress: ListeningAddress
  /** The address for other nodes. */
  readonly peerAddress: ListeningAddress
  /**
   * Resolves with the cause if a fatal error stops the node. It does not restart automatically. If the code is
   * START_AGAIN, close the node and start it again with the same configuration.
   */
  readonly failed: Promise<Error>
  /** Transfers leadership, waits for pending requests, flushes the state to disk, and shuts down. */
  close(): Promise<void>
}
