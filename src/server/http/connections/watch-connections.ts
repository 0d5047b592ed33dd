// Limits the connections that only watch. They are never idle, so leaked watches would otherwise take all connections.
//
// Of 15,000 connections, watches may take 10,000, and then a reserve of 2,000, of which one account gets half. That
// leaves 3,000 for calls, renewals and lock waiters. If those need more, the part for watches shrinks.
import type { ResourceUsage } from '../../../api/json/diagnostics.ts'
import { overloaded } from '../../../api/overload.ts'
import { usageOf, type ClientIdentity } from '../../../api/usage.ts'

const WATCHES_MAX = 10_000
/** With a lower connection limit, watches leave this many connections, or a third if that is less. */
const OTHERS_MIN = 1_000

export class WatchConnections {
  /** True while other requests use a part of the room for watches. */
  isReduced = false
  /** Oldest first. */
  readonly #ordinary = new Map<object, ClientIdentity>()
  /** Each has the account under which it was counted, because that of a client ends with its token. */
  readonly #reserved = new Map<object, ClientIdentity>()
  readonly #reservedByAccount = new Map<string, number>()
  #limit = Infinity
  #reservePerAccount = 0

  /** `allowed` is the connection limit, and `busy` the number of other connections that are not idle. */
  resize(allowed: number, busy: number): void {
    const usual = Math.max(Math.ceil((allowed * 2) / 3), Math.min(WATCHES_MAX, allowed - OTHERS_MIN))
    // Of the rest, two fifths are the reserve, two are for busy connections, and one stays free for new ones.
    const fifth = Math.floor((allowed - usual) / 5)
    this.#limit = Math.max(0, Math.min(usual, usual + 2 * fifth - busy))
    this.isReduced = this.#limit < usual
    this.#reservePerAccount = fifth
  }

  has(connection: object): boolean {
    return this.#ordinary.has(connection) || this.#reserved.has(connection)
  }

  /** Throws OVERLOADED if there is no room. */
  add(connection: object, client: ClientIdentity): void {
    if (this.#ordinary.size < this.#limit) return void this.#ordinary.set(connection, client)
    const { account } = client
    const held = this.#reservedByAccount.get(account) ?? 0
    if (held >= this.#reservePerAccount || this.#reserved.size >= 2 * this.#reservePerAccount)
      throw overloaded('watches')
    this.#reserved.set(connection, { account, address: client.address })
    this.#reservedByAccount.set(account, held + 1)
  }

  delete(connection: object): void {
    const account = this.#reserved.get(connection)?.account
    if (account === undefined) return void this.#ordinary.delete(connection)
    this.#reserved.delete(connection)
    const held = this.#reservedByAccount.get(account)! - 1
    if (held === 0) this.#reservedByAccount.delete(account)
    else this.#reservedByAccount.set(account, held)
  }

  /** Chooses up to `max` connections to close after the limit has shrunk: the newest of the largest holder. */
  excess(max: number): object[] {
    const count = Math.min(max, this.#ordinary.size - this.#limit)
    if (count <= 0) return []
    const { account = '', address } = usageOf(this.#ordinary.values(), this.#limit).holders[0] ?? {}
    return [...this.#ordinary]
      .filter(([, client]) => client.account === account && (account !== '' || client.address === address))
      .slice(-count)
      .map(([connection]) => connection)
  }

  usage(): ResourceUsage {
    return usageOf([...this.#ordinary.values(), ...this.#reserved.values()], this.#limit)
  }
}
