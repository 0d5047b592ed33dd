// Logs while a step of the start waits for the disk. The node has no open port yet, and would otherwise look dead.
import type { Logger } from '../node/ports.ts'

const SLOW_START_MS = 5_000

export async function awaitDisk<T>(step: Promise<T>, what: string, logger: Logger): Promise<T> {
  let waitedMs = 0
  const timer = setInterval(() => {
    waitedMs += SLOW_START_MS
    logger.warn({}, `the start is slow: opening ${what} has taken ${waitedMs / 1_000} s; check the disk of this node`)
  }, SLOW_START_MS)
  try {
    return await step
  } finally {
    clearInterval(timer)
  }
}
