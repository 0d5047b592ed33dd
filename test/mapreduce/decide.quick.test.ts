// Tests the master's scheduling decisions for given pool states.
import * as fc from 'fast-check'
import { beforeEach, expect, test } from 'vitest'
import { decide } from '../../src/mapreduce/decide.ts'
import { namesOf } from '../../src/mapreduce/pool.ts'
import { PoolState } from '../../src/mapreduce/pool-state.ts'

const names = namesOf({ id: 'pool' })
const JOB = { phase: 'running', module: 'm', out: 'o', work: 'w', maps: 2, reducers: 1, attempts: 2 }

let state
let revision
beforeEach(() => {
  state = new PoolState({ id: 'pool' })
  revision = 0
})

function put(key, value) {
  const text = JSON.stringify(value)
  state.apply(key, { revision: ++revision, text: () => text, json: () => JSON.parse(text) })
  return revision
}
const worker = (id, slots = 1, url) => put(names.worker(id), { host: 'h', pid: 1, slots, url })
const give = (task, id) => put(names.given('j', task, id), { attempt: `${task}-${id}` })
const done = (task, ms = 10, url) => put(names.done('j', task), { attempt: '1-1', count: 5, ms, url })
const failed = (task, attempt, id, isFinal = false) =>
  put(names.failed('j', task, attempt), { worker: id, message: 'map threw', isFinal })

/** Formats decisions as text, such as `give map-00000 to a`. */
const decisions = (runningMs = () => 0) =>
  decide(state, runningMs).map(({ kind, job, task, worker: id, instead = [], error }) =>
    [kind, task?.name ?? job.id, id && `to ${id}`, instead.length > 0 && `instead of ${instead.join()}`, error]
      .filter(Boolean)
      .join(' '),
  )

test('assigns map tasks to free workers, then reduce tasks, then finishes the job', () => {
  put(names.job('j'), JOB)
  expect(decisions()).toEqual([])
  worker('a')
  expect(decisions()).toEqual(['give map-00000 to a'])
  worker('b', 3)
  expect(decisions()).toEqual(['give map-00000 to b', 'give map-00001 to b'])
  done('map-00000')
  give('map-00001', 'a')
  expect(decisions()).toEqual([])
  done('map-00001')
  state.apply(names.given('j', 'map-00001', 'a'), undefined, true)
  expect(decisions()).toEqual(['give reduce-00000 to b'])
  done('reduce-00000')
  expect(decisions()).toEqual(['finish j'])
})

test('finishes a job whose reduce tasks are done, even if a map output was lost since', () => {
  put(names.job('j'), JOB)
  worker('a')
  done('map-00000')
  done('reduce-00000')
  expect(decisions()).toEqual(['finish j'])
})

test('reassigns the task of a dead worker and revokes its assignment', () => {
  put(names.job('j'), JOB)
  worker('a')
  worker('b')
  give('map-00000', 'a')
  give('map-00001', 'b')
  expect(decisions()).toEqual([])
  state.apply(names.worker('a'), undefined, true)
  worker('c')
  expect(decisions()).toEqual(['give map-00000 to c instead of a'])
})

test("forgets a dead worker's map outputs while a reduce task may still need them", () => {
  put(names.job('j'), JOB)
  worker('a', 1, 'http://a')
  worker('b', 1, 'http://b')
  done('map-00000', 10, 'http://a')
  done('map-00001', 10, 'http://b')
  expect(decisions()).toEqual(['give reduce-00000 to a'])
  state.apply(names.worker('a'), undefined, true)
  expect(decisions()).toEqual(['forget map-00000'])
  // After a pause, the worker has a new lease but the same address.
  worker('c', 1, 'http://a')
  expect(decisions()).toEqual(['give reduce-00000 to b'])
  state.apply(names.worker('c'), undefined, true)
  done('reduce-00000')
  expect(decisions()).toEqual(['finish j'])
})

test('assigns a straggler to one more worker when no other task is waiting', () => {
  put(names.job('j'), { ...JOB, maps: 3 })
  worker('a')
  worker('b')
  done('map-00000', 4_000)
  const slow = give('map-00001', 'a')
  const runningMs = (attempt) => (attempt === slow ? 9_000 : 0)
  expect(decisions(runningMs)).toEqual(['give map-00002 to b'])
  done('map-00002', 4_000)
  expect(decisions(() => 7_000)).toEqual([])
  expect(decisions(runningMs)).toEqual(['give map-00001 to b'])
  give('map-00001', 'b')
  worker('c')
  expect(decisions(runningMs)).toEqual([])
})

test('runs a task that has lost two workers on two at once when no other task is waiting', () => {
  put(names.job('j'), { ...JOB, maps: 1 })
  for (const id of ['c', 'b', 'a']) worker(id)
  give('map-00000', 'b')
  put(names.tries('j', 'map-00000'), 2)
  expect(decisions()).toEqual([])
  put(names.tries('j', 'map-00000'), 3)
  expect(decisions()).toEqual(['give map-00000 to a'])
  failed('map-00000', '1', 'c')
  expect(decisions()).toEqual([])
})

test('retries a failed task on another worker, and fails the job after the last attempt', () => {
  put(names.job('j'), { ...JOB, maps: 1 })
  worker('a', 5)
  worker('b')
  failed('map-00000', '1', 'a')
  expect(decisions()).toEqual(['give map-00000 to b'])
  failed('map-00000', '2', 'b')
  expect(decisions()).toEqual(['fail j map threw; it was tried 2 times, on worker a and worker b'])
})

test('a failed task waits for a busy worker, and returns to the first one only if no other remains', () => {
  put(names.job('j'), JOB)
  worker('a')
  worker('b')
  give('map-00001', 'b')
  failed('map-00000', '1', 'a')
  expect(decisions()).toEqual([])
  state.apply(names.worker('b'), undefined, true)
  expect(decisions()).toEqual(['give map-00000 to a'])
})

test('a task that waits for a worker does not prevent a second attempt of the straggler there', () => {
  put(names.job('j'), { ...JOB, maps: 3 })
  worker('a')
  worker('b')
  failed('map-00000', '1', 'a')
  give('map-00001', 'b')
  done('map-00002')
  expect(decisions(() => 60_000)).toEqual(['give map-00001 to a'])
})

test('a job finishes under any schedule if it has more attempts than broken workers', async () => {
  const slots = fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 1, maxLength: 3 })
  await fc.assert(
    fc.property(slots, slots, fc.iterator(fc.nat(), { minLength: Infinity }), (healthy, broken, choices) => {
      const choose = (items) => items[choices.next().value % items.length]
      state = new PoolState({ id: 'pool' })
      put(names.job('j'), { ...JOB, maps: 8, reducers: 3, attempts: broken.length + 1 })
      for (const [at, count] of healthy.entries()) worker(`healthy${at}`, count)
      for (const [at, count] of broken.entries()) worker(`broken${at}`, count)
      const running = new Set()
      while (decisions()[0] !== 'finish j') {
        for (const decision of decide(state, () => choose([0, 60_000]))) {
          expect(decision.kind).toBe('give')
          give(decision.task.name, decision.worker)
          running.add(decision)
        }
        const ended = choose([...running])
        running.delete(ended)
        state.apply(names.given('j', ended.task.name, ended.worker), undefined, true)
        if (ended.worker.startsWith('healthy')) done(ended.task.name)
        else failed(ended.task.name, String(revision), ended.worker)
      }
    }),
  )
})

test('does not retry a permanent failure', () => {
  put(names.job('j'), JOB)
  failed('map-00001', '1', 'a', true)
  expect(decisions()).toEqual(['fail j map threw'])
})

test('fails the job if a task keeps crashing its workers', () => {
  put(names.job('j'), JOB)
  put(names.tries('j', 'map-00000'), 30)
  expect(decisions()[0]).toMatch(/^fail j the task map-00000 was assigned 30 times, but its workers exited/)
})

test('leaves preparing jobs alone, ends cancelled jobs, and deletes the tasks of a dead submitter', () => {
  worker('a')
  put(names.job('j'), { ...JOB, phase: 'preparing' })
  put(names.pieces('j', 'map-00000'), [['file', 0, 1]])
  expect(decisions()).toEqual([])
  put(names.job('j'), { ...JOB, phase: 'cancelled' })
  expect(decisions()).toEqual(['fail j it was cancelled'])
  put(names.job('j'), { ...JOB, phase: 'cancelled', error: 'no space' })
  expect(decisions()).toEqual(['fail j no space'])
  state.apply(names.job('j'), undefined, true)
  expect(decisions()).toEqual(['clear j'])
  state.apply(names.pieces('j', 'map-00000'), undefined, true)
  expect(state.jobs.size).toBe(0)
})
