// Tests the data directory: ownership and completeness checks, the lock, and starting on a full disk.
import { spawn } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'

import { afterEach, beforeEach, describe, expect, test } from 'vitest'

import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import { openDataDirectory, type DataDirectory, type DataDirectoryOptions } from '../../src/storage/data-directory.ts'
import type { FileSystem } from '../../src/storage/file-system.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { replaceSmallFile } from '../../src/storage/small-file.ts'
import { identity, NODE_B, silent, temporaryDirectory } from './support.ts'
import { skipUnlessLinux } from '../support/systems.ts'

let temporary: ReturnType<typeof temporaryDirectory>
let root: string
const opened: DataDirectory[] = []

beforeEach(() => {
  temporary = temporaryDirectory()
  root = path.join(temporary.path, 'data')
})
afterEach(async () => {
  for (const directory of opened.splice(0)) await directory.close()
  temporary.remove()
})

async function open(options: Partial<DataDirectoryOptions> = {}): Promise<DataDirectory> {
  const directory = await openDataDirectory({ path: root, identity, ballastBytes: 0, logger: silent, ...options })
  opened.push(directory)
  return directory
}

async function close(directory: DataDirectory): Promise<void> {
  opened.splice(opened.indexOf(directory), 1)
  await directory.close()
}

const file = (name: string): string => path.join(root, name)

/** The local file system, with a configurable amount of free space. */
const withFree = (freeBytes: () => number): FileSystem =>
  new Proxy(nodeFileSystem, {
    get: (target, name) =>
      name === 'freeBytes'
        ? () => Promise.resolve(freeBytes())
        : (Reflect.get(target, name) as (...parameters: unknown[]) => unknown).bind(target),
  })

/** A child process that opens the data directory given as its argument, reports that, and holds it until killed. */
const HOLDER = `
  const { openDataDirectory } = await import('./src/storage/data-directory.ts')
  const logger = { debug() {}, info() {}, warn() {}, error() {} }
  const identity = ${JSON.stringify(identity)}
  await openDataDirectory({ path: process.argv[1], identity, ballastBytes: 0, logger })
  process.send('open')
  setInterval(() => {}, 1000)
`

describe('identity', () => {
  test('creates a new directory, stores its owner, and reopens it', async () => {
    const first = await open()
    expect(first.isNew).toBe(true)
    expect(first.groupPath).toBe(`${root}/groups/0`)
    expect(fs.statSync(first.groupPath).isDirectory()).toBe(true)
    const { own } = first.incarnations
    expect(own).toMatch(/^[0-9a-f]{32}$/)
    await close(first)
    const second = await open()
    expect(second.isNew).toBe(false)
    expect(second.identity).toEqual({ ...identity, foundedVersion: CLUSTER_VERSION_MAX })
    expect(second.incarnations.own).toBe(own)
  })

  test('keeps the original ids when a member changes its address', async () => {
    await close(await open())
    const moved = identity.members.map((member) => ({
      ...member,
      id: NODE_B,
      peer: member.peer.replace('127.0.0.1', '10.0.0.1'),
    }))
    const claim = { ...identity, clusterId: '2222222222222222', nodeId: NODE_B, members: moved }
    const directory = await open({ identity: claim, isSameCluster: ({ founders }) => founders.length === 2 })
    expect(directory.identity).toEqual({ ...identity, foundedVersion: CLUSTER_VERSION_MAX })
    await close(directory)
    await expect(open({ identity: claim, isSameCluster: () => false })).rejects.toMatchObject({ code: 'OTHER_CLUSTER' })
    const other = open({ identity: { ...claim, name: 'n2' }, isSameCluster: () => true })
    await expect(other).rejects.toMatchObject({ code: 'OTHER_NODE' })
  })

  test('rejects the directory of another cluster or node, and names both owners', async () => {
    await close(await open())
    const otherCluster = open({ identity: { ...identity, clusterId: '2222222222222222' } })
    await expect(otherCluster).rejects.toMatchObject({ code: 'OTHER_CLUSTER' })
    await expect(otherCluster).rejects.toThrow(/1111111111111111.*2222222222222222/)
    const otherNode = open({ identity: { ...identity, name: 'n2', nodeId: NODE_B } })
    await expect(otherNode).rejects.toMatchObject({ code: 'OTHER_NODE' })
    await expect(otherNode).rejects.toThrow(/node n1 .*node n2/)
  })

  test('rejects newer and older formats', async () => {
    await close(await open())
    for (const [formatVersion, code] of [
      [3, 'NEWER_FORMAT'],
      [0, 'OLDER_FORMAT'],
    ]) {
      await replaceSmallFile(nodeFileSystem, `${root}/identity`, { ...identity, founders: [], formatVersion })
      await expect(open()).rejects.toMatchObject({ code })
    }
  })

  test('persists new member addresses', async () => {
    const directory = await open()
    const members = identity.members.map((member) => ({ ...member, peer: `moved-${member.peer}` }))
    await Promise.all([directory.updateMembers([]), directory.updateMembers(members)])
    expect(directory.identity.members).toEqual(members)
    await close(directory)
    expect((await open()).identity).toEqual({ ...identity, foundedVersion: CLUSTER_VERSION_MAX, members })
  })
})

describe('completeness', () => {
  test('rejects data without an identity, and completes an interrupted initialisation', async () => {
    await close(await open())
    fs.rmSync(file('identity'))
    fs.writeFileSync(file('identity.tmp'), 'half')
    await close(await open())
    fs.rmSync(file('identity'))
    fs.mkdirSync(file('groups/0/log'))
    await expect(open()).rejects.toThrow(/contains data \(log in .*\) but no file named identity/)
  })

  test('rejects a missing or corrupt incarnations file', async () => {
    await close(await open())
    const text = fs.readFileSync(file('incarnations'), 'utf8')
    fs.writeFileSync(file('incarnations'), text.replace('false', 'true '))
    await expect(open()).rejects.toMatchObject({ code: 'CORRUPTION' })
    fs.rmSync(file('incarnations'))
    await expect(open()).rejects.toMatchObject({ code: 'INCOMPLETE' })
  })

  test('rejects a registered member whose log is missing', async () => {
    const directory = await open()
    await directory.incarnations.markRegistered()
    await close(directory)
    await expect(open()).rejects.toThrow(/log is missing .* this member has lost data/)
    for (const name of ['log', 'vote', 'pointer']) fs.writeFileSync(file(`groups/0/${name}`), '')
    expect((await open()).incarnations.isRegistered).toBe(true)
  })

  test('leaves a directory with unrelated files untouched', async () => {
    fs.mkdirSync(root)
    fs.writeFileSync(file('holiday.jpg'), '')
    await expect(open()).rejects.toMatchObject({ code: 'NOT_EMPTY' })
    expect(fs.readdirSync(root)).toEqual(['holiday.jpg'])
  })

  test.each([[['restoring']], [['groups', 'restoring']]])(
    'reports an unfinished restore that left %j',
    async (names) => {
      for (const name of names) fs.mkdirSync(file(name), { recursive: true })
      await expect(open()).rejects.toThrow(/unfinished restore.*run it again/)
      expect(fs.readdirSync(root)).toEqual(names)
    },
  )

  test('accepts what a file system or version control puts into an empty directory, but no other hidden file', async () => {
    fs.mkdirSync(file('.snapshot/hourly.0'), { recursive: true })
    fs.mkdirSync(file('lost+found'))
    fs.writeFileSync(file('.gitkeep'), '')
    fs.writeFileSync(file('.bashrc'), '')
    await expect(open()).rejects.toThrow('it contains .bashrc')
    fs.rmSync(file('.bashrc'))
    expect((await open()).isNew).toBe(true)
    expect(fs.readdirSync(root)).toEqual(expect.arrayContaining(['.gitkeep', '.snapshot']))
  })

  test('reports a path that is not and cannot become a directory as not writable', async () => {
    fs.writeFileSync(root, '')
    await expect(open()).rejects.toMatchObject({ code: 'NOT_WRITABLE' })
    await expect(open({ path: path.join(root, 'below') })).rejects.toMatchObject({ code: 'NOT_WRITABLE' })
  })

  test('fails immediately where no directory can be created', async (context) => {
    skipUnlessLinux(context)
    await expect(open({ path: '/proc/quorate/data' })).rejects.toMatchObject({ code: 'NOT_WRITABLE' })
  })

  test('creates missing parent directories', async () => {
    const deep = path.join(root, 'one', 'two')
    await open({ path: deep })
    expect(fs.statSync(deep).isDirectory()).toBe(true)
  })
})

describe('the lock', () => {
  test('allows only one open per process', async () => {
    const first = await open()
    await expect(open()).rejects.toMatchObject({ code: 'LOCKED' })
    await close(first)
    await open()
  })

  test('rejects a second process until the first has exited', async () => {
    const child = spawn(process.execPath, ['--import', 'tsx', '--input-type=module', '--eval', HOLDER, root], {
      cwd: path.join(import.meta.dirname, '../..'),
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    try {
      expect(await new Promise((resolve) => child.once('message', resolve))).toBe('open')
      await expect(open()).rejects.toThrow(/in use by another process/)
    } finally {
      const ended = new Promise((resolve) => child.once('exit', resolve))
      child.kill('SIGKILL')
      await ended
    }
    await open()
  })

  test('recovers from a corrupt lock database', async () => {
    await close(await open())
    fs.writeFileSync(file('CURRENT'), 'nonsense')
    expect((await open()).isNew).toBe(false)
  })
})

describe('the ballast', () => {
  const ballastBytes = 100_000
  test('is created when space is free, and deleted at startup on a full disk', async () => {
    const first = await open({ ballastBytes })
    await first.ballast.ensure()
    expect(fs.statSync(file('ballast')).size).toBe(ballastBytes)
    await close(first)

    let free = 1000
    const full = await open({ ballastBytes, fileSystem: withFree(() => free) })
    expect(fs.existsSync(file('ballast'))).toBe(false)
    await full.ballast.ensure()
    expect(fs.existsSync(file('ballast'))).toBe(false)
    free = 1e9
    expect(await full.diskSpace.freeBytes()).toBe(1e9)
    await full.ballast.ensure()
    expect(await full.ballast.exists()).toBe(true)
    await close(full)
  })

  test('is deleted at every start on a full disk, and recreated automatically when space is free', async () => {
    let free = 1e9
    for (let round = 0; round < 3; round++) {
      const directory = await open({ ballastBytes, fileSystem: withFree(() => free) })
      const made = (async () => {
        while (!(await directory.ballast.exists())) await new Promise((resolve) => setImmediate(resolve))
      })()
      await directory.diskSpace.freeBytes()
      await made
      await close(directory)
      free = 1000
      await close(await open({ ballastBytes, fileSystem: withFree(() => free) }))
      expect(fs.existsSync(file('ballast'))).toBe(false)
      free = 1e9
    }
  })

  test('is not created when its size is zero', async () => {
    const directory = await open({ ballastBytes: 0 })
    await directory.ballast.ensure()
    expect(await directory.ballast.exists()).toBe(false)
    expect(await directory.ballast.release()).toBe(false)
  })
})
