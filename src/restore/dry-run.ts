// Restores into a temporary directory. This proves that a backup is usable, whereas checksums prove only that it is
// unchanged.
import { promises as fs } from 'node:fs'
import { tmpdir } from 'node:os'
import { systemClock } from '../system-clock.ts'
import { createLogger } from '../server/observability/logger.ts'
import type { RestoreDestination } from './staging-directory.ts'

export async function dryRunRestore<T>(restore: (destination: RestoreDestination) => Promise<T>): Promise<T> {
  const { log: logger } = createLogger({ level: 'fatal', pretty: true, color: false, node: 'trial' })
  const directory = await fs.mkdtemp(`${tmpdir()}/quorate-verify-`)
  try {
    return await restore({
      dataDir: `${directory}/trial`,
      name: 'trial',
      peer: '127.0.0.1:7701',
      clock: systemClock,
      logger,
    })
  } finally {
    await fs.rm(directory, { recursive: true, force: true })
  }
}
