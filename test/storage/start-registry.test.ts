// Tests the start registry: numbers only increase, records survive power failures, and older copies are detected.
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { openStarts } from '../../src/storage/start-registry.ts'
import { SimulatedFileSystem } from '../../src/testing/simulated-file-system.ts'
import { NODE_A, NODE_B } from './support.ts'

const PATH = '/starts'
let disk: SimulatedFileSystem
let drawn = 0
const open = (on = disk) => openStarts(on, PATH, (bytes) => new Uint8Array(bytes).fill(++drawn))
const run = (number: number, token: string) => ({ number, token: token.repeat(16) })

beforeEach(() => {
  disk = new SimulatedFileSystem()
  drawn = 0
})

describe('the local start', () => {
  test('is durable before it is used, and the next start gets a higher number and a new token', async () => {
    const first = await open()
    expect(first.own).toMatchObject({ number: 1, token: '01'.repeat(8) })
    await first.markAdmitted()
    const second = await open(disk.crash({ keep: 'none' }))
    expect(second.own).toMatchObject({ number: 2, token: '02'.repeat(8) })
  })

  test('is reused after a restart until a peer has accepted it, because some may have recorded it', async () => {
    const { own } = await open()
    for (let restart = 0; restart < 3; restart++) expect((await open()).own).toEqual(own)
  })

  test('fails permanently once a peer has rejected it as outdated', async () => {
    const starts = await open()
    await starts.markAdmitted()
    await starts.markOutdated('n2 has seen a later one')
    const later = disk.crash({ keep: 'none' })
    for (let restart = 0; restart < 3; restart++) await expect(open(later)).rejects.toThrow(/n2 has seen a later one/)
  })
})

describe('the starts of peers', () => {
  test('concurrent admissions share one write', async () => {
    const starts = await open()
    const rename = vi.spyOn(disk, 'rename')
    const admissions = [run(5, 'a'), run(5, 'a'), run(5, 'b')].map(async (start) => starts.admit(NODE_A, start))
    expect(await Promise.all([...admissions, starts.admit(NODE_B, run(1, 'c'))])).toEqual([true, true, false, true])
    expect(rename).toHaveBeenCalledTimes(1)
  })

  test('accepts a later start, and rejects an older one or an equal one from another process', async () => {
    const starts = await open()
    expect(await starts.admit(NODE_A, run(5, 'a'))).toBe(true)
    expect(await starts.admit(NODE_A, run(4, 'b'))).toBe(false)
    expect(await starts.admit(NODE_A, run(5, 'b'))).toBe(false)
    expect(await starts.admit(NODE_A, run(6, 'b'))).toBe(true)
    expect(await starts.admit(NODE_A, run(5, 'a'))).toBe(false)
    expect(await starts.admit(NODE_B, run(1, 'c'))).toBe(true)
  })

  test('accepts hellos from one process in any order, with one write', async () => {
    const starts = await open()
    await starts.admit(NODE_A, run(7, 'a'))
    const before = disk.count()
    for (const number of [7, 6, 7]) expect(starts.admit(NODE_A, run(number, 'a'))).toBe(true)
    expect(disk.count()).toBe(before)
    expect(await starts.admit(NODE_A, run(7, 'b'))).toBe(false)
  })

  test('keeps admitted starts through power failures and restarts', async () => {
    const starts = await open()
    await Promise.all([starts.admit(NODE_A, run(5, 'a')), starts.markAdmitted(), starts.admit(NODE_B, run(2, 'b'))])
    const again = await open(disk.crash({ keep: 'none' }))
    expect(again.own.number).toBe(2)
    expect([again.admit(NODE_A, run(4, 'c')), again.admit(NODE_B, run(2, 'c'))]).toEqual([false, false])
  })

  test('admits only one of two concurrent processes with the same number', async () => {
    const starts = await open()
    expect(await Promise.all([starts.admit(NODE_A, run(3, 'a')), starts.admit(NODE_A, run(3, 'b'))])).toEqual([
      true,
      false,
    ])
  })

  test('remembers a start whose write failed, and records it on retry', async () => {
    const starts = await open()
    disk.configure({ fault: ({ kind }) => (kind === 'write' ? { kind: 'error', code: 'ENOSPC' } : undefined) })
    await expect(starts.admit(NODE_A, run(3, 'a'))).rejects.toThrow(/ENOSPC/)
    disk.configure({})
    expect(starts.admit(NODE_A, run(2, 'b'))).toBe(false)
    expect(await starts.admit(NODE_A, run(3, 'a'))).toBe(true)
    expect((await open(disk.crash({ keep: 'none' }))).admit(NODE_A, run(3, 'b'))).toBe(false)
  })
})

describe('a restored directory', () => {
  test.each([1, 2, 5])('from %i starts ago is rejected by a member that has seen a later start', async (ago) => {
    const peer = await open(new SimulatedFileSystem())
    const live = async (on: SimulatedFileSystem) => {
      const starts = await open(on)
      const isAdmitted = await peer.admit(NODE_A, starts.own)
      if (isAdmitted) await starts.markAdmitted()
      return isAdmitted
    }
    const copies: SimulatedFileSystem[] = []
    for (let start = 0; start < 6; start++) {
      copies.unshift(disk.clone())
      expect(await live(disk)).toBe(true)
    }
    expect(await live(copies[ago - 1]!)).toBe(false)
    expect(await live(copies[ago - 1]!)).toBe(false)
    expect(await live(disk)).toBe(true)
  })
})
