// The port through which the node learns what a JWT is worth. The token itself never reaches the node.
import type { QuorateError } from '../api/errors.ts'
import type { TokenCredentials } from './facade.ts'

/** Who a JWT says that its bearer is. */
export interface JwtIdentity {
  readonly issuer: string
  readonly subject: string | undefined
}

/** The JWT of one request or connection. All fields follow the current rules, keys and time. */
export interface JwtLogin {
  /** Starts a verification unless the verdict is known. The promise never rejects. */
  verify(): Promise<void> | undefined
  readonly isVerifying: boolean
  /** The account that the rules name, or an empty string. It may not exist, and the token may have expired. */
  readonly account: string
  /** Set if the token is not valid now. The error is retryable if the node cannot decide. */
  readonly rejection: QuorateError | undefined
  /** Returns the identity only once for each verification, for the audit trail. */
  takeIdentity(): JwtIdentity | undefined
}

export interface JwtLoginSource {
  /** Undefined if the token does not have the form of a JWT. */
  loginOf(credentials: TokenCredentials): JwtLogin | undefined
}
