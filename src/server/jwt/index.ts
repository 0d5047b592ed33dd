// Loaded only if --jwt-issuers-file is set.
import { JwtLogins } from './jwt-logins.ts'
import { TrustedIssuers, type TrustedIssuersOptions } from './trusted-issuers.ts'

export type { JwtLogins } from './jwt-logins.ts'

export const openJwtLogins = async (options: TrustedIssuersOptions): Promise<JwtLogins> =>
  new JwtLogins(await TrustedIssuers.open(options))
