// Runs random logs, and compares the state machine with the reference model and replicas with each other. Local
// differences (the grouping of commands into entries, removed history, restarts, Map order) must not affect results.
// fast-check prints the seed.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { addHash } from '../support/hash-sums.ts'
import type { Command } from '../../src/api/commands.ts'
import type { CommandResult, KeyEntry } from '../../src/api/command-results.ts'
import { decodeResult, encodeResult } from '../../src/api/codec/result-codec.ts'
import { recordHash, rowHash } from '../../src/kv/digest.ts'
import { decodeVersions } from '../../src/kv/history/retained-versions.ts'
import { seekFromPointer, seekFromRecord, type SeekStep } from '../../src/kv/history/skip-list.ts'
import { hashToHex, ZERO_HASH, type Hash64 } from '../../src/lib/hash.ts'
import {
  EXPIRY_PREFIX,
  expiryOf,
  expiryRow,
  numberOfTimerRow,
  readTimer,
  timeOfExpiryRow,
  TIMER_PREFIX,
  timerId,
  timerNumberOf,
} from '../../src/kv/tables/timer-rows.ts'
import { ByteReader } from '../../src/lib/bytes.ts'
import type { KvMeta } from '../../src/kv/types.ts'
import { anyCommand, crowdedCommand, KEYS, LEASES, SESSIONS, timedCommand } from './command-samples.ts'
import { Model } from './model.ts'
import { Replica } from './replica.ts'

interface Step {
  readonly commands: readonly Command[]
  readonly elapsedMs: number
  /**
   * The position of the `expire` command in the entry. Other commands may run between its creation and its execution.
   */
  readonly due: 'nowhere' | 'first' | 'last'
  readonly isRestarting: boolean
}

const mixedLog = fc.array(
  fc.record<Step>({
    commands: fc.array(anyCommand, { minLength: 1, maxLength: 8 }),
    elapsedMs: fc.oneof(fc.constant(0), fc.nat({ max: 30 }), fc.constant(600_000)),
    due: fc.constantFrom('nowhere', 'first', 'last'),
    isRestarting: fc.boolean(),
  }),
  { maxLength: 12 },
)

/** Raises the version to 8 in the middle of an entry, and lets waiters become silent. */
const crowdedLog = fc
  .array(
    fc.record<Step>({
      commands: fc.array(crowdedCommand, { minLength: 2, maxLength: 6 }),
      elapsedMs: fc.constantFrom(0, 1, 5_000, 10_000, 15_000, 16_000),
      due: fc.constantFrom('nowhere', 'first', 'last'),
      isRestarting: fc.boolean(),
    }),
    { minLength: 12, maxLength: 16 },
  )
  .map((steps) =>
    steps.map((step, at): Step => {
      if (at > 1) return step
      return Object.assign({}, step, {
        commands: step.commands.toSpliced(2, 0, { op: 'raise-version', version: 7 + at }),
      })
    }),
  )

/**
 * Raises the version to 10 in the first entry, whose keys still get leases in memory. Most logs then raise it to 11 in
 * the middle of an entry, often with keys that are already overdue.
 */
const timedLog = fc
  .tuple(
    fc.nat({ max: 8 }),
    fc.array(
      fc.record<Step>({
        commands: fc.array(timedCommand, { minLength: 1, maxLength: 5 }),
        elapsedMs: fc.constantFrom(0, 0, 1, 5_000, 10_000, 10_001),
        due: fc.constantFrom('nowhere', 'nowhere', 'nowhere', 'first', 'last'),
        isRestarting: fc.boolean(),
      }),
      { minLength: 8, maxLength: 16 },
    ),
  )
  .map(([raisedAt, steps]) =>
    steps.map((step, at): Step => {
      const commands = [...step.commands]
      if (at === raisedAt) commands.splice(1, 0, { op: 'raise-version', version: 11 })
      if (at === 0) commands.unshift({ op: 'raise-version', version: 10 })
      return Object.assign({}, step, { commands })
    }),
  )

const log = fc.oneof(mixedLog, crowdedLog, timedLog, timedLog)

/** A replayed result is decoded from bytes, so the array type of its values must not matter. */
const asDecoded = (result: CommandResult): CommandResult => decodeResult(encodeResult(result))

const expiryRowsOf = (replica: Replica): string[] =>
  [...replica.state.rows().keys()].filter((row) => row.startsWith(EXPIRY_PREFIX))

/** The commands that a leader would propose for what has expired. */
function commandsOf({ commands, due }: Step, replica: Replica, nowMs: number): readonly Command[] {
  if (due === 'nowhere') return commands
  const leases = expiryRowsOf(replica)
    .filter((row) => timeOfExpiryRow(row) <= nowMs)
    .map((row) => timerId(numberOfTimerRow(row)))
  const timers = leases.length === 0 ? undefined : ({ op: 'expire-timers', leases } as const)
  const expire = [replica.coordination.due(nowMs), timers].filter((command) => command !== undefined)
  return due === 'first' ? [...expire, ...commands] : [...commands, ...expire]
}

/** Looks up a key at a revision through the skip list. */
function readAt(replica: Replica, key: string, revision: number): KeyEntry | undefined {
  const pointer = replica.state.peek(key)
  let step: SeekStep = pointer === undefined ? { kind: 'absent' } : seekFromPointer(pointer, revision)
  while (step.kind === 'read') step = seekFromRecord(replica.state.record(step.at)!, revision)
  if (step.kind === 'absent') return undefined
  const { value, contentType, createRevision, at, version, lease } = replica.state.record(step.at)!
  return { key, value: value!, contentType, createRevision, modRevision: at.revision, version, lease }
}

/** Checks that each retained version exists and was current for the recorded revisions. */
function expectPast(replica: Replica, model: Model, key: string): void {
  for (const { at, end } of decodeVersions(replica.state.peek(key)?.retained)) {
    // A tombstone that was replaced in its own revision was never current.
    if (end <= model.state.forgottenBelow || end === at.revision) continue
    const record = replica.state.record(at)!
    for (const revision of [at.revision, end - 1]) expect(model.at(revision).get(key)?.value).toEqual(record.value)
    // A retained deletion replaces a value with no entry at all.
    expect(model.at(end).get(key)?.modRevision ?? end).toBe(end)
  }
}

function liveSum(replica: Replica): Hash64 {
  let sum = ZERO_HASH
  for (const key of replica.state.keys()) {
    const pointer = replica.state.peek(key)!
    if (!pointer.isTombstone) sum = addHash(sum, recordHash(replica.state.record(pointer.at)!))
  }
  for (const [key, value] of replica.state.rows()) sum = addHash(sum, rowHash(key, value))
  return sum
}

/** The rows of timers match the model, their index, their totals and the pointers of their keys. */
function expectTimers(replica: Replica, model: Model): void {
  const { timerTotals } = replica.coordination
  const rows = [...replica.state.rows()].filter(([row]) => row.startsWith('t'))
  const timers = rows
    .filter(([row]) => row.startsWith(TIMER_PREFIX))
    .map(([row, value]) => ({ number: numberOfTimerRow(row), timer: readTimer(new ByteReader(value)) }))
  expect(
    new Map(
      timers.map(({ number, timer }) => [
        timerId(number),
        { key: timer.key, ttlMs: timer.ttlMs, expiresAtMs: expiryOf(timer, timerTotals) },
      ]),
    ),
  ).toEqual(model.timers)
  expect(expiryRowsOf(replica)).toEqual(timers.map(({ number, timer }) => expiryRow(timer.expiresAtMs, number)).sort())
  expect(timerTotals.count).toBe(timers.length)
  expect(timerTotals.digest).toEqual(rows.reduce((sum, [row, value]) => addHash(sum, rowHash(row, value)), ZERO_HASH))
  for (const { key, lease } of model.live.values())
    expect(replica.state.peek(key)!.timer).toBe(model.state.leases.get(lease)?.isTimer && timerNumberOf(lease))
}

function expectSide(replica: Replica, model: Model): void {
  const { coordination } = replica.machine
  const { places, passedOver, sessions, live } = model.state
  const { timers } = model
  const leases = new Map([...model.state.leases].filter(([id]) => !timers.has(id)))
  expectTimers(replica, model)
  expect(coordination.leases()).toEqual(
    [...leases]
      .map(([lease, { ttlMs, expiresAtMs }]) => {
        const keys = [...live.values()].filter((entry) => entry.lease === lease).map(({ key }) => key)
        return { lease, account: '', ttlMs, expiresAtMs, keyCount: keys.length, keys: keys.sort() }
      })
      .sort((a, b) => (a.lease < b.lease ? -1 : 1)),
  )
  for (const id of SESSIONS) expect(coordination.session(id)?.expiresAtMs).toBe(sessions.get(id)?.expiresAtMs)
  for (const id of LEASES) expect(coordination.lease(id)?.expiresAtMs).toBe(leases.get(id)?.expiresAtMs)
  const silences: number[] = []
  for (const kind of ['lock', 'election'] as const) {
    for (const name of ['l', 'm']) {
      const [holder, ...queue] = places.filter(({ lock }) => lock === `${kind} ${name}`)
      if (holder?.silentAtMs !== undefined) silences.push(holder.silentAtMs)
      const shown = [holder, ...queue, ...passedOver.filter(({ lock }) => lock === `${kind} ${name}`)].map(
        (place) => place && { token: place.token, lease: place.lease, owner: place.owner, value: place.value },
      )
      const actual = coordination.lock(kind, name)
      expect([actual.holder, ...actual.queue]).toEqual(shown)
    }
  }
  const expiries = [...leases.values(), ...sessions.values()].map(({ expiresAtMs }) => expiresAtMs).concat(silences)
  expect(coordination.nextExpiryMs).toBe(expiries.length === 0 ? undefined : Math.min(...expiries))
}

const counters = (meta: KvMeta): KvMeta => ({ ...meta, index: 0, term: 0 })

/**
 * Private lease ids, purge results and the order of idempotency keys depend on the log index, and a restore on the
 * version before its entry.
 */
function isIndependent(command: Command): boolean {
  const text = JSON.stringify(command, (_key, value: unknown) => (typeof value === 'bigint' ? String(value) : value))
  return (
    command.op !== 'purge' &&
    command.op !== 'begin-life' &&
    !/ttlMs"/i.test(text) &&
    !('dedup' in command && command.dedup?.kind === 'key')
  )
}

describe('a random log', () => {
  test('gives the same results, changes, state and history as the model, also across restarts', async () => {
    await fc.assert(
      fc.property(log, fc.boolean(), (log, isRemoving) => {
        const model = new Model()
        const replica = new Replica()
        let nowMs = 0
        for (const step of log) {
          nowMs += step.elapsedMs
          const commands = commandsOf(step, replica, nowMs)
          expect(replica.entry(commands, nowMs).map(asDecoded)).toEqual(model.entry(commands, nowMs).map(asDecoded))
          expectSide(replica, model)
          if (isRemoving) replica.state.removeHistory(replica.meta.compactRevision)
          if (step.isRestarting) replica.restart()
        }
        expect(replica.meta).toMatchObject({
          index: log.length,
          revision: model.revision,
          compactRevision: model.compactRevision,
          liveKeys: model.live.size,
          lastToken: model.state.lastToken,
        })
        expect(
          replica.changes.map(({ record }) => [
            record.key,
            record.at.revision,
            record.at.sub,
            record.value,
            record.lease,
          ]),
        ).toEqual(
          model.state.changes.map(({ key, revision, sub, entry, ended }) => [
            key,
            revision,
            sub,
            entry?.value,
            entry?.lease ?? ended,
          ]),
        )
        expect(hashToHex(replica.meta.digest.live)).toBe(hashToHex(liveSum(replica)))
        for (let revision = Math.max(1, model.compactRevision); revision <= model.revision; revision++) {
          for (const key of KEYS)
            expect(readAt(replica, key, revision), `${key} at ${revision}`).toEqual(model.at(revision).get(key))
        }
        for (const key of KEYS) expectPast(replica, model, key)
      }),
      { numRuns: 600 },
    )
  })

  test('gives the same state on a replica that restarts anywhere and fills its Maps in another order', async () => {
    await fc.assert(
      fc.property(log, (log) => {
        const plain = new Replica()
        let restored = new Replica()
        let nowMs = 0
        for (const step of log) {
          nowMs += step.elapsedMs
          const commands = commandsOf(step, plain, nowMs)
          expect(commandsOf(step, restored, nowMs)).toEqual(commands)
          const { length } = plain.changes
          expect(restored.entry(commands, nowMs)).toEqual(plain.entry(commands, nowMs))
          expect(restored.changes).toEqual(plain.changes.slice(length))
          expect(restored.lockChanges).toEqual(plain.lockChanges)
          expect(restored.meta).toEqual(plain.meta)
          expect([...restored.state.rows()]).toEqual([...plain.state.rows()])
          restored.state.removeHistory(restored.meta.compactRevision)
          restored = new Replica(restored.state.reversed(), restored.meta)
          plain.lockChanges.length = 0
        }
      }),
      { numRuns: 100 },
    )
  })

  test('gives equal replicas however its commands are grouped into entries', async () => {
    await fc.assert(
      fc.property(fc.array(fc.array(anyCommand, { minLength: 1, maxLength: 6 }), { maxLength: 10 }), (log) => {
        const entries = log.map((commands) => commands.filter(isIndependent)).filter(({ length }) => length > 0)
        const [batched, single, whole] = [new Replica(), new Replica(), new Replica()]
        const results: CommandResult[] = entries.flatMap((commands) => batched.entry(commands))
        expect(entries.flat().map((command) => single.do(command))).toEqual(results)
        expect(whole.entry(entries.flat())).toEqual(results)
        for (const other of [single, whole]) {
          expect(other.changes).toEqual(batched.changes)
          expect(counters(other.meta)).toEqual(counters(batched.meta))
          expect([...other.state.rows()]).toEqual([...batched.state.rows()])
        }
      }),
      { numRuns: 60 },
    )
  })
})
