// Real processes whose data directory suffers a power failure while it is created, is deleted, or cannot be locked.
import { execFile, execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { beforeEach, expect, it, onTestFinished } from 'vitest'
import { startNode } from '../../../src/index.ts'
import { ConcurrencyLimiter } from '../../../src/lib/concurrency-limiter.ts'
import { run } from '../../cli/data-harness.ts'
import { distinct, PowerFailures } from '../../support/power-failures.ts'
import { programFor } from '../../support/programs.ts'
import { BIN, RealCluster } from '../../support/real-cluster.ts'

const logger = { debug() {}, info() {}, warn() {}, error() {} }
const settings = { 'ballast-size': '0' }

let folder
beforeEach(() => {
  folder = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'quorate-data-directory-')))
  return () => fs.rmSync(folder, { recursive: true, force: true })
})

function compilerFor(context) {
  if (process.platform !== 'linux') context.skip('the preloaded library needs Linux')
  return programFor(context, 'cc')
}

async function singleNode(options = {}) {
  const cluster = await RealCluster.create({ nodes: 1, flags: ['--log-segment-size', '4MiB'], ...options })
  onTestFinished(() => cluster.close())
  return cluster.node('n1')
}

const quorate = (args, env) =>
  promisify(execFile)(process.execPath, [BIN, ...args], { env: { ...process.env, ...env } })
const restoreArgs = (source, dataDir) => [
  'restore',
  source,
  '--data-dir',
  dataDir,
  '--name',
  'n1',
  '--copy',
  '--accept-loss',
]

/** Starts a node, checks that it accepts a write, and returns the value that the key had before. */
async function replaceValue(dataDir, value) {
  await using node = await startNode({ dataDir, logger, settings })
  const client = node.client({ timeoutMs: 60_000 })
  const before = await client.get('k')
  await client.put('k', value)
  return before?.text()
}

/** Rebuilds each image, and passes its data directory to `check`. */
async function checkImages(failures, images, check) {
  const limiter = new ConcurrencyLimiter(4)
  const checks = distinct(images).map((image) =>
    limiter.run(async () => {
      const root = join(fs.mkdtempSync(join(folder, 'image-')), 'root')
      failures.write(image, root)
      await check(join(root, 'new/data'))
        .catch((error) => expect.soft(error, `with ${image.map((file) => file.join('=')).join(' ')}`).toBeUndefined())
        .finally(() => fs.rmSync(root, { recursive: true }))
    }),
  )
  await Promise.all(checks)
}

it('a node starts after a power failure at any operation of its first start', async (context) => {
  const failures = new PowerFailures(folder, compilerFor(context))
  const node = await singleNode({ dataDir: () => join(failures.root, 'new/data') })
  await node.start([], failures.env).ready()
  expect((await node.http('PUT', '/v1/kv/k?timeout=60s', 'first')).status).toBe(201)
  const acknowledgedStep = failures.steps.length - 1
  await node.stop()
  const { steps } = failures
  expect(acknowledgedStep).toBeGreaterThan(50)
  await checkImages(failures, steps.slice(0, acknowledgedStep).flat(), (dataDir) => replaceValue(dataDir, 'second'))
  await checkImages(failures, steps.slice(acknowledgedStep).flat(), async (dataDir) =>
    expect(await replaceValue(dataDir, 'second')).toBe('first'),
  )
})

const isPublished = (image) => image.some(([path]) => path === 'new/data/identity')
const isBeingPublished = (image) => image.some(([path]) => path === 'new/data/groups')
const withoutStaging = (image) => image.filter(([path]) => !path.includes('/restoring/'))

it('a power failure leaves a restore either complete or repeatable', async (context) => {
  const failures = new PowerFailures(folder, compilerFor(context))
  const source = join(folder, 'source')
  // The second start moves the first write into an SSTable, which the restore only copies.
  for (const value of ['first', 'restored']) await replaceValue(source, value)
  await quorate(restoreArgs(source, join(failures.root, 'new/data')), failures.env)
  const { steps } = failures
  expect(steps.at(-1).every(isPublished)).toBe(true)
  // In earlier images, everything is in the staging directory, which the next restore deletes.
  const images = distinct(steps.flat().filter(isBeingPublished))
  await checkImages(failures, images.filter(isPublished).map(withoutStaging), async (dataDir) =>
    expect(await replaceValue(dataDir, 'second')).toBe('restored'),
  )
  for (const image of images.filter((one) => !isPublished(one))) {
    await checkImages(failures, [image], async (dataDir) => {
      fs.writeFileSync(join(dataDir, '.gitkeep'), '')
      expect(await run(restoreArgs(source, dataDir))).toMatchObject({ exitCode: undefined })
      expect(fs.existsSync(join(dataDir, 'identity'))).toBe(true)
    })
  }
})

it('a single node whose directory is deleted exits, and asks not to be restarted as an empty store', async () => {
  const node = await singleNode()
  await node.start().ready()
  // While the node changes its files, rmSync can return without an error before it has removed them all.
  while (fs.existsSync(node.dataDir)) fs.rmSync(node.dataDir, { recursive: true, maxRetries: 5 })
  expect(await node.exit()).toBe(7)
  expect(node.output).toContain('was deleted or moved while this node was running')
})

it('a file system without locks is not mistaken for another process', async (context) => {
  const library = join(folder, 'no-locks.so')
  const code = fileURLToPath(new URL('../../support/no-locks.c', import.meta.url))
  execFileSync(compilerFor(context), ['-shared', '-fPIC', code, '-o', library, '-ldl'])
  const node = await singleNode()
  const message = `${node.dataDir} cannot be locked, because its file system does not provide file locks (No locks available)`
  expect(await node.start([], { LD_PRELOAD: library }).exit()).toBe(1)
  expect(node.output).toContain(message)

  await replaceValue(node.dataDir, 'first')
  const restoring = quorate(restoreArgs(node.dataDir, join(folder, 'restored')), { LD_PRELOAD: library })
  await expect(restoring).rejects.toMatchObject({ stderr: expect.stringContaining(message) })
})
