// Divides the open file limit between databases and client connections. Otherwise idle sockets could exhaust the limit
// and prevent a database from opening its next file.
import { HTTP_LIMITS } from './http/limits.ts'

/** Reserved for everything else: the log, peer connections and the event loop. An idle node uses about 50. */
const OWN_FILES = 128
/** The maximum number of open files that the databases can use. */
const DATA_FILES_MAX = 8_000
/** The databases get more than this only if the clients have their maximum. */
const DATA_FILES_FIRST = 3_000
/** A lower limit causes a warning at startup. */
const SMALL_LIMIT = 4_096

export interface FileShares {
  /** Total for all databases in the process. */
  readonly data: number
  /** Total for client connections. */
  readonly clients: number
}

export function fileShares(limit: number): FileShares {
  const divided = Math.max(0, limit - OWN_FILES)
  const spare = Math.max(DATA_FILES_FIRST, divided - HTTP_LIMITS.connectionsMax)
  const data = Math.min(DATA_FILES_MAX, spare, Math.floor(divided / 2))
  return { data, clients: divided - data }
}

/** Once a cluster has stores, the relay gets this part of the files for clients. It needs two for each connection. */
export const RELAY_SHARE = 0.5

/** Returns a warning to log, or undefined if the limit is high enough. */
export function lowFileLimitWarning(limit: number): string | undefined {
  if (limit >= SMALL_LIMIT) return undefined
  const { data, clients } = fileShares(limit)
  return (
    `this process may open only ${limit} files, which allows ${clients} client connections and ${data} data files. ` +
    'Raise the limit to 65536: LimitNOFILE= in systemd, --ulimit nofile= in Docker, or ulimit -n in a shell'
  )
}
