// How a node breaks down the latency of a write into phases.
import { expect, it } from 'vitest'
import { DriverMetrics } from '../../src/node/driver/driver-metrics.ts'
import { SlowEntryReporter } from '../../src/node/writes/slow-entry-reporter.ts'
import { WriteTiming, WritePhaseHistograms } from '../../src/node/writes/write-timing.ts'

/** The duration of each phase of a write that began at time 0. A phase can occur twice. */
function stagesOf(timing) {
  const times = { wait: 0, log: 0, quorum: 0, apply: 0 }
  let atMs = 0
  for (const { name, untilMs } of timing.stages()) {
    times[name] += Math.max(0, untilMs - atMs)
    atMs = Math.max(atMs, untilMs)
  }
  return times
}

it('counts waiting for the previous log write as disk time', () => {
  const measures = new DriverMetrics()
  measures.onLogged(7, -100, 400)
  measures.onCommitted(7, 5)
  measures.applied(7)
  measures.onLogged(8, 400, 420)
  measures.onCommitted(8, 450)
  const timing = new WriteTiming(8, true, 400, measures.applied(8), 451)
  expect(stagesOf(timing)).toEqual({ wait: 0, log: 420, quorum: 30, apply: 1 })
})

it('does not wait for its own disk when a majority is faster', () => {
  const measures = new DriverMetrics()
  measures.onCommitted(8, 12)
  const timing = new WriteTiming(8, true, 10, measures.applied(8), 13)
  expect(stagesOf(timing)).toEqual({ wait: 10, log: 2, quorum: 0, apply: 1 })
})

it('on a follower reports when the leader accepted the write and when it was committed', () => {
  const measures = new DriverMetrics()
  measures.onLogged(8, 11, 300)
  measures.onCommitted(8, 30)
  const timing = new WriteTiming(8, false, 10, measures.applied(8), 31)
  expect(stagesOf(timing)).toEqual({ wait: 10, log: 0, quorum: 20, apply: 1 })
  const stages = new WritePhaseHistograms()
  stages.observe(timing, 3)
  expect([stages.log.sumMs, stages.quorum.sumMs, stages.apply.sumMs]).toEqual([0, 60, 3])
  expect(stages.quorum.counts.reduce((sum, count) => sum + count)).toBe(3)
})

it('keeps round-trip times only while it leads', () => {
  const measures = new DriverMetrics()
  measures.onRoundTrip('b', 2)
  expect(measures.roundTrips.get('b').sumMs).toBe(2)
  measures.onRoleChange({ role: 'follower', term: 2, leaderId: 'b' }, 0)
  expect(measures.roundTrips.size).toBe(0)
})

const batchOf = (...members) => ({ groups: members.map((member) => ({ tag: { member } })) })

it('reports slow entries with writes from other members, and drops its proposals when deposed', () => {
  const measures = new DriverMetrics()
  const clock = { now: () => 900 }
  const reports = []
  const observer = { slowMs: 200, reportEntry: (entry) => void reports.push(entry) }
  const entryReports = new SlowEntryReporter(clock, 'a', observer, (id) => `name of ${id}`)
  for (const index of [1, 2, 3, 4]) measures.onProposed({ index, openedAtMs: index === 3 ? 800 : 100, atMs: 810 })
  measures.onCommitted(4, 890)
  entryReports.onApplied(1, batchOf('a', 'b', 'b'), measures.applied(1))
  entryReports.onApplied(2, batchOf('a'), measures.applied(2))
  entryReports.onApplied(3, batchOf('b'), measures.applied(3))
  measures.onRoleChange({ role: 'follower', term: 2, leaderId: 'b' }, 0)
  entryReports.onApplied(4, batchOf('b'), measures.applied(4))
  expect(reports).toMatchObject([{ index: 1, members: ['name of b'], startedAtMs: 100, endedAtMs: 900 }])
  expect(measures.leaderChanges).toBe(1)
})
