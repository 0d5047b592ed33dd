// What the workloads need from the client of a store.

/** The TTL of every lease, which is Quorate's default. All clients renew a lease after a third of it. */
export const TTL_SECONDS = 15

export interface BasicClient {
  get(key: string): Promise<string | undefined>
  put(key: string, value: string): Promise<void>
}

export interface StoreClient extends BasicClient {
  /** Waits for a lock, calls `body`, and releases the lock. */
  withLock(name: string, body: () => Promise<void>): Promise<void>
  /** Reads a number and writes its successor in an optimistic transaction. Retries until the transaction commits. */
  increment(key: string): Promise<void>
  /** Calls `onValue` for every later write. Resolves when the watch is established. The key must exist. */
  watch(key: string, onValue: (value: string) => void): Promise<void>
  /** Reads all keys and values under a prefix, and returns their number. */
  load(prefix: string): Promise<number>
}

/** Returns a new client with its own connections. */
export type Connect = () => StoreClient
