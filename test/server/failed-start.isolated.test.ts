// Whichever step of a node's start fails, it releases all that it took, and the next start in the process succeeds.
// The steps are the operations on files, databases and ports that a successful start performs, so none is listed here.
import { once } from 'node:events'
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/embed/start.ts'
import { startWith } from '../../src/server/start-node.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'
import { afterFile } from '../support/after-file.ts'
import { rotating } from '../support/cases.ts'
import { callersInSources, injectFaults, trackResources } from '../support/io-faults.ts'
import { SEED } from '../support/seed.ts'
import { TOKEN } from '../support/tls-node.ts'
import { AUDIENCE, newKey, RULES } from './jwt/issuer.ts'

/** Shorter than the usual deadline, within which a forgotten timer or an idle child process would end by itself. */
const RELEASE_MS = 20_000

const logger = pino({ level: 'silent' })
const authority = await CertificateAuthority.create('Test')
const { cert, key } = await authority.issue({ name: 'n1', hosts: ['127.0.0.1'] })
const { jwk } = await newKey()

/** Hundreds of starts would spend most of their time syncing a real disk. */
const PARENT = existsSync('/dev/shm') ? '/dev/shm' : tmpdir()

function temporaryDirectory(onEnd = onTestFinished) {
  const path = mkdtempSync(join(PARENT, 'quorate-start-'))
  onEnd(() => rmSync(path, { recursive: true, force: true }))
  return path
}

const SMALL = { 'ballast-size': '0', 'log-segment-size': '4MiB' }

function allFeatures(root) {
  const file = (name, text) => {
    writeFileSync(join(root, name), text, { mode: 0o600 })
    return join(root, name)
  }
  const keys = file('jwks', JSON.stringify({ keys: [jwk] }))
  return {
    'tls-cert': file('cert', cert),
    'tls-key': file('key', key),
    'tls-client-ca': file('ca', authority.cert),
    'admin-token-file': file('token', TOKEN),
    'jwt-issuers-file': file('issuers', JSON.stringify([{ issuer: 'test', audience: AUDIENCE, keys, rules: RULES }])),
    'audit-file': join(root, 'audit'),
    'backup-to': join(root, 'backups'),
    'backup-key-file': file('backup-key', 'k'.repeat(32)),
    'found-empty': 'yes',
    'ballast-size': '64KiB',
  }
}

function starter(root, flags = {}, role = {}) {
  const { config } = loadConfig({
    flags: {
      name: 'n1',
      'data-dir': join(root, 'data'),
      'initial-cluster': 'n1=127.0.0.1:7701',
      listen: '127.0.0.1:0',
      'peer-listen': '127.0.0.1:0',
      ...SMALL,
      ...flags,
    },
    env: {},
  })
  return () => startWith({ ...config, logSegmentBytes: 65_536 }, logger, { hasHttp: true, hasPeers: true }, role)
}

const embedded =
  (root, options = {}) =>
  () =>
    startNode({ dataDir: join(root, 'data'), logger, listen: '127.0.0.1:0', settings: SMALL, ...options })

const STORE = { store: { name: 'orders', id: '0123456789abcdef' } }

const SCENARIOS = [
  {
    what: 'a restart with TLS, JWT issuers, an audit file, backups and a new address',
    earlierOf: (root) => starter(root),
    startOf: (root) => starter(root, { ...allFeatures(root), 'initial-cluster': 'n1=127.0.0.1:7702' }),
  },
  { what: 'the first start', startOf: (root) => starter(root) },
  {
    what: 'a restart of a store',
    earlierOf: (root) => starter(root, {}, STORE),
    startOf: (root) => starter(root, {}, STORE),
  },
  { what: 'a restart of an embedded node', earlierOf: embedded, startOf: embedded },
]

// The first start in a process opens a database that stays open (unmapped-files.ts).
beforeAll(async () => (await starter(temporaryDirectory((remove) => afterFile.push(remove)))()).close())

/** Identifies a step by its function and its innermost callers, so that the rounds of a loop count as one. */
function stepOf(operation) {
  const callers = callersInSources().filter((caller) => !caller.includes('node-file-system'))
  return `${operation} from ${callers.slice(0, 4).join(' ')}`
}

/** A scenario omits the steps of the earlier ones, except those that open a port, at which it holds the most. */
const covered = new Set()

it.each(SCENARIOS)(`$what can fail at any step (SEED=${SEED})`, async ({ earlierOf, startOf }) => {
  const root = temporaryDirectory()
  const [data, original] = [join(root, 'data'), temporaryDirectory()]
  if (earlierOf !== undefined) {
    await (await earlierOf(root)()).close()
    cpSync(data, original, { recursive: true })
  }
  const start = startOf(root)
  let rule
  await injectFaults(root, (operation) => rule?.(stepOf(operation)) ?? false)
  const held = trackResources(root)

  /** Starts from the original files. Returns whether the node has started. */
  async function attempt(faults) {
    rmSync(data, { recursive: true, force: true })
    if (earlierOf !== undefined) cpSync(original, data, { recursive: true })
    rule = faults
    const node = await start().catch(() => undefined)
    rule = undefined
    await node?.close()
    return node !== undefined
  }

  const steps = []
  expect(await attempt((step) => void steps.push(step))).toBe(true)
  const listens = steps.filter((step) => step.startsWith('listen'))
  const others = [...new Set(steps)].filter((step) => !covered.has(step) && !listens.includes(step))
  for (const step of others) covered.add(step)
  // If the fault lasts, as on a disk that has gone, the cleanup fails too.
  const faults = [
    ...listens.flatMap((step) => [false, true].map((lasts) => ({ step, lasts }))),
    ...rotating(others.map((step, at) => ({ step, lasts: (at + SEED) % 2 === 0 }))),
  ]
  let rejections = 0
  for (const { step, lasts } of faults) {
    let hasFailed = false
    // A node can do without some steps.
    if (!(await attempt((current) => (hasFailed ? lasts : (hasFailed = current === step))))) rejections++
    const story = `after a ${lasts ? 'lasting' : 'single'} fault of ${step}`
    const next = await start().catch((error) => expect.unreachable(`${story}: ${error.stack}`))
    await next.close()
    await expect.poll(held, { interval: 1, message: story, timeout: RELEASE_MS }).toEqual([])
  }
  expect(rejections).toBeGreaterThan(0)
})

it('a node in a worker thread, into which no fault can be injected, starts after its port was taken', async () => {
  const root = temporaryDirectory()
  const taken = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void taken.close())
  await once(taken, 'listening')
  const held = trackResources(root)
  const listen = `127.0.0.1:${taken.address().port}`
  await expect(embedded(root, { thread: 'worker', listen })()).rejects.toThrow(listen)
  await (await embedded(root, { thread: 'worker' })()).close()
  await expect.poll(held).toEqual([])
})
