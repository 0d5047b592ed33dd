// Flips bits on one member's disk. The member either repairs its state automatically, or fails to start and names the
// remedy. It never returns wrong data.
import { closeSync, openSync, readdirSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { PointerFile } from '../../../src/storage/state-db/disk/pointer-file.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'

const KEYS = 500
const FLIPS = 20

const valueOf = (at) => `value ${at} ${'x'.repeat(at % 700)}`

let cluster: RealCluster

/** Lists a stopped node's files under `groups/0` whose path matches. */
function filesOf(node, pattern) {
  const folder = join(node.dataDir, 'groups', '0')
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => pattern.test(name))
  expect(names, String(pattern)).not.toHaveLength(0)
  return names.map((name) => join(folder, name))
}

/** Flips bits in place, because a running node has the files open. */
function damage(node, pattern, prng) {
  for (const path of filesOf(node, pattern)) {
    const bytes = readFileSync(path)
    const file = openSync(path, 'r+')
    // A log segment is larger than its content.
    const length = bytes.findLastIndex((byte) => byte !== 0) + 1
    for (let flip = 0; flip < Math.min(FLIPS, length); flip++) {
      const at = prng.below(length)
      writeSync(file, Buffer.of(bytes[at]! ^ (1 << prng.below(8))), 0, 1, at)
    }
    closeSync(file)
  }
}

/** Reads all keys through this node. Errors are acceptable during a repair, but wrong values never are. */
async function readAll(node, { mayMiss = false } = {}) {
  let errors = 0
  for (let at = 0; at < KEYS; at++) {
    const response = await node.http('GET', `/v1/kv/k${at}`).catch(() => undefined)
    if (response?.status === 200) expect(response.text).toBe(valueOf(at))
    else {
      if (!mayMiss) expect(response?.status, `k${at}`).not.toBe(404)
      errors++
    }
  }
  return errors
}

const digestOf = async (node) => JSON.parse((await node.http('GET', '/v1/digest')).text).digest

/** Clears the distrust record, because a second occurrence within a day stops the node. */
async function forgive(node) {
  const file = new PointerFile(nodeFileSystem, join(node.dataDir, 'groups', '0'))
  const { distrusted, ...pointer } = (await file.read())!
  await file.write(pointer)
  return distrusted?.reason
}

/**
 * Some kinds of corruption make LevelDB abort the process. A supervisor restarts the node, and if that does not help,
 * the operator removes the state as docs/operations/disaster-recovery.md describes.
 */
function keepRunning(node) {
  if (node.isRunning) return
  rmSync(join(node.dataDir, 'groups', '0', 'state'), { recursive: true, force: true })
  node.start()
}

/** Waits until the node returns all keys again. It must never return a wrong value. */
async function expectRepaired(node) {
  node.start()
  await until('all answers are right', async () => {
    keepRunning(node)
    return (await readAll(node)) === 0
  })
  await node.ready()
  await cluster.converged()
  expect(await digestOf(node)).toBe(await digestOf(await cluster.leader()))
  expect(await forgive(node)).toMatch(/damaged|missing/)
}

/** Stops the member once all its data is in its files. */
async function stopWhole(node) {
  await node.stop('SIGTERM')
  node.start()
  await node.ready()
  await node.stop('SIGTERM')
}

beforeAll(async () => {
  cluster = await RealCluster.start({ flags: ['--scrub-interval', '5s'] })
  for (let at = 0; at < KEYS; at++) await cluster.nodes[0]!.http('PUT', `/v1/kv/k${at}`, valueOf(at))
})

afterAll(() => cluster?.close())

describe("corruption of a running member's files", () => {
  // LevelDB does not verify keys, so a read can miss a key until the scrub has detected the corruption.
  it.each([
    ['the tables of the records', /^state\/\d+\/records\/.*\.ldb$/, false],
    ['the tables of the keys', /^state\/\d+\/\d+\.ldb$/, true],
  ])(
    'flipped bits in %s are detected by the next scrub and repaired with a snapshot',
    async (_what, pattern, mayMiss) => {
      const [node] = await cluster.followers()
      await stopWhole(node!)
      node!.start()
      await node!.ready()
      damage(node, pattern, new Prng('running'))
      const logged = node!.output.length
      await until('the damage is found', async () => {
        keepRunning(node)
        await readAll(node, { mayMiss })
        return node!.output.slice(logged).includes('waiting for a snapshot from the leader')
      })
      await until('all answers are right', async () => (await readAll(node)) === 0)
      await cluster.converged()
      expect(await digestOf(node)).toBe(await digestOf(await cluster.leader()))
      await node!.stop('SIGTERM')
      expect(await forgive(node)).toMatch(/damaged|missing/)
      node!.start()
      await node!.ready()
    },
  )
})

describe("corruption of a stopped member's files", () => {
  it.each([
    ['the pointer file', /^pointer$/],
    ['the manifest', /^state\/\d+\/MANIFEST-\d+$/],
    ['the tables of the keys', /^state\/\d+\/\d+\.ldb$/],
    ['the tables of the records', /^state\/\d+\/records\/.*\.ldb$/],
  ])('flipped bits in %s are repaired with a snapshot', async (_what, pattern) => {
    const [node] = await cluster.followers()
    await stopWhole(node!)
    damage(node, pattern, new Prng(String(pattern)))
    await expectRepaired(node)
  })

  it.each(['pointer', 'state'])('a missing %s is repaired with a snapshot', async (name) => {
    const [node] = await cluster.followers()
    await stopWhole(node!)
    rmSync(join(node!.dataDir, 'groups', '0', name), { recursive: true })
    await expectRepaired(node)
  })

  it('a corrupt log prevents startup, and the error explains how to rejoin', async () => {
    const [node] = await cluster.followers()
    await node!.stop('SIGTERM')
    damage(node, /^log\/\d+\.log$/, new Prng('log'))
    node!.start()
    expect(await node!.exit()).toBe(1)
    expect(node!.output).toMatch(/groups\/0\/log.*may be lost.*quorate member replace/)
    node!.start(['--when-lost', 'rejoin'])
    await until('it joins as a new member', () => /joining as a new member\. The previous data/.test(node!.output))
  })
})
