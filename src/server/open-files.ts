// Divides the open file limit between databases and client connections. Otherwise idle sockets could exhaust the limit
// and prevent a database from opening its next file.
import { openSync, readSync } from 'node:fs'

/** Reserved for everything else: the log, peer connections and the event loop. An idle node uses about 50. */
const OWN_FILES = 128
/** The maximum number of open files that the databases can use. */
const DATA_FILES_MAX = 8_000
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
  const data = Math.min(DATA_FILES_MAX, Math.floor(divided / 2))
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

/**
 * Descriptor of /proc/self/limits. It stays open so that the limit can be read even when no more files can be opened.
 */
let limitsDescriptor: number | undefined

/**
 * Returns the current limit, or Infinity if there is none. Node.js raises the soft limit to the hard limit at startup.
 * On Linux, another process can change it at any time.
 */
export function openFilesLimit(): number {
  if (process.platform !== 'linux') return reportedLimit()
  try {
    limitsDescriptor ??= openSync('/proc/self/limits', 'r')
  } catch {
    // A container may have no /proc. Fall back to the limit in the process report, which is read only once.
    return reportedLimit()
  }
  const bytes = Buffer.alloc(4_096)
  const text = bytes.toString('latin1', 0, readSync(limitsDescriptor, bytes, 0, bytes.length, 0))
  return numberOf(/^Max open files +(\S+)/m.exec(text)?.[1])
}

interface Report {
  readonly userLimits?: { readonly open_files?: { readonly soft?: number | string } }
}

let reported: number | undefined

/**
 * Reads the limit from the process report, and caches it because generating a report takes several milliseconds.
 * Windows has no such limit.
 */
function reportedLimit(): number {
  reported ??= numberOf((process.report.getReport() as Report).userLimits?.open_files?.soft)
  return reported
}

const numberOf = (limit: number | string | undefined): number => {
  const number = Number(limit)
  return Number.isNaN(number) ? Infinity : number
}
