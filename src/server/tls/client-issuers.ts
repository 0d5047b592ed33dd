// Tracks the CAs on which open client connections depend. A CA file cannot tell whether an older CA is superseded or
// still in use, and it need not contain the intermediates that clients send.
import type { X509Certificate } from 'node:crypto'
import { issuersOf } from '../../tls/validity.ts'

interface IssuerUse {
  /** The certificates that one of the clients has sent, its own first. */
  readonly sent: readonly X509Certificate[]
  connections: number
}

export interface TrackedClient {
  /** When the first of the client's CAs expires, in Unix milliseconds. */
  readonly issuersExpireAtMs: number
  /** Call this when the connection closes. */
  readonly release: () => void
}

export class ClientIssuers {
  /** By the fingerprints of the issuers, so that the cost of a scrape does not grow with the number of clients. */
  readonly #uses = new Map<string, IssuerUse>()

  /** Records a verified client. */
  add(sent: readonly X509Certificate[], trusted: readonly X509Certificate[]): TrackedClient {
    const issuers = pathOf(sent, trusted)
    const key = issuers.map(({ fingerprint256 }) => fingerprint256).join()
    const use = this.#uses.get(key) ?? { sent, connections: 0 }
    this.#uses.set(key, use)
    use.connections++
    // If one has expired, OpenSSL has verified the client by another path.
    const expiries = issuers.map(({ validTo }) => Date.parse(validTo)).filter((timeMs) => timeMs > Date.now())
    const release = (): void => {
      if (--use.connections === 0) this.#uses.delete(key)
    }
    return { issuersExpireAtMs: Math.min(...expiries), release }
  }

  /** `trusted` may have changed since the clients connected, for example because a CA was renewed. */
  inUse(trusted: readonly X509Certificate[]): X509Certificate[] {
    return [...this.#uses.values()].flatMap(({ sent }) => pathOf(sent, trusted))
  }
}

/** Omits what a client sends beyond the last trusted CA, because verification does not depend on it. */
function pathOf(sent: readonly X509Certificate[], trusted: readonly X509Certificate[]): X509Certificate[] {
  const issuers = issuersOf(sent[0]!, [...sent, ...trusted])
  const isTrusted = ({ subject }: X509Certificate): boolean => trusted.some((other) => other.subject === subject)
  return issuers.slice(0, issuers.findLastIndex(isTrusted) + 1)
}
