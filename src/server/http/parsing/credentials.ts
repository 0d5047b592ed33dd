// Extracts the bearer token from a request. Only its hash is passed to the node, so tokens never appear in the state,
// the log, or another node's core dump.
import { createHash, randomBytes } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import type { TokenCredentials } from '../../../node/facade.ts'

const BEARER = /^bearer[ ]+(\S+)[ ]*$/i
const ID_DIGITS = 16
/** A JSON object in base64url starts with these letters. */
const JWT = /^e[wy][\w-]+\.[\w-]*\.[\w-]*$/
/** The limit on headers. An etcd password could be longer. */
const JWT_LENGTH_MAX = 16_384

/** The tokens are kept beside their credentials, because those are passed to the node. */
const JWTS = new WeakMap<TokenCredentials, string>()

/** Returns the token if it has the form of a JWT. */
export const jwtOf = (credentials: TokenCredentials): string | undefined => JWTS.get(credentials)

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
  const credentials = { tokenId: hash.slice(0, ID_DIGITS), hash }
  if (token.length <= JWT_LENGTH_MAX && JWT.test(token)) JWTS.set(credentials, token)
  return credentials
}

/** Generates a token with 256 random bits. The prefix lets secret scanners recognize it. */
export const newToken = (): string => `qt_${randomBytes(32).toString('base64url')}`
