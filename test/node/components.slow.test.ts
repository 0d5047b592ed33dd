// Small components of the node: cluster time, disk space, log compaction, registration and recovery.
import { describe, expect, it } from 'vitest'
import { type ClientCommand, NO_CONDITION, type TxnOperation } from '../../src/api/commands.ts'
import { ZERO_HASH } from '../../src/lib/hash.ts'
import { initialMeta, KvStateMachine } from '../../src/kv/index.ts'
import { ATTACHMENT_VALUE, attachmentPrefix, encodeLease, leaseRow } from '../../src/kv/tables/rows.ts'
import type { KvMeta } from '../../src/kv/types.ts'
import { ClusterClock } from '../../src/node/time/cluster-clock.ts'
import { LogCompaction } from '../../src/node/driver/log-compaction.ts'
import type { IncarnationRegistry, Logger, RaftStorage, StateStorage } from '../../src/node/ports.ts'
import { recover } from '../../src/node/driver/recovery.ts'
import {
  IncarnationRegistration,
  registrationsNeeded,
  registerIncarnation,
} from '../../src/node/cluster/registration.ts'
import { remainingOf, coordinationView } from '../../src/node/time/coordination-view.ts'
import { growthOf } from '../../src/api/operations/table.ts'
import { type SpaceLevel, spaceRejection } from '../../src/node/writes/space-guard.ts'
import type { LogEntry, EntryId, SnapshotMeta } from '../../src/raft/index.ts'
import { countHeld } from '../support/memory.ts'

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} }

describe('cluster time', () => {
  it('advances while a leader is heard, and limits what a stall adds', () => {
    const clock = new ClusterClock(300)
    clock.count(1, 1_000)
    clock.count(1, 1_010)
    expect(clock.timeMs).toBe(10)
    clock.count(1, 61_010)
    expect(clock.timeMs).toBe(310)
  })

  it('does not advance between two terms, and continues under the next leader', () => {
    const clock = new ClusterClock(300)
    clock.count(1, 0)
    clock.count(1, 200)
    clock.count(2, 450)
    clock.count(2, 460)
    expect(clock.timeMs).toBe(210)
  })

  it('is at least the applied time', () => {
    const clock = new ClusterClock(300)
    clock.atLeast(5_000)
    clock.atLeast(10)
    expect(clock.timeMs).toBe(5_000)
  })

  it('goes back to the time of a received entry, because the leader may have stalled and then granted leases', () => {
    const clock = new ClusterClock(300)
    clock.count(1, 0)
    clock.count(1, 250)
    clock.received(100, 260)
    clock.count(1, 270)
    expect(clock.timeMs).toBe(110)
  })

  it('is estimated for display between two messages of the leader, but not without a leader', () => {
    const clock = new ClusterClock(300)
    clock.atLeast(1_000)
    expect(clock.estimate(1, 60_000)).toBe(1_000)
    clock.count(1, 60_000)
    expect([clock.estimate(1, 60_040), clock.estimate(1, 90_000), clock.timeMs]).toEqual([1_040, 1_300, 1_000])
    expect(clock.estimate(2, 90_000)).toBe(1_000)
    clock.lostLeader()
    expect(clock.estimate(1, 90_000)).toBe(1_000)
    clock.count(1, 90_000)
    expect(clock.timeMs).toBe(1_000)
  })
})

/** The mean CPU time of a call, in microseconds. */
function cpuTimeOf(calls: number, call: () => void): number {
  const before = process.cpuUsage()
  for (let done = 0; done < calls; done++) call()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / calls
}

describe('the summary of a lease', () => {
  const lease = '0000000000000001'

  it('does not read all of its keys', () => {
    const rows = new Map([
      [leaseRow(lease), encodeLease({ ttlMs: 100, expiresAtMs: 500, isPrivate: false, account: '' })],
      ...Array.from(
        { length: 50_000 },
        (_, at) => [`${attachmentPrefix(leaseRow(lease))}k${at}`, ATTACHMENT_VALUE] as const,
      ),
    ])
    const { coordination } = new KvStateMachine(initialMeta(), rows)
    const inspected = { coordination, clusterVersion: 10, timeMs: 100 }
    expect(remainingOf(coordination, lease, 100)).toBe(400)
    expect(coordinationView(inspected).leases('', 100)).toEqual([
      { lease, account: '', ttlMs: 100, remainingMs: 400, keyCount: 50_000 },
    ])
    const summaryUs = cpuTimeOf(1_000, () => {
      remainingOf(coordination, lease, 100)
      coordinationView(inspected).leases('', 100)
    })
    const listingUs = cpuTimeOf(10, () => expect(coordinationView(inspected).lease(lease)!.keys.length).toBe(50_000))
    expect(summaryUs).toBeLessThan(listingUs / 4)
  })
})

describe('a page of leases', () => {
  it('has the next leases by id', () => {
    const ids = Array.from({ length: 5_000 }, (_, at) => (((at * 7_919) % 5_000) + 1).toString(16).padStart(16, '0'))
    const value = encodeLease({ ttlMs: 100, expiresAtMs: 500, isPrivate: false, account: '' })
    const { coordination } = new KvStateMachine(initialMeta(), new Map(ids.map((id) => [leaseRow(id), value])))
    const inOrder = ids.toSorted()
    for (const [from, max] of [
      [0, 1],
      [0, 7],
      [4_990, 100],
      [17, 1_001],
      [5_000, 5],
    ] as const) {
      const page = coordination.leases(from === 0 ? '' : inOrder[from - 1]!, max).map(({ lease }) => lease)
      expect(page).toEqual(inOrder.slice(from, from + max))
    }
    expect(coordination.leases()).toHaveLength(5_000)
  })
})

const txn = (success: readonly TxnOperation[], failure: readonly TxnOperation[] = []) =>
  ({ op: 'txn', compares: [], success, failure }) as const

const rejection = (command: ClientCommand, level: SpaceLevel, isQuorumLow: boolean, isHandoverExpected = false) =>
  spaceRejection(command, { level, isQuorumLow, isTransferExpected: isHandoverExpected, lowMembers: () => ['n1'] })

describe('the effect of a command on disk space', () => {
  const put = { op: 'put', key: 'k', value: new Uint8Array(1), contentType: '', condition: NO_CONDITION } as const
  const remove = { op: 'delete', key: 'k', condition: NO_CONDITION, wantsPrevious: false } as const

  it('a transaction adds data if any nested operation may', () => {
    const inner = txn([remove], [{ ...put, wantsPrevious: false }])
    expect(growthOf(txn([remove], [inner]))).toBe('adds')
    expect(growthOf(txn([remove], [txn([remove])]))).toBe('removes')
  })

  it('keep-alives, releases and compactions are accepted at every level', () => {
    const lease = '0000000000000001'
    const session = lease
    const commands: ClientCommand[] = [
      { op: 'lease-keep-alive', lease },
      { op: 'lease-revoke', lease },
      { op: 'session-keep-alive', session },
      { op: 'session-close', session },
      { op: 'unlock', kind: 'lock', name: 'l', token: 1 },
      { op: 'compact', revision: 1 },
    ]
    expect(commands.map((command) => rejection(command, 'critical', true))).toEqual(commands.map(() => undefined))
    expect(rejection(remove, 'low', true)).toBe(undefined)
    expect(rejection(remove, 'critical', false)).toMatchObject({ code: 'NO_SPACE' })
    const grant: ClientCommand = { op: 'lease-grant', lease, ttlMs: 1_000 }
    expect(rejection(grant, 'low', false)).toMatchObject({ code: 'NO_SPACE' })
    expect(rejection(grant, 'low', false, true)).toBe(undefined)
    expect(rejection(grant, 'low', true, true)).toMatchObject({ code: 'NO_SPACE' })
    expect(rejection(grant, 'critical', false, true)).toMatchObject({ code: 'NO_SPACE' })
    expect(rejection(grant, 'enough', true)).toMatchObject({ code: 'NO_SPACE' })
    expect(rejection(grant, 'enough', false)).toBe(undefined)
  })
})

function filled(
  entries: number,
  dataBytes: number,
  retain: { retainBytes: number; retainEntries: number },
): LogCompaction {
  const compaction = new LogCompaction(retain)
  for (let index = 1; index <= entries; index++) compaction.onAppended({ term: 1, index }, dataBytes)
  return compaction
}

describe('log compaction', () => {
  it('by count keeps at least the configured number of entries', () => {
    const compaction = filled(1_000, 10, { retainBytes: 1e12, retainEntries: 100 })
    const target = compaction.target(1_000)!
    expect(target.index).toBeLessThanOrEqual(900)
    expect(target.index).toBeGreaterThan(850)
    expect(compaction.target(1_000)).toBe(undefined)
  })

  it('by size keeps at least the configured number of bytes', () => {
    const target = filled(1_000, 1_000, { retainBytes: 100_000, retainEntries: 1e9 }).target(1_000)!
    expect(1_000 - target.index).toBeGreaterThanOrEqual(93)
    expect(1_000 - target.index).toBeLessThan(120)
  })

  it('never passes the durable state, or what a snapshot transfer needs', () => {
    expect(filled(1_000, 10, { retainBytes: 1e12, retainEntries: 100 }).target(500)!.index).toBeLessThanOrEqual(500)
    expect(filled(1_000, 10, { retainBytes: 1e12, retainEntries: 100 }).target(0)).toBe(undefined)
  })

  it('drops the marks of an overwritten suffix', () => {
    const compaction = filled(1_000, 10, { retainBytes: 1e12, retainEntries: 100 })
    for (let index = 500; index <= 1_000; index++) compaction.onAppended({ term: 2, index }, 10)
    const target = compaction.target(1_000)!
    expect(target.term).toBe(target.index >= 500 ? 2 : 1)
    expect(target.index).toBeGreaterThanOrEqual(500)
  })
})

describe('the marks of log compaction', () => {
  it('keep no reference to an entry, whose data may be part of a larger message', async () => {
    const compaction = new LogCompaction({ retainBytes: 1e12, retainEntries: 100 })
    const references = Array.from({ length: 200 }, (_, nth) => {
      const entry: LogEntry = { term: 1, index: nth + 1, kind: 'normal', data: Buffer.alloc(100) }
      compaction.onAppended(entry, entry.data.length)
      return new WeakRef(entry.data)
    })
    expect(await countHeld(references)).toBe(0)
    expect(Object.keys(compaction.target(200)!)).toEqual(['term', 'index'])
  })
})

class MemoryRegistry implements IncarnationRegistry {
  readonly own = 'a'.repeat(32)
  isRegistered = false
  readonly known = new Map<string, string>()
  markRegistered(): Promise<void> {
    this.isRegistered = true
    return Promise.resolve()
  }
  get(member: string): string | undefined {
    return this.known.get(member)
  }
  record(member: string, incarnation: string): Promise<void> {
    this.known.set(member, incarnation)
    return Promise.resolve()
  }
}

describe('the incarnation rule', () => {
  it('needs a majority of the others: none of 1 member, one of 1 other, two of 2, three of 4', () => {
    expect([0, 1, 2, 3, 4, 6].map(registrationsNeeded)).toEqual([0, 1, 2, 2, 3, 4])
  })

  it('a member participates only after enough others have registered it, and records that durably', async () => {
    const registry = new MemoryRegistry()
    const up = new Set(['n2'])
    const control = (to: string): Promise<unknown> =>
      up.has(to) ? Promise.resolve({ isRegistered: true }) : Promise.reject(new Error('down'))
    const registration = new IncarnationRegistration(registry, ['n2', 'n3'], { control }, silent)
    expect(await registration.ask()).toBe('waiting')
    expect(registry.isRegistered).toBe(false)
    up.delete('n2')
    up.add('n3')
    expect(await registration.ask()).toBe('registered')
    expect(registry.isRegistered).toBe(true)
  })

  it('one rejection is enough', async () => {
    const transport = { control: (to: string) => Promise.resolve({ isRegistered: to !== 'n3' }) }
    expect(
      await new IncarnationRegistration(new MemoryRegistry(), ['n2', 'n3', 'n4'], transport, silent).ask(),
    ).toEqual({ rejectedBy: 'n3' })
  })

  it('still holds for a sole initial member after others have joined', async () => {
    const registry = new MemoryRegistry()
    const transport = { control: () => Promise.reject(new Error('nobody answers')) }
    expect(await new IncarnationRegistration(registry, [], transport, silent).ask()).toBe('registered')
    expect(new IncarnationRegistration(registry, ['n2', 'n3'], transport, silent).isDone).toBe(true)
  })

  it('registers the first incarnation of a member, accepts it again, and rejects any other', async () => {
    const registry = new MemoryRegistry()
    expect(await registerIncarnation(registry, 'n2', '1'.repeat(32))).toEqual({ isRegistered: true })
    expect(await registerIncarnation(registry, 'n2', '1'.repeat(32))).toEqual({ isRegistered: true })
    expect(await registerIncarnation(registry, 'n2', '2'.repeat(32))).toEqual({ isRegistered: false })
    await expect(registerIncarnation(registry, 'n2', 'x')).rejects.toThrow('32 hex digits')
  })
})

const entriesAfter = (prev: EntryId, terms: readonly number[]): LogEntry[] =>
  terms.map((term, at) => ({ term, index: prev.index + at + 1, kind: 'normal', data: new Uint8Array() }))

describe('recovery', () => {
  const confState = { voters: ['n1'], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  function verdict(
    log: { prev: EntryId; terms: readonly number[]; term?: number; commitIndex?: number },
    applied: EntryId,
    pending?: EntryId,
    isAmnesiac = false,
  ) {
    const meta: KvMeta = {
      ...applied,
      clusterTimeMs: 0,
      revision: 1,
      compactRevision: 0,
      clusterVersion: 1,
      digest: { live: ZERO_HASH, history: ZERO_HASH },
      liveKeys: 0,
      lastToken: 0,
    }
    const storage = {
      recovered: {
        hardState: { term: log.term ?? 3, votedFor: 'n1', commitIndex: log.commitIndex ?? 0 },
        marker: undefined,
        tail: { prev: log.prev, entries: entriesAfter(log.prev, log.terms) },
      },
    } as unknown as RaftStorage
    const pendingMarker: SnapshotMeta | undefined = pending && { ...pending, confState }
    const states = {
      current: { meta, configuration: { confState, members: [] } },
      pendingMarker,
    } as unknown as StateStorage
    const { init, marker } = recover(storage, states, isAmnesiac, silent)
    return {
      standing: init.standing,
      base: init.base.index,
      kept: init.entries.length,
      commit: init.hardState.commitIndex,
      term: init.hardState.term,
      marker: marker?.index,
    }
  }

  it('a new node starts empty', () => {
    expect(verdict({ prev: { term: 0, index: 0 }, terms: [], term: 0 }, { term: 0, index: 0 })).toEqual({
      standing: 'full',
      base: 0,
      kept: 0,
      commit: 0,
      term: 0,
      marker: undefined,
    })
  })

  it('a log that contains the applied entry is intact, and the commit index never passes its end', () => {
    expect(verdict({ prev: { term: 0, index: 0 }, terms: [1, 1, 2], commitIndex: 9 }, { term: 1, index: 2 })).toEqual({
      standing: 'full',
      base: 0,
      kept: 3,
      commit: 3,
      term: 3,
      marker: undefined,
    })
  })

  it('a log without the applied entry makes the node an amnesiac, and restarts from the state', () => {
    expect(verdict({ prev: { term: 0, index: 0 }, terms: [1, 1] }, { term: 1, index: 5 })).toEqual({
      standing: 'amnesiac',
      base: 5,
      kept: 0,
      commit: 5,
      term: 3,
      marker: 5,
    })
  })

  it('a different term at the applied index also means lost entries', () => {
    expect(verdict({ prev: { term: 0, index: 0 }, terms: [1, 1, 1] }, { term: 2, index: 3 }).standing).toBe('amnesiac')
  })

  it('amnesia survives a restart until it is cleared', () => {
    expect(verdict({ prev: { term: 1, index: 5 }, terms: [] }, { term: 1, index: 5 }, undefined, true).standing).toBe(
      'amnesiac',
    )
  })

  it('an installation interrupted by a crash is finished, without amnesia', () => {
    expect(
      verdict({ prev: { term: 0, index: 0 }, terms: [1, 1] }, { term: 1, index: 5 }, { term: 1, index: 5 }),
    ).toEqual({ standing: 'full', base: 5, kept: 0, commit: 5, term: 3, marker: 5 })
  })

  it('a state older than the first entry of the log is unusable', () => {
    expect(verdict({ prev: { term: 2, index: 9 }, terms: [2] }, { term: 1, index: 5 })).toEqual({
      standing: 'stateless',
      base: 9,
      kept: 1,
      commit: 9,
      term: 3,
      marker: undefined,
    })
  })

  it('a node with such a state does not start if its log has lost entries', () => {
    const log = { prev: { term: 2, index: 9 }, terms: [2] }
    expect(() => verdict(log, { term: 1, index: 5 }, undefined, true)).toThrow('this data directory is unusable')
  })

  it('the term is at least that of the applied entry', () => {
    expect(verdict({ prev: { term: 0, index: 0 }, terms: [], term: 1 }, { term: 4, index: 5 }).term).toBe(4)
  })
})
