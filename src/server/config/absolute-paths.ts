// A node opens its files again and again, and its application may change the working directory in the meantime. A
// relative path would then lead nowhere, or into the directory of another node.
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import type { NodeConfig } from './node-config.ts'

/** A value that names no file stays as it is, because it may be a secret, which an error must not take for a path. */
const ofSecret = (path: string): string => (existsSync(path) ? resolve(path) : path)

/** Resolves every path that a node uses after its start. */
export function withAbsolutePaths(config: NodeConfig): NodeConfig {
  const { dataDir, auditFile, tls, backup } = config
  return {
    ...config,
    dataDir: resolve(dataDir),
    auditFile: auditFile && resolve(auditFile),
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
