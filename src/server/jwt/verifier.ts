// Verifies one token: its form, its issuer, its signature, and then its claims.
import { compactVerify, decodeJwt, decodeProtectedHeader, type JWTPayload, type ProtectedHeaderParameters } from 'jose'
import { QuorateError } from '../../api/errors.ts'
import { ConcurrencyLimiter } from '../../lib/concurrency-limiter.ts'
import { outdatedJwt, rejectedJwt } from '../../node/errors.ts'
import type { JwtIdentity } from '../../node/jwt-port.ts'
import { evaluateClaims, quoted } from './claims.ts'
import type { IssuerKey, IssuerKeys } from './issuer-keys.ts'
import type { TrustedIssuers } from './trusted-issuers.ts'

const ALGORITHMS = 'RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA Ed25519'.split(' ')
/** Issuers sign other tokens with the same keys and claims, such as those that announce a logout (RFC 8725, 3.11). */
const LOGIN_TYPE = /^(?:application\/)?(?:jwt|jose|at\+jwt)$/i

/** A token that a rule has matched. It may have expired, and its account may not exist. */
export interface MatchedToken {
  readonly account: string
  readonly expiresAtMs: number
  readonly key: IssuerKey
  readonly identity: JwtIdentity
}

export type TokenVerdict = MatchedToken | QuorateError

export const undecided = (reason: string): QuorateError =>
  new QuorateError(
    'NOT_READY',
    `This node cannot verify the JWT yet: ${reason}. Retry, and check its log if this persists.`,
  )

export class Verifier {
  readonly #issuers: TrustedIssuers
  /** Signatures are checked in the thread pool, which the disk needs too. */
  readonly #signatures = new ConcurrencyLimiter(1)

  constructor(issuers: TrustedIssuers) {
    this.#issuers = issuers
  }

  /** Never rejects. */
  async verify(token: string): Promise<TokenVerdict> {
    if (this.#issuers.digest === undefined) return undecided('its --jwt-issuers-file is invalid')
    const parts = decoded(token)
    if (parts === undefined) return rejectedJwt('it is malformed')
    const { alg = '', typ = 'JWT', kid } = parts.header
    if (!ALGORITHMS.includes(alg)) return rejectedJwt(`its algorithm ${quoted(alg)} is not allowed`)
    if (typeof typ !== 'string' || !LOGIN_TYPE.test(typ)) return rejectedJwt(`its type ${quoted(typ)} is not a login`)
    const keys = this.#issuers.get(parts.claims.iss)
    if (keys === undefined) return untrusted(parts.claims)
    if (keys.config.rules.length === 0) return rejectedJwt('no rule for this store matches it')
    const known = await this.#check(token, kid, keys)
    if (known !== undefined) return known
    const isCertain = await keys.lookFor(kid)
    const found = await this.#check(token, kid, keys)
    if (found !== undefined) return found
    // Many clients give up after a 401, so only current keys may cause one.
    return isCertain ? outdatedJwt('token-key-unknown') : undecided("it does not have the issuer's current keys")
  }

  /** Applies the current rules and keys to a token that `key` has signed. */
  evaluate(token: string, key: IssuerKey): TokenVerdict {
    const claims = decodeJwt(token)
    const keys = this.#issuers.get(claims.iss)
    if (keys === undefined) return untrusted(claims)
    if (!keys.has(key)) return outdatedJwt('token-key-unknown')
    const result = evaluateClaims(claims, keys.config, Date.now())
    if ('problem' in result) return rejectedJwt(result.problem)
    const subject = typeof claims.sub === 'string' ? claims.sub : undefined
    return { ...result, key, identity: { issuer: keys.config.issuer, subject } }
  }

  /** Returns undefined if the token may have a key that this node does not know. */
  async #check(token: string, id: string | undefined, keys: IssuerKeys): Promise<TokenVerdict | undefined> {
    const candidates = keys.withId(id)
    for (const key of candidates) {
      const verify = (): Promise<unknown> => compactVerify(token, key.select, { algorithms: ALGORITHMS })
      const [{ status }] = await Promise.allSettled([this.#signatures.run(verify)])
      if (status === 'fulfilled') return this.evaluate(token, key)
    }
    return candidates.length === 0 || id === undefined ? undefined : rejectedJwt('its signature is not valid')
  }
}

const untrusted = ({ iss }: JWTPayload): QuorateError =>
  rejectedJwt(`this node does not trust its issuer ${quoted(iss)}`)

/** No extension of the header is supported. */
function decoded(token: string): { header: ProtectedHeaderParameters; claims: JWTPayload } | undefined {
  try {
    const [header, claims] = [decodeProtectedHeader(token), decodeJwt(token)]
    return header.crit === undefined && typeof (header.kid ?? '') === 'string' ? { header, claims } : undefined
  } catch {
    return undefined
  }
}
