// Restores into a temporary directory. This proves that a backup is usable, whereas checksums prove only that it is
// unchanged.
import { withTemporaryDirectory } from '../platform/temporary-files.ts'
import { systemClock } from '../system-clock.ts'
import { createLogger } from '../server/observability/logger.ts'
import type { RestoreDestination } from './staging-directory.ts'

export async function dryRunRestore<T>(restore: (destination: RestoreDestination) => Promise<T>): Promise<T> {
  const { log: logger } = createLogger({ level: 'fatal', pretty: true, color: false, node: 'trial' })
  return await withTemporaryDirectory('verify', (directory) =>
    restore({ dataDir: `${directory}/trial`, name: 'trial', peer: '127.0.0.1:7701', clock: systemClock, logger }),
  )
}
