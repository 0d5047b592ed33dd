// Cuts the power after each disk operation of a node that repairs, replaces or rewrites its state, and of a backup.
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeEach, expect, it, onTestFinished } from 'vitest'
import { recordHash, rowHash } from '../../../src/kv/digest.ts'
import { initialMeta } from '../../../src/kv/index.ts'
import { ConcurrencyLimiter } from '../../../src/lib/concurrency-limiter.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { bootstrapConfiguration } from '../../../src/server/open-directory.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { openStateStorage } from '../../../src/storage/state-db/index.ts'
import { hasEntry, openRaftLog } from '../../../src/storage/wal/open-raft-log.ts'
import { systemClock } from '../../../src/system-clock.ts'
import { run } from '../../cli/data-harness.ts'
import { silent } from '../../storage/support.ts'
import { distinct, PowerFailures } from '../../support/power-failures.ts'
import { programFor } from '../../support/programs.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { recoverFrom } from '../../support/recovery.ts'
import { printResult, scaled } from '../../support/scale.ts'
import { casesOf } from '../../support/seed.ts'
import { compactLog } from '../../support/state-files.ts'

const DATA = { a: 'first', b: 'second', c: 'third' }
const SECRET = 'the-password-that-was-purged'
const UNUSED = /(LOCK|LOG|LOG\.old|tmp|pointer\.new|\/time)$|^n1\/(?!identity|groups|retired)/
const TIMEOUT = { timeout: 900_000 }

let folder, failures, dataDir, group
beforeEach((context) => {
  if (process.platform !== 'linux') context.skip('the preloaded library needs Linux')
  const compiler = programFor(context, 'cc')
  folder = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'quorate-power-failures-')))
  failures = new PowerFailures(folder, compiler)
  dataDir = join(failures.root, 'n1')
  group = join(dataDir, 'groups/0')
  return () => fs.rmSync(folder, { recursive: true, force: true })
})

/** Returns a stopped cluster. The directory of n1 is recorded, and only its state has the data. */
async function clusterWithData(nodes) {
  const place = (name) => (name === 'n1' ? dataDir : join(folder, name))
  const cluster = await RealCluster.start({ nodes, flags: ['--log-segment-size', '4MiB'], dataDir: place })
  onTestFinished(() => cluster.close())
  for (const [key, value] of [['a', SECRET], ...Object.entries(DATA)])
    expect((await cluster.node('n1').http('PUT', `/v1/kv/${key}?timeout=60s`, value)).status).toBeLessThan(300)
  await cluster.converged()
  await Promise.all(cluster.nodes.map((node) => node.stop('SIGTERM')))
  await compactLog(dataDir)
  return cluster
}

// The checks read none of these files. Without them, many images are equal.
const needed = (image) => image.filter(([path]) => !UNUSED.test(path))

/** Records n1 until `work` is done. Returns all images, and those from then on. */
async function record(node, work) {
  failures.begin()
  await work(node.start([], failures.env))
  const doneAt = failures.steps.length - 1
  await node.stop()
  const imagesFrom = (step) => distinct(failures.steps.slice(step).flat().map(needed))
  return { all: imagesFrom(0), done: imagesFrom(doneAt) }
}

async function forEachImage(images, check) {
  const limiter = new ConcurrencyLimiter(4)
  const checkOne = async (image) => {
    const root = join(fs.mkdtempSync(join(folder, 'image-')), 'root')
    failures.write(image, root)
    await check(join(root, 'n1'), image)
      .catch((error) => expect.soft(error, `with ${image.map((file) => file.join('=')).join(' ')}`).toBeUndefined())
      .finally(() => fs.rmSync(root, { recursive: true }))
  }
  await Promise.all(images.map((image) => limiter.run(() => checkOne(image))))
}

/** Opens the state and the log as a start does, which checks all keys. Returns their number, or `waiting`. */
async function open(directory, mayRepair = false) {
  const states = await openStateStorage({
    directory: join(directory, 'groups/0'),
    initial: { configuration: bootstrapConfiguration([]), meta: initialMeta() },
    recordDigest: recordHash,
    rowDigest: rowHash,
    clock: systemClock,
    logger: silent,
    mayRepair,
  })
  const { meta } = states.current
  await states.current.close()
  const log = await openRaftLog({
    fileSystem: nodeFileSystem,
    directory: join(directory, 'groups/0/log'),
    votePath: join(directory, 'groups/0/vote'),
    keepFrom: meta.index + 1,
    memoryBytesMax: 0,
    segmentBytes: 4 * 1024 * 1024,
    random: randomBytes,
    logger: silent,
  })
  await log.close()
  if (states.isWaiting) return 'waiting'
  expect(states.pendingMarker !== undefined || hasEntry(log.recovered.tail, meta)).toBe(true)
  return meta.liveKeys
}

const KEYS = Object.keys(DATA).length

const readByRecover = (image) => {
  const { state, isWaiting } = JSON.parse(String(failures.read(image, 'n1/groups/0/pointer')).split('\n')[0])
  const pattern = new RegExp(`groups/0/(pointer|log/|state-distrusted/|state/${isWaiting ? '' : `${state}/`})`)
  return JSON.stringify(image.filter(([path]) => pattern.test(path)))
}

/** Keeps one of the images that have the same files wherever `recover` reads. */
function distinctForRecover(images) {
  return [...new Map(images.map((image) => [readByRecover(image), image])).values()]
}

/** A recovery takes much longer than an opening, so only QUORATE_FULL=1 tries it at every step. */
async function expectRecovery(images, { mayBeRejected = false } = {}) {
  const [candidates, prng] = [distinctForRecover(images), new Prng(casesOf('power failures'))]
  const count = Math.min(candidates.length, scaled(4, Infinity))
  const chosen = Array.from({ length: count }, () => candidates.splice(prng.below(candidates.length), 1)[0])
  printResult(`${images.length} images opened; ${count} of ${count + candidates.length} recovered`)
  await forEachImage(chosen, async (directory) => {
    const { output, data } = await recoverFrom(directory)
    if (data === undefined && mayBeRejected) expect(output).toContain('may be wrong')
    else expect(data, output).toEqual(DATA)
  })
}

it('the repair of a torn manifest', TIMEOUT, async () => {
  const cluster = await clusterWithData(1)
  const state = join(group, 'state/1')
  const manifest = fs.readFileSync(join(state, 'CURRENT'), 'utf8').trim()
  // The header of a record whose 20 bytes were not written.
  fs.appendFileSync(join(state, manifest), Buffer.concat([Buffer.of(1, 2, 3, 4, 20, 0, 1), Buffer.alloc(20)]))
  const { all } = await record(cluster.node('n1'), (node) => node.ready())
  expect(fs.readdirSync(join(group, 'state'))).toEqual(['2'])
  await forEachImage(all, async (directory) => expect(await open(directory)).toBe(KEYS))
  await expectRecovery(all)
})

it('setting a state aside', TIMEOUT, async () => {
  const cluster = await clusterWithData(2)
  fs.rmSync(join(group, 'state/1/CURRENT'))
  const tables = fs.readdirSync(join(group, 'state/1')).filter((name) => name.endsWith('.ldb'))
  const { all, done } = await record(cluster.node('n1'), (node) => until('n1 responds', () => node.status()))
  await forEachImage(all, async (directory) => {
    expect(await open(directory, true)).toBe('waiting')
    const kept = fs.readdirSync(join(directory, 'groups/0/state-distrusted'))
    expect(kept).toEqual(expect.arrayContaining([...tables, 'reason']))
  })
  for (const image of done) expect(image.map(([path]) => path)).not.toContain('n1/groups/0/state/1')
  await expectRecovery(all)
})

it('the installation of a snapshot after a verdict', TIMEOUT, async () => {
  const cluster = await clusterWithData(3)
  const [n1, ...others] = cluster.nodes
  await Promise.all(others.map((node) => node.start().ready()))
  const { all, done } = await record(n1, async () => {
    await n1.ready()
    expect((await others[0].http('POST', '/v1/members/n1/distrust?timeout=60s')).status).toBe(200)
    await until('the received state is the only one', () => fs.readdirSync(join(group, 'state')).join() === '3')
    await n1.ready()
  })
  await cluster.close()
  await forEachImage(all, async (directory, image) => {
    const isDone = done.some((one) => String(one) === String(image))
    expect(isDone ? [KEYS] : [KEYS, 'waiting']).toContain(await open(directory, true))
  })
  await expectRecovery(all, { mayBeRejected: true })
})

const withSecret = (image) => image.filter(([path]) => failures.read(image, path)?.includes(SECRET))

// The node does not repeat an erasure that its pointer file records.
const isErased = (image) => failures.read(image, 'n1/groups/0/pointer').includes('erasedIndex')

it('a purge', TIMEOUT, async () => {
  const cluster = await clusterWithData(1)
  for (const copy of [join(group, 'state-distrusted'), join(dataDir, 'retired-1')])
    fs.cpSync(join(group, 'state/1'), copy, { recursive: true })
  const { all, done } = await record(cluster.node('n1'), async (node) => {
    await node.ready()
    const { exitCode, stdout } = await run(['purge', 'a', '--endpoints', node.url, '--timeout', '60s'])
    expect([exitCode ?? 0, String(stdout)]).toEqual([0, expect.stringContaining('no purged value is left')])
  })
  expect(withSecret(all[0])).not.toEqual([])
  expect(done.every(isErased)).toBe(true)
  expect(all.filter(isErased).flatMap(withSecret)).toEqual([])
  await forEachImage(all, async (directory) => expect(await open(directory)).toBe(KEYS))
  await expectRecovery(all)
})

it('a backup that replaces a file, and one into a new directory', async () => {
  const cluster = await RealCluster.start({ nodes: 1, flags: ['--log-segment-size', '4MiB'] })
  onTestFinished(() => cluster.close())
  const backup = async (target) => {
    const args = [BIN, 'backup', join(failures.root, target), '--endpoints', cluster.urls[0], '--timeout', '60s']
    await promisify(execFile)(process.execPath, args, { env: { ...process.env, ...failures.env } })
  }
  const contentsOf = (images, name) => new Set(images.map((image) => failures.read(image, name)?.toString('hex')))
  const actual = (name) => fs.readFileSync(join(failures.root, name), 'hex')
  fs.writeFileSync(join(failures.root, 'file'), 'the previous backup')
  const previous = actual('file')
  failures.begin()
  await backup('file')
  expect(contentsOf(failures.steps.flat(), 'file')).toEqual(new Set([previous, actual('file')]))
  expect(contentsOf(failures.steps.at(-1), 'file')).toEqual(new Set([actual('file')]))

  await backup('new/deep/')
  const name = `new/deep/${fs.readdirSync(join(failures.root, 'new/deep'))[0]}`
  expect(contentsOf(failures.steps.flat(), name)).toEqual(new Set([undefined, actual(name)]))
  expect(contentsOf(failures.steps.at(-1), name)).toEqual(new Set([actual(name)]))
})
