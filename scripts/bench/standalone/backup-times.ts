// Times import, export, backup and restore, and compares them with etcd's snapshots. Both stores run one node with the
// same keys.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createWriteStream } from 'node:fs'
import { mkdtemp, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { BIN, RealCluster, until } from '../../../test/support/real-cluster.ts'
import { parseCommandLine } from '../../command-line.ts'

const HELP = `npx tsx scripts/bench/standalone/backup-times.ts [--keys 1000000]

Times import, export, backup and restore, and prints the file sizes. Each value has 64 random hexadecimal digits.
Also measures etcd if the packages etcd-server and etcd-client are installed.
`
const { keys } = parseCommandLine(HELP, {
  options: { keys: { type: 'string', default: '1000000' }, help: { type: 'boolean', default: false } },
})
const count = Number(keys)
const PUTS_A_TXN = 128
const TXNS_AT_ONCE = 8
const ETCD_PORT = 11_379

const run = promisify(execFile)
const folder = await mkdtemp(join(tmpdir(), 'quorate-backup-times-'))
const file = (name: string): string => join(folder, name)

async function timed(what: string, program: string, args: readonly string[], result?: string): Promise<void> {
  const startMs = performance.now()
  await run(program, args, { env: { ...process.env, ETCDCTL_API: '3' }, maxBuffer: 1 << 26 })
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1)
  const size = result === undefined ? '' : `, ${Math.round((await stat(result)).size / 1e6)} MB`
  console.log(`${what}: ${seconds} s${size}`)
}

const keyOf = (nth: number): string => `key/${String(nth).padStart(10, '0')}`
const valueOf = (): string => Buffer.from(crypto.getRandomValues(new Uint8Array(32))).toString('hex')

async function writeKeys(path: string): Promise<void> {
  const output = createWriteStream(path)
  for (let nth = 0; nth < count; nth++) {
    const line = `${JSON.stringify({ key: keyOf(nth), value: valueOf() })}\n`
    if (!output.write(line)) await once(output, 'drain')
  }
  output.end(`${JSON.stringify({ end: true, count, revision: 1 })}\n`)
  await once(output, 'finish')
}

async function measureQuorate(): Promise<void> {
  await writeKeys(file('keys.jsonl'))
  const cluster = await RealCluster.start({ nodes: 1 })
  try {
    const node = ['--endpoints', cluster.urls[0]!]
    const quorate = (what: string, args: readonly string[], result?: string): Promise<void> =>
      timed(`quorate ${what}`, process.execPath, [BIN, what, ...args], result)
    await quorate('import', [file('keys.jsonl'), ...node])
    await quorate('export', ['--output', file('exported.jsonl'), ...node], file('exported.jsonl'))
    await quorate('backup', [file('quorate.backup'), ...node], file('quorate.backup'))
    await quorate('restore', [file('quorate.backup'), '--data-dir', file('restored'), '--name', 'n1', '--copy'])
  } finally {
    await cluster.close()
  }
}

const base64 = (text: string): string => Buffer.from(text).toString('base64')

async function fillEtcd(url: string): Promise<void> {
  let next = 0
  const work = async (): Promise<void> => {
    while (next < count) {
      const first = next
      next = Math.min(count, first + PUTS_A_TXN)
      const success = Array.from({ length: next - first }, (_, nth) => ({
        request_put: { key: base64(keyOf(first + nth)), value: base64(valueOf()) },
      }))
      const response = await fetch(`${url}/v3/kv/txn`, { method: 'POST', body: JSON.stringify({ success }) })
      if (!response.ok) throw new Error(`etcd: ${await response.text()}`)
      await response.arrayBuffer()
    }
  }
  await Promise.all(Array.from({ length: TXNS_AT_ONCE }, work))
}

async function measureEtcd(): Promise<void> {
  const [url, peer] = [`http://127.0.0.1:${ETCD_PORT}`, `http://127.0.0.1:${ETCD_PORT + 1}`]
  const addresses = ['--listen-client-urls', url, '--advertise-client-urls', url, '--listen-peer-urls', peer]
  const cluster = ['--initial-advertise-peer-urls', peer, '--initial-cluster', `default=${peer}`]
  const args = ['--data-dir', file('etcd'), '--quota-backend-bytes', String(8 * 2 ** 30), ...addresses, ...cluster]
  const server = spawn('etcd', args, { stdio: 'ignore' })
  try {
    await until('etcd is ready', async () => (await fetch(`${url}/health`).catch(() => undefined))?.ok)
    await fillEtcd(url)
    const save = ['--endpoints', url, 'snapshot', 'save', file('etcd.db')]
    await timed('etcdctl snapshot save', 'etcdctl', save, file('etcd.db'))
    const restore = ['snapshot', 'restore', file('etcd.db'), '--data-dir', file('etcd-restored')]
    await timed('etcdctl snapshot restore', 'etcdctl', restore)
  } finally {
    server.kill()
    await once(server, 'exit')
  }
}

try {
  await measureQuorate()
  if ((await run('etcdctl', ['version']).catch(() => undefined)) !== undefined) await measureEtcd()
} finally {
  await rm(folder, { recursive: true, force: true })
}
