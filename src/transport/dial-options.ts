// Chooses the options for dialling a peer: whether to encrypt, and which secret to use. A peer may run release 0.1.0,
// which cannot encrypt, or may not have been restarted with the latest secret yet.
import type { TransportEnvironment } from './environment.ts'
import type { Channel } from './handshake-codec.ts'

export interface DialOptions {
  /**
   * With `tried`, the caller attempts TLS and falls back to plaintext if that fails, because an older release may now
   * be at this address.
   */
  readonly encryption: 'none' | 'tried' | 'required'
  /** The first secret is used, and the others are fallbacks. Empty if this node has no secret. */
  readonly secrets: readonly string[]
}

export function initialDialOptions(
  { handshake, handlers, encryptedAddresses: encrypting }: TransportEnvironment,
  address: string,
  channel: Channel,
): DialOptions {
  const { secrets } = handshake
  if (secrets.length === 0) return { encryption: 'none', secrets }
  // Every release that supports discovery also supports encryption.
  if (channel === 'introduction' || handlers.mustEncrypt()) return { encryption: 'required', secrets }
  return { encryption: encrypting.has(address) ? 'tried' : 'none', secrets }
}

/** Returns the options to try after an unauthenticated rejection with this code, or undefined if none are left. */
export function optionsAfterRejection({ encryption, secrets }: DialOptions, code: string): DialOptions | undefined {
  if (code === 'encryption' && encryption === 'none' && secrets.length > 0) return { encryption: 'required', secrets }
  if (code === 'secret' && secrets.length > 1) return { encryption, secrets: secrets.slice(1) }
  return undefined
}

/** Returns the options to try after the peer closed the connection during the TLS handshake. */
export function plaintextFallback({ encryption, secrets }: DialOptions): DialOptions | undefined {
  return encryption === 'tried' ? { encryption: 'none', secrets } : undefined
}
