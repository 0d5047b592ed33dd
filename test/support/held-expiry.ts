// Keeps leaders from deleting expired keys, as a long backlog would, until the end of the test.
import { onTestFinished, vi } from 'vitest'
import { TimerExpirer } from '../../src/node/time/timer-expiry.ts'

/** Returns a function that lets the deletions continue. */
export function holdExpiry(): () => void {
  const check = vi.spyOn(TimerExpirer.prototype, 'check').mockReturnValue()
  const release = (): void => check.mockRestore()
  onTestFinished(release)
  return release
}
