// A member that runs on an older copy of its data directory is always rejected, and a healthy one never is.
import { afterEach, describe, expect, it } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import type { Logger } from '../../src/node/ports.ts'
import { StartGuard } from '../../src/node/cluster/start-guard.ts'
import { SimulatedFileSystem } from '../../src/testing/simulated-file-system.ts'
import { openStarts } from '../../src/storage/start-registry.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { casesOf, SEED } from '../support/seed.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const RENEW_MS = 600_000
const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} }

let cluster: MemoryCluster
afterEach(() => cluster?.close())

const restart = async (name: string): Promise<void> => {
  cluster.crash(name)
  await cluster.start(name)
}
const failureOf = async (name: string): Promise<unknown> => {
  await cluster.until(() => cluster.failures.has(name))
  const failure = cluster.failures.get(name)
  cluster.failures.delete(name)
  cluster.crash(name)
  return failure
}

describe('a copy of a data directory', () => {
  it('from before the last start is rejected by any peer that saw that start, and cannot be opened again', async () => {
    cluster = await MemoryCluster.started(3)
    const disk = cluster.disk('n3')
    const copy = disk.fileSystem.clone()
    await restart('n3')
    await cluster.until(() => cluster.node('n3').readiness().ok)
    for (const name of ['n1', 'n3']) cluster.crash(name)
    const latest = disk.fileSystem
    disk.fileSystem = copy
    await cluster.start('n3')
    const failure = await failureOf('n3')
    expect(failure).toMatchObject({ code: 'SET_BACK' })
    expect(String(failure)).toMatch(/n2 does not admit n3.*replace this member/)
    await expect(cluster.start('n3')).rejects.toThrow(/starts: n2 does not admit n3/)
    disk.fileSystem = latest
    await cluster.start('n3')
    await cluster.until(() => cluster.node('n3').readiness().ok)
  })

  it('of a running member is rejected once it is ten minutes old, if anything was written since', async () => {
    cluster = await MemoryCluster.started(3)
    const disk = cluster.disk('n3')
    await cluster.advance(100)
    const copy = disk.fileSystem.clone()
    await cluster.mustPut('n1', 'k', 'v')
    cluster.clock.stall(RENEW_MS)
    await cluster.advance(2_000)
    cluster.crash('n3')
    disk.fileSystem = copy
    await cluster.start('n3')
    expect(await failureOf('n3')).toMatchObject({ code: 'SET_BACK' })
  })
})

describe('a healthy member', () => {
  it('renews its start number every ten minutes, except while idle', async () => {
    const clock = new VirtualClock()
    const starts = await openStarts(new SimulatedFileSystem(), '/starts', (bytes) => new Uint8Array(bytes))
    const told: unknown[] = []
    let term = 1
    const guard = new StartGuard({
      starts,
      incarnation: '1'.repeat(32),
      isRegisteredInitialMember: () => false,
      others: () => ['n2', 'n3'],
      transport: { control: (to, _kind, body) => (told.push([to, body]), Promise.reject(new Error('away'))) },
      clock,
      logger: silent,
      progress: () => String(term),
    })
    guard.onAdmitted('n2')
    const numbers: number[] = []
    for (let round = 0; round < 6; round++) {
      if (round === 4) term++
      clock.advance(RENEW_MS)
      await new Promise((resolve) => setImmediate(resolve))
      numbers.push(starts.own.number)
    }
    expect(numbers).toEqual([2, 2, 2, 2, 3, 3])
    expect(told).toHaveLength(4)
    expect(told[3]).toEqual(['n3', { incarnation: '1'.repeat(32), start: { number: 3, token: '0'.repeat(16) } }])
    guard.stop()
    expect(clock.timerCount).toBe(0)
  })

  it('announces its incarnation until the peer has received it', async () => {
    const clock = new VirtualClock()
    const told: unknown[] = []
    const guard = new StartGuard({
      starts: undefined,
      incarnation: '1'.repeat(32),
      isRegisteredInitialMember: () => true,
      others: () => [],
      transport: {
        hello: () => ({}),
        // The connection for requests opens later.
        control: (to, _kind, body) =>
          told.push([to, body]) < 3 ? Promise.reject(new Error('away')) : Promise.resolve(),
      },
      clock,
      logger: silent,
      progress: () => '',
    })
    guard.onAdmitted('n2')
    for (let second = 0; second < 6; second++) {
      await new Promise((resolve) => setImmediate(resolve))
      clock.advance(1_000)
    }
    expect(told).toEqual(Array.from({ length: 3 }, () => ['n2', { incarnation: '1'.repeat(32) }]))
    expect(clock.timerCount).toBe(0)
  })

  it('is admitted after any number of restarts, whichever peers were running', async () => {
    const cases = casesOf('restarts')
    const prng = new Prng(cases)
    cluster = await MemoryCluster.started(3)
    for (let round = 0; round < 60; round++) {
      const name = `n${1 + prng.below(3)}`
      if (cluster.nodes.has(name)) cluster.crash(name)
      else await cluster.start(name)
      await cluster.advance(prng.below(60))
      expect([...cluster.failures], `SEED=${SEED} round ${round}`).toEqual([])
    }
    for (const name of ['n1', 'n2', 'n3']) if (!cluster.nodes.has(name)) await cluster.start(name)
    await cluster.until(() => [...cluster.nodes.values()].every((node) => node.readiness().ok))
  })

  it('is admitted by a member whose disk is full', async () => {
    cluster = await MemoryCluster.started(3)
    const { fileSystem } = cluster.disk('n1')
    fileSystem.configure({ fault: ({ kind }) => (kind === 'write' ? { kind: 'error', code: 'ENOSPC' } : undefined) })
    await restart('n3')
    cluster.crash('n2')
    await cluster.until(() => cluster.node('n3').readiness().ok)
    expect(await cluster.mustGet('n3', 'none').catch(String)).toBeUndefined()
  })
})
