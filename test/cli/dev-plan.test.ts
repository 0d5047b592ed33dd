// Tests the planning and checks that `quorate dev` performs before it starts any node.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { prepareCertificates } from '../../src/cli/dev/dev-certificates.ts'
import { checkUnused, prepareDirectory } from '../../src/cli/dev/dev-directory.ts'
import { DevError, checkPorts, childEnvironment, planNodes } from '../../src/cli/dev/dev-plan.ts'
import { shellQuote } from '../../src/platform/shell.ts'
import { loadConfig } from '../../src/server/config/index.ts'
import { lockDirectory } from '../../src/storage/directory-lock.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { replaceSmallFile } from '../../src/storage/small-file.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'

const OPTIONS = { nodes: 3, dataDir: './data', basePort: 7700, logLevel: 'info' }

const founded = (...names) => ({ founders: names.map((name) => ({ name })) })

describe('the plan', () => {
  it('gives each node ports ten apart and the same list of members', () => {
    const nodes = planNodes(OPTIONS)
    expect(nodes.map(({ name, httpPort, peerPort }) => [name, httpPort, peerPort])).toEqual([
      ['n1', 7700, 7701],
      ['n2', 7710, 7711],
      ['n3', 7720, 7721],
    ])
    const lists = nodes.map(({ args }) => args.find((arg) => arg.startsWith('--initial-cluster')))
    expect(new Set(lists)).toEqual(new Set(['--initial-cluster=n1=127.0.0.1:7701,n2=127.0.0.1:7711,n3=127.0.0.1:7721']))
  })

  it('creates a local certificate, and reuses it and its CA until its last day', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-dev-'))
    try {
      const certificates = await prepareCertificates(directory)
      const { caFile, certFile, keyFile } = certificates
      const read = () => [caFile, certFile, keyFile].map((path) => readFileSync(path, 'utf8'))
      const [ca, cert, key] = read()
      const leaf = new X509Certificate(cert!)
      expect(leaf.verify(new X509Certificate(ca!).publicKey) && leaf.checkPrivateKey(createPrivateKey(key!))).toBe(true)
      expect([leaf.checkIP('127.0.0.1'), leaf.checkHost('localhost')]).toEqual(['127.0.0.1', 'localhost'])
      await prepareCertificates(directory)
      expect(read()).toEqual([ca, cert, key])
      const other = await CertificateAuthority.create('Other')
      writeFileSync(certFile, (await other.issue({ name: 'n1' })).cert)
      await prepareCertificates(directory)
      expect(read()[0]).not.toBe(ca)
      const flags = planNodes(OPTIONS, undefined, certificates)[1]!.args.filter((arg) => /tls|advertise/.test(arg))
      const advertise = '--advertise=https://127.0.0.1:7710'
      expect(flags).toEqual([`--tls-cert=${certFile}`, `--tls-key=${keyFile}`, '--tls=accept', advertise])
    } finally {
      rmSync(directory, { recursive: true })
    }
  })

  it('keeps the initial members of nodes that have data, and lets the others join', () => {
    const founders = ['n1', 'n2', 'n3']
    const holdings = new Map([
      ['n1', founders],
      ['n2', founders],
      ['n5', []],
    ])
    const nodes = planNodes(OPTIONS, holdings)
    expect(nodes.map(({ name, membership: part }) => [name, part])).toEqual([
      ['n1', 'stays'],
      ['n2', 'stays'],
      ['n3', 'joins'],
      ['n5', 'leaves'],
    ])
    const list = '--initial-cluster=n1=127.0.0.1:7701,n2=127.0.0.1:7711,n3=127.0.0.1:7721'
    expect(nodes.map(({ args }) => args.find((arg) => /^--(initial|join)/.test(arg)))).toEqual([
      list,
      list,
      '--join=127.0.0.1:7701,127.0.0.1:7711,127.0.0.1:7741',
      '--join=127.0.0.1:7701,127.0.0.1:7711,127.0.0.1:7721',
    ])
  })

  it('is a command line that serve accepts, regardless of the environment', () => {
    const hostile = {
      QUORATE_NAME: 'x',
      QUORATE_ADVERTISE: 'http://x:1',
      QUORATE_CONFIG: '/none',
      QUORATE_HEARTBEAT_MS: '60',
      QUORATE_KEY_PREFIX: 'shop/',
      QUORATE_NAMES: 'a,b',
    }
    const env = childEnvironment(hostile)
    expect(env).toMatchObject({ MALLOC_ARENA_MAX: '4', MALLOC_MMAP_THRESHOLD_: '524288' })
    expect(childEnvironment({ MALLOC_ARENA_MAX: '8' })).toMatchObject({ MALLOC_ARENA_MAX: '8' })
    expect(childEnvironment({ NODE_OPTIONS: '--v8-pool-size=4' })).toMatchObject({
      NODE_OPTIONS: '--v8-pool-size=1 --max-semi-space-size=16 --v8-pool-size=4',
    })
    const dataDir = mkdtempSync(join(tmpdir(), 'quorate-dev-'))
    onTestFinished(() => rmSync(dataDir, { recursive: true }))
    mkdirSync(join(dataDir, 'secret'))
    const configs = planNodes({ ...OPTIONS, dataDir, nodes: 7, logLevel: 'debug' }).map(({ args }) => {
      const flags = Object.fromEntries(
        args.map((arg) => /^--([a-z-]+)=(.*)$/.exec(arg)!.slice(1)) as [string, string][],
      )
      return loadConfig({ flags, env })
    })
    expect(configs.map(({ config }) => config.advertise)).toEqual(
      [7700, 7710, 7720, 7730, 7740, 7750, 7760].map((port) => `http://127.0.0.1:${port}`),
    )
    expect(configs[6]!.config).toMatchObject({
      name: 'n7',
      dataDir: join(dataDir, 'n7'),
      heartbeatMs: 60,
      logLevel: 'debug',
    })
    expect(configs.flatMap(({ warnings }) => warnings)).toEqual([])
  })

  it('rejects a base port that is too high', () => {
    expect(() => planNodes({ ...OPTIONS, basePort: 65_520 })).toThrow('--base-port 65520 is too high')
    expect(planNodes({ ...OPTIONS, basePort: 65_514 })).toHaveLength(3)
  })
})

describe('the data directory', () => {
  let root = ''
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'quorate dev-'))
  })
  afterEach(() => rmSync(root, { recursive: true, force: true }))
  const options = (nodes: number): typeof OPTIONS => ({ ...OPTIONS, nodes, dataDir: join(root, 'data') })

  /** Creates a directory in the state in which a node leaves it. */
  const fill = async (name, identity, isRegistered = true) => {
    const directory = join(root, 'data', name)
    mkdirSync(directory, { recursive: true })
    await replaceSmallFile(nodeFileSystem, join(directory, 'identity'), { name, ...identity })
    await replaceSmallFile(nodeFileSystem, join(directory, 'incarnations'), { isRegistered })
  }
  it('is created with one subdirectory per node, and can be reused', async () => {
    expect(await prepareDirectory(options(3))).toEqual(new Map())
    expect(await prepareDirectory(options(3))).toEqual(new Map())
    expect(readdirSync(join(root, 'data'))).toEqual(['n1', 'n2', 'n3', 'secret'])
  })

  it('may contain other files', async () => {
    mkdirSync(join(root, 'data', 'notes'), { recursive: true })
    await prepareDirectory(options(1))
  })

  it('reveals which nodes have data; directories of removed nodes are moved aside', async () => {
    await fill('n1', founded('n1', 'n2'))
    await fill('n2', founded('n1', 'n2'), false)
    await fill('n3', { ...founded('n1', 'n2', 'n3'), joined: { isRejoining: false } })
    await fill('n4', { ...founded('n1'), removedAtMs: 1 })
    expect(await prepareDirectory(options(4))).toEqual(
      new Map([
        ['n1', ['n1', 'n2']],
        ['n3', []],
        ['n2', ['n1', 'n2']],
      ]),
    )
    expect(readdirSync(join(root, 'data', 'n4', 'retired-1'))).toContain('identity')
  })

  it('of a cluster that never bootstrapped is reused for the same nodes, and moved aside otherwise', async () => {
    await fill('n1', founded('n1', 'n2'), false)
    expect(await prepareDirectory(options(2))).toEqual(new Map())
    expect(readdirSync(join(root, 'data', 'n1'))).toContain('identity')
    expect(await prepareDirectory(options(3))).toEqual(new Map())
    expect(readdirSync(join(root, 'data', 'n1'))).not.toContain('identity')
  })

  it('is rejected while it is locked, unless the lock is released in time', async () => {
    const { dataDir } = options(2)
    await prepareDirectory(options(2))
    await checkUnused(dataDir, 0)
    const lock = await lockDirectory(nodeFileSystem, join(dataDir, 'n2'), () => Promise.resolve(false))
    await expect(checkUnused(dataDir, 0)).rejects.toThrow(/^--data-dir .* cannot be used: .*n2 is in use by this/)
    const patient = checkUnused(dataDir)
    await lock.release()
    await patient
  })

  it('is rejected with the flag name if it cannot be created', async () => {
    writeFileSync(join(root, 'data'), '')
    await expect(prepareDirectory(options(1))).rejects.toThrow(/^--data-dir .* cannot be used: EEXIST/)
  })
})

describe('ports', () => {
  it('a port in use is reported with its node and the flag', async () => {
    const server = createServer()
    await new Promise<void>((resolve) => {
      server.listen({ host: '127.0.0.1', port: 0 }, resolve)
    })
    const { port } = server.address() as AddressInfo
    const node = { name: 'n2', httpPort: port, peerPort: port, url: '', membership: 'stays', args: [] }
    const taken = await checkPorts([node]).catch((error: unknown) => error)
    expect(taken).toBeInstanceOf(DevError)
    expect(String(taken)).toMatch(
      new RegExp(`port ${port}, which n2 needs, cannot be used \\(EADDRINUSE\\).*--base-port`),
    )
    await new Promise((resolve) => {
      server.close(resolve)
    })
    await checkPorts([node])
  })
})

it('quotes arguments with shell metacharacters', () => {
  expect(shellQuote('./data/n1')).toBe('./data/n1')
  expect(shellQuote("it's here")).toBe(String.raw`'it'\''s here'`)
})
