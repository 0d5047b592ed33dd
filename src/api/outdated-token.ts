// The rejections of a JWT that its successor will not have. A 401 names them in the field `reason`, and in the
// parameter `reason` of WWW-Authenticate, where a client finds them without reading the body.

export const OUTDATED_TOKEN = {
  'token-expired': 'it has expired',
  'token-key-unknown': 'its issuer does not publish the key that has signed it',
} as const

export type OutdatedToken = keyof typeof OUTDATED_TOKEN

export const isOutdatedToken = (reason: unknown): reason is OutdatedToken =>
  typeof reason === 'string' && Object.hasOwn(OUTDATED_TOKEN, reason)
