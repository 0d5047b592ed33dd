// The types that `startNode` returns. They are part of the published declarations, so they must not depend on packages
// that users do not install.

export interface ListeningAddress {
  readonly host: string
  readonly port: number
}

export interface RunningNode {
  readonly httpAddress: ListeningAddress
  readonly peerAddress: ListeningAddress
  /** Resolves with the cause if a fatal error stops the node. */
  readonly failed: Promise<Error>
  /** Transfers leadership, waits for pending requests, flushes the state to disk, and shuts down. */
  close(): Promise<void>
}
