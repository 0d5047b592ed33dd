// Extracts the bearer token from a request. Only its hash is passed to the node, so tokens never appear in the state,
// the log, or another node's core dump.
import { createHash, randomBytes } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import type { TokenCredentials } from '../../../node/facade.ts'

const BEARER = /^bearer[ ]+(\S+)[ ]*$/i
const ID_DIGITS = 16

/** Maximum number of Authorization headers whose hash is cached. */
const CACHED_MAX = 1_000

export class CredentialReader {
  readonly #known = new Map<string, TokenCredentials | undefined>()

  /** Returns undefined if the request has no bearer token. */
  of({ authorization }: IncomingHttpHeaders): TokenCredentials | undefined {
    if (authorization === undefined) return undefined
    if (this.#known.has(authorization)) return this.#known.get(authorization)
    const token = BEARER.exec(authorization)?.[1]
    const credentials = token === undefined ? undefined : credentialsOf(token)
    if (this.#known.size >= CACHED_MAX) this.#known.clear()
    this.#known.set(authorization, credentials)
    return credentials
  }
}

/** Hashes a token. A prefix of the hash serves as the token's id, for listing and revoking it. */
export function credentialsOf(token: string): TokenCredentials {
  const hash = createHash('sha256').update(token).digest('hex')
  return { tokenId: hash.slice(0, ID_DIGITS), hash }
}

/** Generates a token with 256 random bits. The prefix lets secret scanners recognize it. */
export const newToken = (): string => `qt_${randomBytes(32).toString('base64url')}`
