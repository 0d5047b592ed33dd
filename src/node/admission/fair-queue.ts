// The queue in which requests wait for a resource. Items keep their order within a connection, and take turns between
// accounts and between the connections of an account.

/** The client on whose behalf a request runs. */
export interface Requester {
  /** Empty for an anonymous client. It changes if the client's token expires or is revoked during the request. */
  readonly account: string
  readonly address?: string | undefined
  /** The same object for all requests of one connection. Requests without one count as a single connection. */
  readonly connection?: object | undefined
}

/** The requester of the node's own work. */
export const NO_CLIENT: Requester = { account: '' }

export interface QueueItem {
  readonly requester: Requester
}

/** The items of one connection. */
interface Line<T> {
  /** In arrival order. Never empty. */
  readonly items: Set<T>
  /** The account under which the line waits for its turn. */
  account: string
}

export class FairQueue<T extends QueueItem> {
  readonly #lines = new Map<Requester['connection'], Line<T>>()
  /** The same lines by account. Both levels are in the order of their turns. */
  readonly #turns = new Map<string, Set<Line<T>>>()
  #size = 0

  get size(): number {
    return this.#size
  }

  add(item: T): void {
    this.#size++
    const { connection } = item.requester
    const line = this.#lines.get(connection) ?? { items: new Set<T>(), account: '' }
    if (line.items.add(item).size > 1) return
    this.#lines.set(connection, line)
    this.#awaitTurn(line)
  }

  /**
   * Returns false if the item is not queued. Deleting the first item of a connection ends the turn of that connection
   * and of its account.
   */
  delete(item: T): boolean {
    const { connection } = item.requester
    const line = this.#lines.get(connection)
    if (line?.items.has(item) !== true) return false
    const endsTurn = headOf(line) === item
    line.items.delete(item)
    this.#size--
    if (!endsTurn) return true
    const others = this.#turns.get(line.account)!
    others.delete(line)
    this.#turns.delete(line.account)
    if (others.size > 0) this.#turns.set(line.account, others)
    if (line.items.size === 0) this.#lines.delete(connection)
    else this.#awaitTurn(line)
    return true
  }

  /** The item whose turn it is. A connection is skipped if its first item is not ready. */
  next(isReady: (item: T) => boolean = () => true): T | undefined {
    for (const lines of this.#turns.values()) for (const line of lines) if (isReady(headOf(line))) return headOf(line)
    return undefined
  }

  /** The first item of this requester's connection. */
  firstOf(requester: Requester): T | undefined {
    const line = this.#size === 0 ? undefined : this.#lines.get(requester.connection)
    return line && headOf(line)
  }

  /** Returns a copy of all items, so the queue may change while the caller iterates. */
  values(): T[] {
    return [...this.#lines.values()].flatMap(({ items }) => Array.from(items))
  }

  #awaitTurn(line: Line<T>): void {
    line.account = headOf(line).requester.account
    this.#turns.set(line.account, (this.#turns.get(line.account) ?? new Set<Line<T>>()).add(line))
  }
}

const headOf = <T>({ items }: Line<T>): T => items.values().next().value!
