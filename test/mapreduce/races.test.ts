// Tests the conditional writes of masters, workers and submitters, with a change that they have not seen yet.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { campaign } from '../../src/mapreduce/master.ts'
import { PoolState } from '../../src/mapreduce/pool-state.ts'
import { namesOf } from '../../src/mapreduce/pool.ts'
import { AttemptReporter } from '../../src/mapreduce/reports.ts'
import { submitJob } from '../../src/mapreduce/submit.ts'
import { testCluster } from '../../src/testing/index.ts'
import { temporaryDirectory } from '../backup/schedule/test-source.ts'
import { outcomesOfRace } from '../support/races.ts'

const names = namesOf({ id: 'pool' })
const [JOB, WORKER] = [names.job('job'), names.worker('w')]
const [MAPPED, REDUCED] = ['map-00000', 'reduce-00000'].map((task) => names.done('job', task))
const GIVEN = names.given('job', 'reduce-00000', 'w')
const RUNNING = { phase: 'running', maps: 1, reducers: 1, attempts: 3, work: 'work', out: 'out' }
const DONE = { attempt: '1-1', count: 1, ms: 1 }

/** `state` has the records, and does not follow later changes. */
async function start(records = {}) {
  const cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  onTestFinished(() => cluster.close())
  const pool = { id: 'pool', folder: temporaryDirectory(), client: cluster.client({ followAdvertised: false }) }
  const [rival, state] = [cluster.client({ followAdvertised: false }), new PoolState(pool)]
  for (const [key, record] of Object.entries(records)) {
    await rival.putJson(key, record)
    state.apply(key, await rival.get(key))
  }
  const changedSince = async (since) => (await rival.diff({ prefix: JOB }, { since })).keys.map(({ key }) => key)
  return { pool, rival, state, changedSince }
}

const RIVALS = {
  'nothing happens': async () => {},
  'the job changes': ({ rival }) => rival.putJson(JOB, { ...RUNNING, phase: 'done' }),
  'the worker leaves': ({ rival }) => rival.delete(WORKER),
  'the map task finishes': ({ rival }) => rival.putJson(MAPPED, { ...DONE, attempt: '2-1' }),
  'the reduce task finishes': ({ rival }) => rival.putJson(REDUCED, { ...DONE, attempt: '2-1' }),
  'the task is assigned again': ({ rival }) => rival.putJson(GIVEN, { attempt: '2-1' }),
  'the lock is lost': async ({ rival, pool }) => {
    await rival.revokeLease((await rival.lockInfo(names.master)).holder.lease)
    vi.spyOn(pool.client, 'lock').mockRejectedValue(NEXT_TERM)
  },
}
const NEXT_TERM = new Error('the master campaigns again')

test.each([
  [
    'assigns a task',
    { [JOB]: RUNNING, [WORKER]: { slots: 1 } },
    ['the job changes', 'the worker leaves', 'the map task finishes', 'the lock is lost'],
  ],
  [
    'forgets a lost output',
    { [JOB]: RUNNING, [MAPPED]: { ...DONE, url: 'gone' } },
    ['the map task finishes', 'the lock is lost'],
  ],
  ['closes a job', { [JOB]: { ...RUNNING, phase: 'cancelled' } }, ['the job changes', 'the lock is lost']],
  ['cancels a job whose result is missing', { [JOB]: RUNNING, [REDUCED]: DONE }, ['the job changes']],
  ['clears an abandoned job', { [MAPPED]: DONE }, ['the lock is lost']],
])('a master %s only if its view is still true', async (_, records, events) => {
  for (const event of ['nothing happens', ...events]) {
    const world = await start(records)
    const [stop, mirror] = [new AbortController(), { revision: 0 }]
    // The master waits for its mirror, acts once, and waits again.
    const after = async () => {
      if (mirror.revision > 0) return stop.abort()
      await RIVALS[event](world)
      mirror.revision = Infinity
    }
    const view = { state: world.state, mirror, changes: { after } }
    await campaign(world.pool, view, stop.signal).catch((error) => expect(error).toBe(NEXT_TERM))
    expect((await world.changedSince(world.rival.lastRevision)).length > 0, event).toBe(event === 'nothing happens')
  }
})

test.each([
  ['done', REDUCED, ['the task is assigned again', 'the reduce task finishes']],
  ['failed', GIVEN, ['the task is assigned again']],
  ['released', GIVEN, ['the task is assigned again']],
  ['lost', MAPPED, ['the task is assigned again', 'the map task finishes']],
])("a worker's report %s counts only if its view is still true", async (report, key, events) => {
  for (const event of ['nothing happens', ...events]) {
    const world = await start({ [JOB]: RUNNING, [MAPPED]: DONE, [GIVEN]: { attempt: '1-1' } })
    const job = world.state.jobs.get('job')
    const [map, task] = [job.tasks.get('map-00000'), job.tasks.get('reduce-00000')]
    const details = {
      done: [DONE],
      failed: [{ message: '' }],
      released: [],
      lost: [[{ task: map.name, revision: map.done.revision }]],
    }
    await RIVALS[event](world)
    await new AttemptReporter(world.pool)[report](
      { job, task, given: task.given.get('w') },
      ...details[report],
      new AbortController().signal,
    )
    expect((await world.changedSince(world.rival.lastRevision)).includes(key), event).toBe(event === 'nothing happens')
  }
})

test('a job whose preparation has expired does not start', async () => {
  const outcomes = await outcomesOfRace(async (race) => {
    const { pool, rival } = await start()
    writeFileSync(join(pool.folder, 'job.mjs'), 'export function map() {}\nexport function reduce() {}')
    let hasExpired = false
    await race(
      () => submitJob(pool, { module: 'job.mjs', files: [], out: 'out', reducers: 1, attempts: 1 }),
      async () => {
        const [record] = (await rival.page({ prefix: names.prefix })).entries
        hasExpired = record?.lease !== undefined
        if (hasExpired) await rival.revokeLease(record.lease)
      },
    )
    return { hasExpired, jobs: await rival.count({ prefix: names.prefix }) }
  })
  expect(outcomes).toEqual([
    { hasExpired: false, jobs: 1 },
    { hasExpired: true, jobs: 0 },
  ])
})
