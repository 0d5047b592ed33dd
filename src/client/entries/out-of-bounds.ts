// The error for an addition that would pass a bound. It describes the counter.
import type { CounterState } from '../../api/command-results.ts'
import { ERRORS } from '../../api/errors.ts'
import { ClientError } from '../errors/client-error.ts'
import { keyOfString, keyText } from './keys.ts'

export function outOfBoundsError(
  name: string,
  { key: stored, value, ttlMs }: CounterState,
  attempts: number,
): ClientError {
  const key = keyOfString(stored)
  const details = { reason: 'out-of-bounds', key, value, ttlMs }
  // Otherwise the bigint would make `JSON.stringify` throw in an application's error handler.
  Object.defineProperty(details, 'toJSON', { value: () => ({ ...details, key: keyText(key), value: String(value) }) })
  const message = `${name} was rejected: the counter ${JSON.stringify(keyText(key))} is at ${value}, and would pass its bound`
  const { status, outcome } = ERRORS.OUT_OF_BOUNDS
  return new ClientError('OUT_OF_BOUNDS', message, { outcome, retryable: false, status, details, attempts })
}
