// Starts a node in this process that requires client certificates, with its files in a temporary directory.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { fetch } from 'undici'
import { onTestFinished } from 'vitest'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import type { KeyedCertificate } from '../../src/server/tls/issue.ts'
import { until } from './real-cluster.ts'

/** The token of the account `admin`. */
export const TOKEN = '0123456789abcdef'.repeat(4)

/** A certificate with the common name `admin` logs in as the administrator. Plain HTTP is also accepted. */
export async function startTlsNode({ cert, key }: KeyedCertificate, clientCa: string) {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-tls-node-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
    return join(directory, name)
  }
  const flags = {
    name: 'n1',
    'data-dir': join(directory, 'data'),
    'initial-cluster': 'n1=127.0.0.1:7701',
    listen: '127.0.0.1:0',
    'peer-listen': '127.0.0.1:0',
    'ballast-size': '0',
    'tls-cert': file('cert', cert),
    'tls-key': file('key', key),
    'tls-client-ca': file('ca', clientCa),
    tls: 'accept',
    'tls-client-account': 'common-name',
    'admin-token-file': file('token', TOKEN),
  }
  const logged: string[] = []
  const logger = pino({ level: 'warn' }, { write: (line) => void logged.push(line) })
  const node = await startNode(loadConfig({ flags, env: {} }).config, logger)
  onTestFinished(() => node.close())
  const { port } = node.httpAddress
  const asAdmin = (path: string, init = {}) =>
    fetch(`http://127.0.0.1:${port}${path}`, { ...init, headers: { authorization: `Bearer ${TOKEN}` } })
  await until('the administrator exists', async () => (await asAdmin('/v1/kv')).ok)
  return { port, url: `https://127.0.0.1:${port}`, file, logged, asAdmin }
}
