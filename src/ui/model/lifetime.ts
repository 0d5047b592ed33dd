// What the UI knows about the expiry of a key.
import { ageOf, type ClockReading } from './clock-reading.ts'

export interface KeyLifetime {
  /** Every key with a TTL also has a lease. */
  readonly lease: string | undefined
  /** The remaining time of the lease at `readAt`. It is unknown for an earlier version of a key. */
  readonly ttlMs: number | undefined
  readonly readAt: ClockReading
}

/** Returns undefined if the time has run out or is unknown. */
export function remainingMsOf({ ttlMs = 0, readAt }: KeyLifetime, now: ClockReading): number | undefined {
  const remainingMs = Math.floor(ttlMs - ageOf(readAt, now))
  return remainingMs > 0 ? remainingMs : undefined
}

/** Explains why a key has disappeared. The first read that misses it tells only whether its time has run out. */
export function disappearanceOf(former: KeyLifetime, now: ClockReading): string {
  if (former.lease === undefined) return 'Another client deleted this key'
  return remainingMsOf(former, now) === undefined ? 'This key expired' : 'This key was deleted or lost its lease'
}
