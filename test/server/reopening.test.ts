// A node that restarts to reopen its state must find the same data, even while its directory is being deleted.
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, expect, it } from 'vitest'
import { loadConfig } from '../../src/server/config/index.ts'
import { planReopening, takeReopening } from '../../src/server/reopening.ts'
import { startWith } from '../../src/server/start-node.ts'
import { IncompleteDatabaseError } from '../../src/storage/file-monitor.ts'
import { until } from '../support/real-cluster.ts'

const root = fs.mkdtempSync(join(tmpdir(), 'quorate-reopening-'))
const remove = (path) => fs.rmSync(path, { recursive: true, force: true })
afterAll(() => remove(root))

const CAUSE = new IncompleteDatabaseError('LOCK is missing')

/** Runs a node until it is ready, and stops it as the file monitor would. Resolves with the reported failure. */
async function runOnce(dataDir) {
  const sizes = { 'ballast-size': '0', 'log-segment-size': '4MiB' }
  const flags = { name: 'n1', 'data-dir': dataDir, 'initial-cluster': 'n1=127.0.0.1:1', ...sizes }
  const { config } = loadConfig({ flags, env: {} })
  const { node, failed, close } = await startWith(config, pino({ level: 'silent' }), {
    hasHttp: false,
    hasPeers: false,
  })
  await until('the node is ready', () => node.readiness().ok)
  node.fail(CAUSE)
  const failure = await failed
  await close()
  return failure
}

async function stoppedNode() {
  const dataDir = fs.mkdtempSync(join(root, 'node-'))
  expect(await runOnce(dataDir)).toBe(CAUSE)
  return dataDir
}

it('creates nothing if the directory is gone', async () => {
  const dataDir = await stoppedNode()
  remove(dataDir)
  await expect(runOnce(dataDir)).rejects.toMatchObject({ code: 'FILES_LOST' })
  expect(fs.existsSync(dataDir)).toBe(false)
})

it.each([
  'identity',
  'incarnations',
  'groups',
  'groups/0/vote',
  'groups/0/pointer',
  'groups/0/log/0000000000000001.log',
  'groups/0/state/1/CURRENT',
  'groups/0/state/1/records',
])('stops if a slow deletion has reached %s', async (name) => {
  const dataDir = await stoppedNode()
  remove(join(dataDir, name))
  await expect(runOnce(dataDir)).rejects.toMatchObject({ code: 'FILES_LOST' })
  expect(fs.existsSync(join(dataDir, name))).toBe(false)
})

it('initializes nothing if the deletion overtakes the start', async () => {
  const dataDir = await stoppedNode()
  const starting = runOnce(dataDir)
  for (const name of fs.readdirSync(dataDir)) remove(join(dataDir, name))
  await expect(starting).rejects.toMatchObject({ code: 'FILES_LOST' })
  expect(fs.readdirSync(dataDir)).not.toContain('identity')
})

it('rejects an older copy', async () => {
  const dataDir = await stoppedNode()
  fs.cpSync(dataDir, `${dataDir}.old`, { recursive: true })
  await runOnce(dataDir)
  remove(dataDir)
  fs.renameSync(`${dataDir}.old`, dataDir)
  await expect(runOnce(dataDir)).rejects.toThrow(/the data changed from .* in term 2\) to .* in term 1\)/)
})

it('rejects the directory of another node with the same settings', async () => {
  const [dataDir, other] = [await stoppedNode(), await stoppedNode()]
  remove(dataDir)
  fs.renameSync(other, dataDir)
  await expect(runOnce(dataDir)).rejects.toMatchObject({ code: 'FILES_LOST' })
})

it('gives up after three attempts, unless the node has run for a while', async () => {
  const dataDir = await stoppedNode()
  const again = (ranMs) => planReopening(dataDir, CAUSE, takeReopening(dataDir), ranMs)
  for (const ranMs of [0, 0, 60_000, 0, 0]) expect(again(ranMs)).toBe(CAUSE)
  expect(again(0).message).toContain('files keep disappearing')
})
