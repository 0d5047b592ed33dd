// A program that opens every kind of listener on the image's default host, uses each through the given addresses, and
// prints the outcome as JSON. It must run in a new network namespace. Peers use the first address.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { serveOutputs } from '../../src/mapreduce/output-server.ts'
import { parseAddress } from '../../src/server/config/addresses.ts'
import { BIN, RealNode, until } from './real-cluster.ts'
import { run } from './releases.ts'

const hosts = process.argv.slice(2)
const directory = mkdtempSync(join(tmpdir(), 'quorate-wildcard-'))
const image = readFileSync('Dockerfile', 'utf8')
const hostOf = (variable: string): string => new RegExp(`${variable}=(\\S+):\\d+`).exec(image)![1]!
const [token, tokenFile, auditFile] = ['t'.repeat(32), join(directory, 'token'), join(directory, 'audit')]
writeFileSync(tokenFile, token)

const nodes = [7700, 7710].map((port, at) => {
  const [name, url] = [`n${at + 1}`, `http://${hosts[0]}:${port}`]
  const args = ['--name', name, '--data-dir', join(directory, name), '--advertise', url]
  args.push('--listen', `${hostOf('QUORATE_LISTEN')}:${port}`)
  args.push('--peer-listen', `${hostOf('QUORATE_PEER_LISTEN')}:${port + 1}`)
  args.push('--initial-cluster', `n1=${hosts[0]}:7701,n2=${hosts[0]}:7711`, '--admin-token-file', tokenFile)
  args.push('--ballast-size', '0', '--log-segment-size', '4MiB', ...(at === 0 ? ['--audit-file', auditFile] : []))
  return new RealNode(name, url, join(directory, name), args)
})

const quorate = (...args: string[]) =>
  run(process.execPath, [BIN, ...args, '--token-file', tokenFile, '--timeout', '60s'], {
    env: { ...process.env, QUORATE_ENDPOINTS: /QUORATE_ENDPOINTS=(\S+)/.exec(image)![1] },
  })

/** Waits until the port responds through every address, and returns the node that served it. */
async function servedBy(port: number): Promise<unknown[]> {
  const names = hosts.map((host) =>
    until(`${host}:${port} is ready`, async () => {
      const response = await fetch(`http://${host}:${port}/readyz`).catch(() => undefined)
      return response?.ok === true && response.headers.get('quorate-node')
    }),
  )
  return [...new Set(await Promise.all(names))]
}

async function auditedAddresses(): Promise<unknown[]> {
  // The audit trail merges equal denials, so each names another key.
  for (const [at, host] of hosts.entries()) await fetch(`http://${host}:7700/v1/kv/${at}`)
  return until('the denials are audited', () => {
    const found = readFileSync(auditFile, 'utf8').match(/(?<="address":")[^"]+/g) ?? []
    return found.length >= hosts.length && found
  })
}

async function useOutputServer(): Promise<unknown[]> {
  const listen = parseAddress(`${hostOf('QUORATE_LISTEN')}:0`, { allowsPortZero: true })
  const { port } = await serveOutputs({ jobs: new Map() }, listen)
  return Promise.all(hosts.map(async (host) => (await fetch(`http://${host}:${port}/outputs/a/b/0`)).status))
}

async function useEmbeddedNode(): Promise<unknown> {
  const { startNode } = await import(new URL('../../dist/bundle/index.js', import.meta.url).href)
  const listen = `${hostOf('QUORATE_LISTEN')}:0`
  const settings = { 'ballast-size': '0', 'log-level': 'error', 'open-access': 'yes' }
  const node = await startNode({ dataDir: join(directory, 'embedded'), listen, thread: 'worker', settings })
  await node.client({ timeoutMs: 30_000 }).put('key', 'value')
  await node.close()
  return 'written'
}

try {
  await Promise.all(nodes.map((node) => node.start([], { QUORATE_PEER_SECRET: 'a'.repeat(32) }).ready()))
  await quorate('status', '--check')
  await quorate('store', 'create', 'orders', '--on', 'n1')
  const outcome = {
    main: await servedBy(7700),
    store: await servedBy(7800),
    relay: await servedBy(7810),
    audited: await auditedAddresses(),
    outputs: await useOutputServer(),
    embedded: await useEmbeddedNode(),
  }
  console.log(JSON.stringify(outcome))
} finally {
  await Promise.all(nodes.map((node) => node.stop('SIGTERM')))
  rmSync(directory, { recursive: true })
}
process.exit(0)
