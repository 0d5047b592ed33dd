// A node opens its files again and again, and its application may change the working directory in the meantime. A
// relative path would then lead nowhere, or into the directory of another node.
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import type { NodeConfig } from './node-config.ts'

/** A value that names no file stays as it is, because it may be a secret, which an error must not take for a path. */
const ofSecret = (path: string): string => (existsSync(path) ? resolve(path) : path)

/**
 * Resolves symbolic links, even if the directory does not exist yet. A deployment may replace a link while the node
 * runs. Other paths keep their links, through which certificates are renewed.
 */
export function realPath(path: string): string {
  const absolute = resolve(path)
  if (existsSync(absolute)) return realpathSync(absolute)
  return dirname(absolute) === absolute ? absolute : join(realPath(dirname(absolute)), basename(absolute))
}

/** Resolves every path that a node uses after its start. */
export function withAbsolutePaths(config: NodeConfig): NodeConfig {
  const { dataDir, auditFile, jwtIssuersFile, tls, backup } = config
  return {
    ...config,
    dataDir: realPath(dataDir),
    auditFile: auditFile && resolve(auditFile),
    jwtIssuersFile: jwtIssuersFile && ofSecret(jwtIssuersFile),
    tls: tls && {
      ...tls,
      certFile: ofSecret(tls.certFile),
      keyFile: ofSecret(tls.keyFile),
      clientCaFile: tls.clientCaFile && ofSecret(tls.clientCaFile),
    },
    backup: backup && {
      ...backup,
      to: backup.to.includes('://') ? backup.to : resolve(backup.to),
      keyFile: backup.keyFile && ofSecret(backup.keyFile),
    },
  }
}
