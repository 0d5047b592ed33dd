// Tests how npm run mutate schedules and judges generated mutants, with scripted test runs.
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Findings } from '../../../scripts/mutate/findings.ts'
import { RunLog } from '../../../scripts/mutate/run-log.ts'
import { Schedule } from '../../../scripts/mutate/schedule.ts'
import { Trial } from '../../../scripts/mutate/trial.ts'

const runReaching = (reached) => ({
  tests: [
    { id: 'first', ms: 1, reached: [] },
    { id: 'second', ms: 1, reached },
  ],
  reachedOutsideTests: [],
  reachedWhileLoading: [],
  pool: 'unit',
  hooksMs: 0,
})

async function outcomesOf(mutants, fails, { kind = 'failed', hidden = '', loaded = [] } = {}) {
  let runs = 0
  const run = async ({ active, tests, pool }) => ({
    ...runReaching(mutants.filter((id) => id !== hidden || pool === undefined)),
    failure: fails({ active, tests, pool, runs: ++runs }) ? { kind, started: tests } : undefined,
  })
  const kinds = {}
  const baseline = { ...runReaching(mutants), reachedWhileLoading: loaded }
  for await (const [id, outcome] of new Trial(run, { path: 'file' }, baseline).outcomesOf(mutants))
    kinds[id] = outcome.kind
  return { ...kinds, runs }
}

const failsInNewProcess = ({ active, pool }) => active.length > 0 && pool === undefined

it.each([
  ['with the mutant', 'caught', ({ active }) => active.length > 0, {}],
  ['always', 'unreliable', () => true, {}],
  ['without an earlier test', 'passed', ({ tests }) => !tests.includes('first'), {}],
  ['once, by a timeout', 'passed', ({ runs }) => runs === 1, { kind: 'timed out' }],
  ['once', 'passed', ({ runs }) => runs === 1, {}],
  ['in a used process', 'passed', ({ pool }) => pool !== undefined, {}],
  ['with a mutant that a used process does not reach', 'caught', failsInNewProcess, { hidden: 'a' }],
  ['with a mutant that acts while loading', 'caught', failsInNewProcess, { loaded: ['a'] }],
])('a test that fails %s gives the outcome %s', async (_, a, fails, options) => {
  expect(await outcomesOf(['a'], fails, options)).toMatchObject({ a })
})

it('a group passes in one run, except for mutants that it did not reach', async () => {
  expect(await outcomesOf(['a', 'b'], () => false)).toEqual({ a: 'passed', b: 'passed', runs: 1 })
  expect(await outcomesOf(['a', 'b'], ({ active }) => active.join() === 'b', { hidden: 'b' })).toMatchObject({
    b: 'caught',
  })
})

it('only the mutant that fails alone is caught', async () => {
  const outcomes = await outcomesOf(['a', 'b', 'c'], ({ active }) => active.length > 1 || active.includes('b'))
  expect(outcomes).toMatchObject({ a: 'passed', b: 'caught', c: 'passed' })
})

it('a group that fails is bisected with only the failing test', async () => {
  const mutants = 'abcdefghi'.split('')
  const baseline = { ...runReaching(mutants), tests: ['long', 'short'].map((id) => ({ id, ms: 1, reached: mutants })) }
  for (const culprit of mutants) {
    const longRuns = []
    const run = async ({ active, tests }) => {
      if (tests.includes('long')) longRuns.push(active.length)
      return { ...baseline, failure: active.includes(culprit) ? { kind: 'failed', started: tests } : undefined }
    }
    const caught = []
    for await (const [id, { kind }] of new Trial(run, { path: 'file' }, baseline).outcomesOf(mutants))
      if (kind !== 'passed') caught.push(id)
    expect([caught, longRuns]).toEqual([[culprit], [9, 8]])
  }
})

it('likely survivors are active during a baseline, unless the file is near an untried mutant', () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-findings-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const mutants = ['a', 'unreached'].map((id) => ({ id, file: id, location: { start: { line: 1 }, end: { line: 1 } } }))
  const tests = '0123456789'.split('').map((path) => ({ path, version: path, distances: new Map([['f', 1]]) }))
  const findings = new Findings(directory, mutants, tests)
  const schedule = new Schedule(new Map(mutants.map((mutant) => [mutant, tests])), findings)
  const shared = []
  for (let step; (step = schedule.take()); schedule.finish(step, 0)) {
    if (step.kind === 'baseline') findings.addBaseline(step.test, runReaching(['a']))
    else findings.addOutcome('a', step.test, { kind: 'passed' })
    if (step.passengers.length > 0) shared.push(step.test.path)
  }
  expect(shared).toEqual(['8', '9'])
})

it('a test is overdue after its own limit', () => {
  const log = new RunLog((id) => (id === 'a' ? 70 : 5), 0)
  const events = Buffer.from('{"kind":"loaded"}\n{"kind":"started","id":"a","name":"é"}\n')
  log.read(events.subarray(0, -4), 10)
  expect([log.isOverdue(15), log.isOverdue(16)]).toEqual([false, true])
  for (const now of [12, 50]) log.read(events, now)
  expect([log.isOverdue(82), log.isOverdue(83)]).toEqual([false, true])
})

it('distant survivors share runs, and a later run tries them only on changed tests', () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-findings-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const mutants = Object.entries({ a: 1, b: 21, near: 20, caught: 90, unreached: 130 }).map(([id, line]) => ({
    id,
    file: 'f',
    location: { start: { line }, end: { line } },
  }))
  function trialsOf(versions) {
    const tests = versions.map((version) => ({ path: version, version, distances: new Map([['f', 1]]) }))
    const findings = new Findings(directory, mutants, tests)
    const schedule = new Schedule(new Map(mutants.map((mutant) => [mutant, tests])), findings)
    const trials = []
    for (let step; (step = schedule.take()); schedule.finish(step, 0)) {
      if (step.kind === 'baseline') findings.addBaseline(step.test, runReaching(['a', 'b', 'near', 'caught']))
      else {
        const ids = step.mutants.map(({ id }) => id)
        for (const id of ids) findings.addOutcome(id, step.test, { kind: id === 'caught' ? id : 'passed', failure: {} })
        trials.push(`${step.test.path}: ${ids.join()}`)
      }
    }
    expect(
      schedule
        .statuses()
        .map(({ verdict }) => verdict)
        .join(),
    ).toBe('survived,survived,survived,caught,not covered')
    return trials
  }
  expect(trialsOf('vwxyz'.split(''))).toContain('z: a,b')
  appendFileSync(join(directory, 'passes.jsonl'), '\n["incompl')
  expect(trialsOf([...'vwxy'.split(''), 'z2'])).toEqual(['z2: a,b', 'z2: near'])
  expect(trialsOf([...'vwxy'.split(''), 'z2'])).toEqual([])
})
