// Tests that read-only commands never create, modify or delete files, whatever their input: recover, backup list,
// backup verify, and restore before it has a valid source and destination.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  cpSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Level } from 'level'
import pino from 'pino'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import { run } from '../cli/data-harness.ts'

const root = mkdtempSync(join(tmpdir(), 'quorate-looking-'))
const logger = pino({ level: 'silent' })
afterAll(() => rmSync(root, { recursive: true }))

/** Captures the names, times and contents of everything in a directory. */
function everythingIn(folder) {
  return readdirSync(folder, { recursive: true })
    .map(String)
    .sort()
    .map((name) => {
      const path = join(folder, name)
      const { mode, mtimeMs, size } = lstatSync(path)
      const content = lstatSync(path).isFile() ? createHash('sha1').update(readFileSync(path)).digest('hex') : ''
      return [name, mode, mtimeMs, size, content].join(' ')
    })
}

const flagsFor = (dataDir) => ({
  name: 'n1',
  'data-dir': dataDir,
  'ballast-size': '0',
  listen: '127.0.0.1:0',
  'peer-listen': '127.0.0.1:0',
  'initial-cluster': 'n1=127.0.0.1:1',
})

const start = (name) => startNode(loadConfig({ flags: flagsFor(join(root, name)), env: {} }).config, logger)

let used
let damagedState
let foreign
let database
beforeAll(async () => {
  const node = await start('used')
  const url = `http://127.0.0.1:${node.httpAddress.port}`
  for (let at = 0; at < 20; at++) await fetch(`${url}/v1/kv/k${at}`, { method: 'PUT', body: 'x'.repeat(1_000) })
  await node.close()
  used = join(root, 'used')
  damagedState = join(root, 'state-distrusted')
  cpSync(join(used, 'groups/0/state/1'), damagedState, { recursive: true })
  const manifest = readdirSync(damagedState).find((name) => name.startsWith('MANIFEST'))
  truncateSync(join(damagedState, manifest), 10)
  foreign = join(root, 'letters')
  mkdirSync(foreign)
  writeFileSync(join(foreign, 'to-anna.txt'), 'Dear Anna')
  database = join(root, 'database')
  const level = new Level(database)
  await level.put('a', 'b')
  await level.close()
})

describe('a read-only command changes nothing', () => {
  const sources = () => [
    used,
    damagedState,
    foreign,
    database,
    join(foreign, 'to-anna.txt'),
    join(root, 'typing/error'),
  ]

  it.each([
    ['recover'],
    ['restore', '--name=n1', '--data-dir', join(root, 'new/deep'), '--dead=n1'],
    ['restore', '--name=n1', '--data-dir', join(root, 'new/deep'), '--copy'],
    ['backup', 'list'],
    ['backup', 'verify'],
  ])('%s %s', async (...command) => {
    const before = everythingIn(root)
    for (const source of sources()) await run([...command, source])
    expect(everythingIn(root)).toEqual(before)
  })

  it('recover reports the problem with each directory and continues with the others', async () => {
    const missing = join(root, 'typing/error')
    expect(await run(['recover', missing, damagedState])).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/typing\/error is not the data directory of a node: .*distrusted is not the data/),
    })
    const { stdout } = await run(['recover', missing, used])
    expect(String(stdout)).toMatch(/typing\/error cannot be used: [^]*quorate restore \S+\/used /)
  })

  it('recover rejects the directory of a running node, which keeps its lock', async () => {
    const node = await start('used')
    const lock = `new (require('level').Level)(${JSON.stringify(used)}).open().then(() => console.log('free'), (e) => console.log(e.cause.code))`
    const isLocked = () => execFileSync(process.execPath, ['-e', lock], { encoding: 'utf8' }).trim() === 'LEVEL_LOCKED'
    try {
      expect((await run(['recover', used])).stderr).toContain('is in use by this process')
      expect(isLocked()).toBe(true)
    } finally {
      await node.close()
    }
    expect((await run(['recover', used])).exitCode).toBeUndefined()
  })
})

it('a failed restore leaves no new directory', async () => {
  const pointer = join(root, 'broken')
  cpSync(used, pointer, { recursive: true })
  truncateSync(join(pointer, 'groups/0/pointer'), 10)
  const before = everythingIn(root)
  const place = ['--name=n1', '--data-dir', join(root, 'new/deep')]
  expect((await run(['restore', pointer, ...place, '--copy', '--accept-loss'])).stderr).toMatch(
    /no intact pointer file/,
  )
  expect(everythingIn(root)).toEqual(before)
})

it.each([
  ['a node', () => startNode(loadConfig({ flags: flagsFor(database), env: {} }).config, logger)],
  [
    'a restore',
    async () => {
      const { stderr } = await run(['restore', used, '--name=n1', '--data-dir', database, '--copy', '--accept-loss'])
      throw new Error(stderr)
    },
  ],
])("%s does not lock another application's database", async (_, begin) => {
  const before = everythingIn(database)
  await expect(begin()).rejects.toThrow(/is not empty \(it contains \d+\.log\)/)
  expect(everythingIn(database)).toEqual(before)
})
