// Finds the address of a client behind proxies. Each proxy appends the address of its own client to X-Forwarded-For.
// A client can put anything before that, so the list is read from the end, and only as far as the proxies are trusted.
import { BlockList, isIP, isIPv6 } from 'node:net'
import type { Caller } from '../../../node/facade.ts'

/** The value of the X-Forwarded-For header. */
export type ForwardedFor = string | readonly string[] | undefined

const familyOf = (address: string): 'ipv4' | 'ipv6' => (isIPv6(address) ? 'ipv6' : 'ipv4')

const KNOWN_MAX = 1_000

export class TrustedProxies {
  readonly #proxies = new BlockList()
  /** Results of `#isProxy`. A check takes several microseconds, and one connection of a proxy has many clients. */
  readonly #known = new Map<string, boolean>()

  constructor(subnets: readonly { readonly address: string; readonly bits: number }[]) {
    for (const { address, bits } of subnets) this.#proxies.addSubnet(address, bits, familyOf(address))
  }

  /** The address is computed on demand, because most requests have the sender of the previous one. */
  clientOf(connection: Caller | undefined, forwardedFor: ForwardedFor): Caller | undefined {
    if (connection === undefined || forwardedFor === undefined) return connection
    const resolve = (): string | undefined => this.#resolve(connection.remoteAddress, String(forwardedFor))
    return {
      proxyConnection: connection,
      get remoteAddress() {
        return resolve()
      },
    }
  }

  #resolve(address: string | undefined, forwardedFor: string): string | undefined {
    for (const entry of forwardedFor.split(',').reverse()) {
      if (address === undefined || !this.#isProxy(address) || isIP(entry.trim()) === 0) break
      address = entry.trim()
    }
    return address
  }

  #isProxy(address: string): boolean {
    if (this.#known.size >= KNOWN_MAX) this.#known.clear()
    const isProxy = this.#known.get(address) ?? this.#proxies.check(address, familyOf(address))
    this.#known.set(address, isProxy)
    return isProxy
  }
}
