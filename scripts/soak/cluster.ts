// Three nodes as the production checklist describes them: TLS, accounts, encrypted backups and 512 MiB.
import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Agent, request } from 'undici'
import { childEnvironment } from '../../src/cli/dev/dev-plan.ts'
import { Client } from '../../src/client/index.ts'
import { DAY_MS } from '../../src/lib/duration.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'
import { freePorts, ServerProcess } from '../bench/systems/server-process.ts'
import { until } from '../bench/systems/system.ts'

export interface SoakCluster {
  readonly nodes: readonly { readonly name: string; readonly dataDir: string; readonly server: ServerProcess }[]
  readonly backups: string
  /** How the services connect. Their account is `shop`, which may use only its own keys and jobs. */
  readonly access: { readonly endpoints: readonly string[]; readonly ca: string; readonly token: string }
  /** Reads the metrics and the readiness of every node. */
  scrape(): Promise<unknown>
  /** The arguments of a command that verifies the backups. */
  readonly verifyArguments: readonly string[]
}

const NAMES = ['n1', 'n2', 'n3']
/** Node.js chooses this heap limit in a container of 512 MiB. */
const HEAP_LIMIT = '--max-old-space-size=256'

export async function startCluster(bin: string, directory: string, flags: readonly string[]): Promise<SoakCluster> {
  const file = (name: string, content = randomBytes(32).toString('hex')): string => {
    writeFileSync(join(directory, name), content, { mode: 0o600 })
    return join(directory, name)
  }
  const authority = await CertificateAuthority.create('soak')
  const { cert, key } = await authority.issue({ name: 'node', hosts: ['127.0.0.1', 'localhost'] })
  const [backups, backupKey] = [join(directory, 'backups'), file('backup.key')]
  mkdirSync(backups)
  const addresses = (await freePorts(2 * NAMES.length)).map((port) => `127.0.0.1:${port}`)
  const peers = addresses.splice(NAMES.length)
  const common = [
    `--initial-cluster=${NAMES.map((name, at) => `${name}=${peers[at]}`).join(',')}`,
    `--peer-secret-file=${file('peer.secret')}`,
    '--tls=require',
    `--tls-cert=${file('node.crt', cert)}`,
    `--tls-key=${file('node.key', key)}`,
    `--backup-to=${backups}`,
    `--backup-key-file=${backupKey}`,
    '--memory-limit=512MiB',
    // The machine may be busy with other work.
    '--election-timeout-ms=3000',
    ...flags,
  ]
  const environment = Object.entries(childEnvironment(process.env)).filter(([name]) => !name.startsWith('QUORATE_'))
  const nodes = NAMES.map((name, at) => {
    const dataDir = join(directory, name)
    const own = [`--name=${name}`, `--data-dir=${dataDir}`, `--listen=${addresses[at]}`, `--peer-listen=${peers[at]}`]
    const args = [HEAP_LIMIT, bin, 'serve', ...own, ...common]
    return { name, dataDir, server: new ServerProcess(process.execPath, args, Object.fromEntries(environment)).start() }
  })
  const [endpoints, ca] = [addresses.map((address) => `https://${address}`), authority.cert]
  const dispatcher = new Agent({ connect: { ca } })
  const getAll = (path: string, headers = {}): Promise<unknown> =>
    Promise.all(
      endpoints.map(async (url) => {
        const { statusCode, body } = await request(url + path, { dispatcher, headers })
        const text = await body.text()
        if (statusCode !== 200) throw new Error(`${url}${path} responded with ${statusCode}: ${text}`)
      }),
    )
  await until('the nodes to be ready', () => {
    for (const { server } of nodes) server.assertRunning()
    return getAll('/readyz').catch(() => undefined)
  })
  const { shop, monitor } = await createAccounts(endpoints, ca)
  return {
    nodes,
    backups,
    access: { endpoints, ca, token: shop },
    scrape: () => Promise.all([getAll('/metrics', { authorization: `Bearer ${monitor}` }), getAll('/readyz')]),
    verifyArguments: [bin, 'backup', 'verify', backups, '--key-file', backupKey],
  }
}

async function createAccounts(endpoints: string[], ca: string): Promise<Record<'shop' | 'monitor', string>> {
  const options = { endpoints, tls: { ca }, timeoutMs: 60_000 }
  await using anonymous = new Client(options)
  await until(
    'a cluster version with accounts',
    async () => (await anonymous.cluster()).clusterVersion > 1 || undefined,
  )
  await using admin = new Client({ ...options, token: (await anonymous.auth.init()).token })
  await admin.auth.change({
    mode: 'enforce',
    roles: {
      shop: { grants: ['shop/', 'cron/shop/'].map((prefix) => ({ prefix, allow: ['read', 'write', 'lock'] })) },
      monitor: { cluster: ['metrics'] },
    },
    accounts: { shop: { roles: ['shop'] }, monitor: { roles: ['monitor'] } },
  })
  const tokenOf = async (account: string): Promise<string> =>
    (await admin.auth.createToken(account, { ttlMs: 90 * DAY_MS })).token
  return { shop: await tokenOf('shop'), monitor: await tokenOf('monitor') }
}
