// What a fleet needs from the client of a store: one registration and one mirror of a prefix.

export interface MemberOptions {
  /** The location of the client library. */
  readonly module: string
  readonly endpoints: readonly string[]
  /** The CA's certificate as PEM, if the endpoints use TLS. */
  readonly ca: string | undefined
  readonly mirroredPrefix: string
}

export interface FleetMember {
  /** Resolves when the key is registered and the mirror is loaded. */
  readonly ready: Promise<unknown>
  /** Whether the client considers its key registered and its mirror current. */
  isHealthy(): boolean
}

/** Starts a client with its own connections, which registers `key` and reports each put under the mirrored prefix. */
export type StartMember = (key: string, onPut: (key: string, value: string) => void) => FleetMember
