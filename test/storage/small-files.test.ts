// Tests small files and the incarnation registry on a disk that loses unsynced data. Content is either old or new,
// never mixed, and acknowledged changes survive.
import { describe, expect, test, vi } from 'vitest'

import { Prng } from '../../src/lib/prng.ts'
import { openAmnesiaFlag } from '../../src/storage/amnesia-flag.ts'
import { createIncarnations, openIncarnations } from '../../src/storage/incarnation-registry.ts'
import { SimulatedFileSystem } from '../../src/testing/simulated-file-system.ts'
import { readSmallFile, replaceSmallFile } from '../../src/storage/small-file.ts'
import { casesOf, SEED } from '../support/seed.ts'
import { NODE_A, NODE_B } from './support.ts'

const random = (bytes: number): Uint8Array => new Uint8Array(bytes).fill(7)
const one = '1'.repeat(32)
const two = '2'.repeat(32)

describe('a small file', () => {
  test('is absent or has the last written content', async () => {
    const disk = new SimulatedFileSystem()
    expect(await readSmallFile(disk, '/note')).toBeUndefined()
    await replaceSmallFile(disk, '/note', { a: 1 })
    await replaceSmallFile(disk, '/note', { a: 2, ü: 'ß' })
    expect(await readSmallFile(disk, '/note')).toEqual({ a: 2, ü: 'ß' })
    expect(disk.content('/note').toString()).toMatch(/^\{"a":2,"ü":"ß"\}\ncrc32 [0-9a-f]{8}\n$/)
  })

  test('is old or new after a crash at any step, and new once the call has returned', async () => {
    const cases = casesOf('small-file')
    const prng = new Prng(cases)
    for (let number = 1; number <= 20; number++) {
      for (const keep of ['all', 'none', 'random'] as const) {
        const disk = new SimulatedFileSystem()
        await replaceSmallFile(disk, '/note', { version: 'old' })
        const stop = disk.count() + number
        disk.configure({ fault: (operation) => (operation.number === stop ? { kind: 'power-off' } : undefined) })
        let isDone = true
        await replaceSmallFile(disk, '/note', { version: 'new' }).catch(() => (isDone = false))
        const survivor = disk.crash(keep === 'random' ? { keep, prng } : { keep })
        const { version } = (await readSmallFile(survivor, '/note')) as { version: string }
        expect(isDone ? ['new'] : ['old', 'new'], `SEED=${SEED} ${keep} ${number}`).toContain(version)
        await replaceSmallFile(survivor, '/note', { version: 'newer' })
      }
    }
  })

  test('detects any flipped bit', async () => {
    const disk = new SimulatedFileSystem()
    await replaceSmallFile(disk, '/note', { clusterId: '0123456789abcdef' })
    for (let byte = 0; byte < disk.content('/note').length; byte++) {
      const damaged = disk.clone()
      damaged.flipBit('/note', byte, byte % 8)
      await expect(readSmallFile(damaged, '/note'), `byte ${byte}`).rejects.toMatchObject({ code: 'CORRUPTION' })
    }
  })
})

describe('the amnesia flag', () => {
  test('survives power failures from when it is set until it is cleared', async () => {
    let disk = new SimulatedFileSystem()
    for (let round = 0; round < 3; round++) {
      const note = await openAmnesiaFlag(disk, '/amnesia')
      expect(note.isSet).toBe(false)
      await note.set()
      await note.set()
      disk = disk.crash({ keep: 'none' })
      const again = await openAmnesiaFlag(disk, '/amnesia')
      expect(again.isSet).toBe(true)
      await again.clear()
      disk = disk.crash({ keep: 'none' })
    }
  })

  test('changes in memory only once the change is durable', async () => {
    const disk = new SimulatedFileSystem()
    const note = await openAmnesiaFlag(disk, '/amnesia')
    const fail = (): void =>
      disk.configure({ fault: ({ kind }) => (kind === 'sync-directory' ? { kind: 'error', code: 'EIO' } : undefined) })
    fail()
    await expect(note.set()).rejects.toThrow(/EIO/)
    expect(note.isSet).toBe(false)
    disk.configure({})
    await note.set()
    fail()
    await expect(note.clear()).rejects.toThrow(/EIO/)
    expect(note.isSet).toBe(true)
  })
})

describe('the incarnation registry', () => {
  test('keeps acknowledged changes through a crash that loses all unsynced data', async () => {
    const disk = new SimulatedFileSystem()
    await createIncarnations(disk, '/incarnations', random)
    const registry = await openIncarnations(disk, '/incarnations')
    expect(registry.own).toBe('07'.repeat(16))
    expect(registry.isRegistered).toBe(false)
    await Promise.all([registry.record(NODE_A, one), registry.record(NODE_B, two), registry.markRegistered()])
    const again = await openIncarnations(disk.crash({ keep: 'none' }), '/incarnations')
    expect([again.own, again.isRegistered]).toEqual([registry.own, true])
    expect([again.get(NODE_A), again.get(NODE_B), again.get('0'.repeat(16))]).toEqual([one, two, undefined])
  })

  test('registers only one incarnation per member, even for concurrent calls', async () => {
    const disk = new SimulatedFileSystem()
    await createIncarnations(disk, '/incarnations', random)
    const registry = await openIncarnations(disk, '/incarnations')
    const outcomes = await Promise.allSettled([registry.record(NODE_A, one), registry.record(NODE_A, two)])
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected'])
    await registry.record(NODE_A, one)
    expect(registry.get(NODE_A)).toBe(one)
  })

  test('combines the changes that arrive during a write, and does not write for a retry', async () => {
    const disk = new SimulatedFileSystem()
    await createIncarnations(disk, '/incarnations', random)
    const registry = await openIncarnations(disk, '/incarnations')
    const during = [
      () => [registry.record(NODE_A, one), registry.record(NODE_B, two), registry.markRegistered()],
      () => [registry.record(NODE_B, two), registry.markRegistered()],
    ]
    const changes = [registry.record(NODE_A, one)]
    const rename = disk.rename.bind(disk)
    const renames = vi.spyOn(disk, 'rename').mockImplementation((from, to) => {
      changes.push(...(during.shift()?.() ?? []))
      return rename(from, to)
    })
    for (const change of changes) await change
    expect([changes.length, renames.mock.calls.length]).toEqual([6, 2])
    const again = await openIncarnations(disk.crash({ keep: 'none' }), '/incarnations')
    expect([again.get(NODE_A), again.get(NODE_B), again.isRegistered]).toEqual([one, two, true])
  })

  test('exposes nothing before it is durable', async () => {
    const disk = new SimulatedFileSystem()
    await createIncarnations(disk, '/incarnations', random)
    const registry = await openIncarnations(disk, '/incarnations')
    disk.configure({ fault: ({ kind }) => (kind === 'sync' ? { kind: 'error', code: 'EIO' } : undefined) })
    await expect(registry.record(NODE_A, one)).rejects.toThrow(/EIO/)
    expect(registry.get(NODE_A)).toBeUndefined()
    await expect(registry.markRegistered()).rejects.toThrow(/EIO/)
    expect(registry.isRegistered).toBe(false)
    disk.configure({})
    await registry.record(NODE_B, two)
    const again = await openIncarnations(disk.crash({ keep: 'none' }), '/incarnations')
    expect([again.get(NODE_A), again.get(NODE_B), again.isRegistered]).toEqual([undefined, two, false])
  })
})
