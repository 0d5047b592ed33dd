// Rotates short-lived certificates and their CA under applications that log in with them. Nothing may fail. The
// applications use this client, the client of the last release, and etcd's Go client in the form of etcdctl.
import { spawn } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { CertificateAuthority } from '../../../src/server/tls/issue.ts'
import { programFor } from '../../support/programs.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'
import { LAST_RELEASE, unpackRelease } from '../../support/releases.ts'

/** Renewals are frequent, so that a stall of the machine must last for most of a lifetime to make one late. */
const [LIFETIME_MS, RENEWAL_MS] = [12_000, 2_000]
const TOKEN = 'a1'.repeat(32)
const TTL_MS = 15_000

async function newHierarchy(name) {
  const root = await CertificateAuthority.create(`${name} root`)
  return { root, issuing: await CertificateAuthority.create(`${name} issuing`, { parent: root }) }
}

/** Writes the certificate files, as an agent of Vault or cert-manager does. */
class Issuer {
  constructor(folder, authority) {
    this.path = (name) => join(folder, name)
    this.authority = authority
  }

  write(name, text) {
    writeFileSync(this.path('next'), text, { mode: 0o600 })
    renameSync(this.path('next'), this.path(name))
  }

  async renew(lifetimeMs) {
    const { authority } = this
    const [from, to] = [new Date(Date.now() - 1_000), new Date(Date.now() + lifetimeMs)]
    this.expiresAtMs = to.getTime()
    this.isRenewing = true
    for (const name of ['node', 'admin']) {
      const { cert, key } = await authority.issue({ name, hosts: ['127.0.0.1'], from, to })
      this.write(`${name}.pem`, cert + authority.cert)
      this.write(`${name}.key`, key)
      // Go reads the files for each handshake, and fails if it finds them mismatched.
      if (name === 'admin') this.write('admin.both', cert + authority.cert + key)
    }
    this.isRenewing = false
  }
}

/** Holds a lock, waits for it, keeps a registration, and watches its own writes. Resolves with its final check. */
async function startApplication(Type, name, options, problems) {
  const [client, writer, idle] = [true, false, false].map((sessions) => new Type({ ...options, sessions }))
  onTestFinished(() => Promise.all([client, writer, idle].map((each) => each.close())))
  const onProblem = (error) => void problems.push(`${name}: ${error.message}`)
  const lock = await client.lock(`${name}-lock`, { ttlMs: TTL_MS })
  const waiting = client.lock(`${name}-lock`, { ttlMs: TTL_MS, waitMs: 240_000, onProblem })
  waiting.catch(onProblem)
  const registration = client.keepRegistered(`instances/${name}`, 'address', { ttlMs: TTL_MS, onProblem })
  await registration.ready
  const registered = await idle.get(`instances/${name}`)
  const watcher = client.watch({ prefix: `data/${name}/`, onProblem })
  await watcher.ready
  const [written, seen] = [[], []]
  const watching = (async () => {
    for await (const event of watcher) if (event.kind === 'put') seen.push(event.key)
  })().catch(onProblem)
  const stopping = new AbortController()
  const writing = (async () => {
    while (!stopping.signal.aborted) {
      written.push(`data/${name}/${written.length}`)
      await writer.put(written.at(-1), 'x').catch(onProblem)
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  })()
  return async () => {
    stopping.abort()
    await writing
    expect(problems).toEqual([])
    await expect.poll(() => seen).toEqual(written)
    await watcher.close()
    await watching
    await idle.put(`idle/${name}`, 'x')
    expect(await idle.get(`instances/${name}`)).toMatchObject({ createRevision: registered.createRevision })
    expect(lock.signal.aborted).toBe(false)
    await lock.release()
    await (await waiting).release()
    return written
  }
}

it('no call, lock, registration or watch event is lost', async (context) => {
  const etcdctl = programFor(context, 'etcdctl')
  const folder = mkdtempSync(join(tmpdir(), 'quorate-rotation-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  await unpackRelease(LAST_RELEASE, folder)
  const released = await import(pathToFileURL(join(folder, 'package/dist/bundle/client.js')).href)

  // The nodes trust only the issuing CA, and the applications trust the root.
  const [first, second] = [await newHierarchy('First'), await newHierarchy('Second')]
  const issuer = new Issuer(folder, first.issuing)
  const trust = (...hierarchies) => {
    issuer.write('roots.pem', hierarchies.map(({ root }) => root.cert).join(''))
    issuer.write('issuers.pem', hierarchies.map(({ issuing }) => issuing.cert).join(''))
  }
  trust(first)
  await issuer.renew(3_600_000)
  issuer.write('token', TOKEN)
  // etcdctl reads its CAs only once.
  issuer.write('all-roots.pem', first.root.cert + second.root.cert)
  const { path } = issuer
  const files = {
    'tls-cert': 'node.pem',
    'tls-key': 'node.key',
    'tls-client-ca': 'issuers.pem',
    'admin-token-file': 'token',
  }
  const flags = Object.entries(files).flatMap(([flag, name]) => [`--${flag}`, path(name)])
  const cluster = await RealCluster.start({
    flags: [...flags, '--tls', 'require', '--tls-client-account', 'common-name', '--election-timeout-ms', '3000'],
  })
  onTestFinished(() => cluster.close())
  const endpoints = cluster.urls.map((url) => url.replace('http:', 'https:'))
  const tls = { ca: path('roots.pem'), cert: path('admin.pem'), key: path('admin.key') }
  const options = { endpoints, tls, timeoutMs: 30_000 }
  await using observer = new Client(options)
  await until('the administrator exists', () => observer.put('ready', '').catch(() => undefined))

  const loadedAll = () => {
    const validTo = new X509Certificate(readFileSync(path('node.pem'))).validTo
    return cluster.nodes.every(({ output }) => output.includes(`"validTo":"${validTo}"`))
  }
  /** Resolves when the nodes have loaded a certificate that was issued after this call, and so the other files too. */
  const reloaded = (before = issuer.expiresAtMs) => until('the nodes reload their files', () => loadedUntilMs > before)
  const expired = (atMs = issuer.expiresAtMs) => until('the certificates expire', () => Date.now() > atMs, 100)
  await issuer.renew(LIFETIME_MS)
  let loadedUntilMs = 0
  // A node loads files only once they have stopped changing, so each renewal waits for the previous one.
  const renewing = setInterval(() => {
    if (issuer.isRenewing || !loadedAll()) return
    loadedUntilMs = issuer.expiresAtMs
    if (Date.now() >= loadedUntilMs - LIFETIME_MS + RENEWAL_MS) void issuer.renew(LIFETIME_MS)
  }, 100)
  onTestFinished(() => clearInterval(renewing))
  for (const node of cluster.nodes) node.signal('SIGHUP')

  const problems = []
  const go = (...args) => {
    const identity = ['--cacert', path('all-roots.pem'), '--cert', path('admin.both'), '--key', path('admin.both')]
    const child = spawn(etcdctl, ['--endpoints', endpoints.join(), '--dial-timeout', '30s', ...identity, ...args])
    onTestFinished(() => void child.kill('SIGKILL'))
    const running = { child, stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr']) child[name].on('data', (chunk) => (running[name] += chunk))
    return running
  }
  const destination = [
    '--dest-cacert',
    path('all-roots.pem'),
    '--dest-cert',
    path('admin.both'),
    '--dest-key',
    path('admin.both'),
  ]
  // It watches one prefix and writes to another, and exits at the first failed call.
  const mirror = go('make-mirror', '--prefix', 'data/', '--dest-prefix', 'copy/', ...destination, endpoints[0])
  const holder = go('lock', '--ttl', String(TTL_MS / 1_000), 'go-lock')
  await until('etcdctl holds its lock', () => holder.stdout.includes('go-lock/'))
  const waiter = go('lock', '--ttl', String(TTL_MS / 1_000), 'go-lock')
  const checks = await Promise.all([
    startApplication(Client, 'current', options, problems),
    startApplication(released.Client, 'released', options, problems),
  ])

  trust(first, second)
  await reloaded()
  issuer.authority = second.issuing
  await expired()
  trust(second)
  await Promise.all([reloaded(), expired(issuer.expiresAtMs - RENEWAL_MS)])

  const written = (await Promise.all(checks.map((check) => check()))).flat()
  expect(problems).toEqual([])
  const stopped = () =>
    [mirror, holder, waiter].filter(({ child }) => child.exitCode !== null).map(({ stderr }) => stderr)
  await until(
    'etcdctl has copied every key',
    async () => stopped().length > 0 || (await observer.count({ prefix: 'copy/' })) === written.length,
  )
  expect([stopped(), waiter.stdout]).toEqual([[], ''])
  holder.child.kill('SIGINT')
  await until('the other etcdctl gets the lock', () => waiter.stdout.includes('go-lock/'))
  for (const { output } of cluster.nodes) expect(output).not.toMatch(/internal error|has expired, so/)
})
