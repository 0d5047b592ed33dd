// runOnce: one completion for each slot, also beside applications that write the markers themselves, and the removal of
// old markers.
import { once } from 'node:events'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Client, ClientError, op } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { LOCAL, RealCluster } from '../support/real-cluster.ts'
import { SEED } from '../support/seed.ts'

const nothing = () => {}
const marker = (atMs) => ({ runOnce: true, rememberMs: 1, atMs })
const outcomeOf = (promise) => promise.catch((error) => error)
const DAY_MS = 86_400_000

async function start(nodes = 1) {
  const cluster = await testCluster({ nodes, realTime: false, seed: 1 })
  onTestFinished(() => cluster.close())
  return { cluster, anna: cluster.client(), ben: cluster.client() }
}

/** The protocol of the cron recipe, which applications have copied. */
const recipe = (client, job, slot, run) =>
  client.withLock(`cron/${job}`, async (lock) => {
    if ((await client.get(`cron/${job}/${slot}`)) !== undefined) return false
    await run(lock)
    await client.put(`cron/${job}/${slot}`, 'done', { fence: lock })
    return true
  })

async function slotsOf(client) {
  const slots = []
  for await (const { keyText } of client.list('cron/job/')) slots.push(keyText.slice('cron/job/'.length))
  return slots
}

test('a slot runs once among overlapping calls and the recipe, whichever is first', async () => {
  const { anna, ben } = await start()
  const calls = [(...call) => anna.runOnce(...call), (...call) => recipe(ben, ...call)]
  for (const [slot, order] of [calls, calls.toReversed()].entries()) {
    const run = vi.fn()
    const others = []
    run.mockImplementation(() => void others.push(...order.map((call) => call('job', slot, run))))
    expect([await order[0]('job', slot, run), await Promise.all(others)]).toEqual([true, [false, false]])
    expect(run).toHaveBeenCalledOnce()
  }
})

test('a job that throws is left to the next caller', async () => {
  const { anna, ben } = await start()
  const failure = new Error('failed')
  await expect(anna.runOnce('job', 1, () => Promise.reject(failure))).rejects.toBe(failure)
  const fence = { name: 'another lock', token: 1 }
  await expect(anna.runOnce('job', 1, () => anna.put('k', '', { fence }))).rejects.toMatchObject({
    details: { reason: 'fenced' },
  })
  expect(await ben.runOnce('job', 1, nothing)).toBe(true)
})

test('a job that keeps failing with a retryable error is reported once, backs off, and can be aborted', async () => {
  const { cluster, anna } = await start()
  const run = vi.fn().mockRejectedValue(new ClientError('TIMEOUT', 'slow', { outcome: 'unknown', retryable: true }))
  const [onProblem, controller] = [vi.fn(), new AbortController()]
  const result = anna.runOnce('job', 1, run, { onProblem, signal: controller.signal }).catch((error) => error)
  await cluster.advance('10s')
  controller.abort()
  expect(await result).toMatchObject({ code: 'ABORTED', outcome: 'unknown' })
  expect(run.mock.calls.length).toSatisfy((calls) => calls > 5 && calls < 30)
  expect(onProblem.mock.calls).toMatchObject([[{ message: 'the job "job" for the slot 1 is run again: slow' }]])
})

test('a job whose lock is released by force runs again', async () => {
  const { anna, ben } = await start()
  const release = async () => ben.revokeLease((await ben.lockInfo('cron/job')).holder.lease)
  const run = vi.fn().mockImplementationOnce(release)
  expect(await anna.runOnce('job', 1, run, { onProblem: nothing })).toBe(true)
  expect(run).toHaveBeenCalledTimes(2)
})

test.for([nothing, () => Promise.reject(new Error('failed'))])(
  'a job that always loses its lock runs three times',
  async (end) => {
    const { cluster, anna, ben } = await start()
    const run = vi.fn(async ({ signal }) => {
      await ben.revokeLease((await ben.lockInfo('cron/job')).holder.lease)
      await once(signal, 'abort')
      return end()
    })
    const result = outcomeOf(anna.runOnce('job', 1, run, { onProblem: nothing }))
    await cluster.advance('2m')
    expect(run).toHaveBeenCalledTimes(3)
    expect(await result).toMatchObject({
      retryable: false,
      outcome: 'unknown',
      message: expect.stringContaining('ttlMs'),
    })
  },
)

test('a lagging node neither hides a new marker nor shows a deleted one', async () => {
  const { cluster, anna } = await start(3)
  const readers = Array.from({ length: 6 }, () => cluster.client({ readFrom: 'any' }))
  const runAll = async (slotOf) => {
    const results = Promise.all(
      readers.map((client, at) => client.runOnce('job', slotOf(at), nothing, { onProblem: nothing })),
    )
    await cluster.advance('2m')
    return results
  }
  await runAll((at) => at)
  await cluster.partition('follower')
  await anna.deleteRange({ prefix: 'cron/' })
  expect(await runAll((at) => at)).not.toContain(false)
  for (const slot of 'abcdef') expect((await runAll(() => slot)).filter(Boolean)).toHaveLength(1)
})

/** Ben holds the lock until `release` is called. */
async function blocked() {
  const started = await start()
  const lock = await started.ben.lock('cron/job')
  return { ...started, release: () => lock.release() }
}

describe('concurrent calls of one client', () => {
  test('take one position in the queue, whatever their slots, and skip a completed slot immediately', async () => {
    const { cluster, anna, ben, release } = await blocked()
    await ben.put('cron/job/done', '')
    const run = vi.fn()
    const calls = Array.from({ length: 2_000 }, (_, at) => anna.runOnce('job', at % 20, run))
    await cluster.settled()
    expect(await anna.runOnce('job', 'done', run)).toBe(false)
    expect(await anna.withLock('other', async () => (await ben.lockInfo('cron/job')).queue.length)).toBe(1)
    await release()
    expect([(await Promise.all(calls)).filter(Boolean).length, run.mock.calls.length]).toEqual([20, 20])
  })

  test('each run their own function after a failure, until one succeeds', async () => {
    const { anna } = await start()
    const failures = [new Error('first'), new Error('second')]
    const bodies = [...failures.map((failure) => () => Promise.reject(failure)), nothing, nothing]
    const calls = bodies.map((body) => outcomeOf(anna.runOnce('job', 1, body)))
    expect(await Promise.all(calls)).toEqual([...failures, true, false])
  })

  test('do not each take the lock to learn that their slot is done', async () => {
    const { anna } = await start()
    const withLock = vi.spyOn(anna, 'withLock')
    await Promise.all(Array.from({ length: 50 }, () => anna.runOnce('job', 1, nothing)))
    expect(withLock).toHaveBeenCalledTimes(2)
  })

  test('wait for a hung job only until it has lost its lock', async () => {
    const { cluster, anna } = await start()
    const [hanging, run] = [Promise.withResolvers(), vi.fn()]
    const calls = [() => hanging.promise, run, run].map((body) => anna.runOnce('job', 1, body, { onProblem: nothing }))
    await cluster.advance('1m')
    expect(run).not.toHaveBeenCalled()
    await cluster.isolate(anna)
    await cluster.advance('30s')
    await cluster.heal()
    await cluster.advance('30s')
    expect(run).toHaveBeenCalledOnce()
    hanging.resolve()
    expect(await Promise.all(calls)).toEqual([false, true, false])
  })

  test.for([0, 1, 2, 3])('continue if call %i is aborted, and never run its function', async (aborted) => {
    const { cluster, anna, release } = await blocked()
    const [controller, ran] = [new AbortController(), []]
    const calls = ['a', 'a', 'b', 'b'].map((slot, at) =>
      outcomeOf(
        anna.runOnce('job', slot, () => ran.push(at), { signal: at === aborted ? controller.signal : undefined }),
      ),
    )
    await cluster.settled()
    controller.abort()
    expect(await calls[aborted]).toMatchObject({ code: 'ABORTED', outcome: 'not-applied' })
    await release()
    expect((await Promise.all(calls)).toSpliced(aborted, 1).map(String).sort()).toEqual(['false', 'true', 'true'])
    expect(ran).not.toContain(aborted)
  })

  test('continue if a job stops because its own call is aborted', async () => {
    const { anna } = await start()
    const controller = new AbortController()
    const { signal } = controller
    const first = outcomeOf(anna.runOnce('job', 1, () => (controller.abort(), signal.throwIfAborted()), { signal }))
    expect([await anna.runOnce('job', 1, nothing), await first]).toEqual([true, signal.reason])
  })

  test.for(['shutdown', 'close'])('stop waiting for a hung job after %s', async (method) => {
    const { cluster, anna } = await start()
    vi.spyOn(process, 'emitWarning').mockImplementation(nothing)
    onTestFinished(() => void vi.restoreAllMocks())
    await anna.runOnce('job', 'done', nothing)
    const [, ...calls] = [1, 1, 2, 3].map((slot) => outcomeOf(anna.runOnce('job', slot, () => new Promise(nothing))))
    await cluster.settled()
    void anna[method]()
    calls.push(outcomeOf(anna.runOnce('job', 'done', nothing)))
    expect((await Promise.all(calls)).map(({ code }) => code)).toEqual(Array(4).fill('CLOSED'))
  })
})

test('a job that releases its own lock fails instead of running again', async () => {
  const { anna } = await start()
  const failure = new Error('failed')
  await expect(anna.runOnce('job', 1, (lock) => lock.release())).rejects.toThrow('must not release its lock')
  await expect(anna.runOnce('job', 1, (lock) => lock.release().then(() => Promise.reject(failure)))).rejects.toBe(
    failure,
  )
})

test('a job that is interrupted by close has an unknown outcome', async () => {
  const { anna } = await start()
  vi.spyOn(process, 'emitWarning').mockImplementationOnce(nothing)
  onTestFinished(() => void vi.restoreAllMocks())
  await expect(anna.runOnce('job', 1, () => anna.close())).rejects.toMatchObject({ code: 'CLOSED', outcome: 'unknown' })
})

test.for([
  ['may not write', ['read', 'lock'], nothing, 'PERMISSION_DENIED', 403],
  [
    'loses its token',
    ['read', 'write', 'lock'],
    (admin, id) => admin.auth.change({ revoke: [id] }),
    'UNAUTHENTICATED',
    401,
  ],
] as const)('a job whose account %s has an unknown outcome', async ([, allow, act, code, status]) => {
  const { cluster, anna } = await start()
  vi.spyOn(process, 'emitWarning').mockImplementation(nothing)
  onTestFinished(() => void vi.restoreAllMocks())
  const admin = cluster.client({ token: (await anna.auth.init()).token })
  const roles = { jobs: { grants: [{ prefix: 'cron/', allow }] } }
  await admin.auth.change({ mode: 'enforce', roles, accounts: { jobs: { roles: ['jobs'] } } })
  const { token, id } = await admin.auth.createToken('jobs')
  const client = cluster.client({ token })
  const own = await outcomeOf(client.put('other', ''))
  await expect(client.runOnce('job', 1, () => Promise.reject(own))).rejects.toBe(own)
  const run = vi.fn(() => act(admin, id))
  const error = await outcomeOf(client.runOnce('job', 1, run))
  expect(error).toMatchObject({ code, status, outcome: 'unknown', message: expect.stringContaining('has run') })
  expect(run).toHaveBeenCalledOnce()
})

test('an outage that the lock survives does not repeat the job', async () => {
  const { cluster, anna } = await start()
  const run = vi.fn(() => cluster.isolate(anna))
  const result = anna.runOnce('job', 1, run, { ttlMs: 60_000, timeoutMs: 1_000 })
  await cluster.advance('10s')
  await cluster.heal()
  await cluster.advance('10s')
  expect([await result, run.mock.calls.length]).toEqual([true, 1])
})

test('others wait while a job hangs, until its machine is lost', async () => {
  const { cluster, anna, ben } = await start()
  const [hanging, run] = [Promise.withResolvers(), vi.fn()]
  const first = anna.runOnce('job', 1, () => hanging.promise)
  await cluster.settled()
  const second = ben.runOnce('job', 1, run)
  await cluster.advance('2m')
  expect(run).not.toHaveBeenCalled()
  await cluster.isolate(anna)
  await cluster.advance('1m')
  expect(await second).toBe(true)
  await cluster.heal()
  hanging.resolve()
  await cluster.advance('10s')
  expect(await first).toBe(false)
})

test('a shutdown lets a job record its completion', async () => {
  const { anna, ben } = await start()
  let shutdown: Promise<boolean>
  expect(await anna.runOnce('job', 1, () => void (shutdown = anna.shutdown()))).toBe(true)
  expect([await shutdown, await ben.runOnce('job', 1, nothing)]).toEqual([true, false])
})

test.for(['', 'a/', NaN, new Date(0)])('the slot %j is rejected', async (slot) => {
  const { anna } = await start()
  await expect(anna.runOnce('job', slot, nothing)).rejects.toMatchObject({ code: 'BAD_PARAMETER' })
})

describe('a marker', () => {
  test('stays for as long as its slot is requested without rememberMs, and with Infinity', async () => {
    const { cluster, anna } = await start()
    await anna.runOnce('job', 'forever', nothing, { rememberMs: Infinity })
    await anna.runOnce('job', 'requested', nothing, { rememberMs: 4 * DAY_MS })
    const [requested, fixed] = [vi.fn(), vi.fn()]
    for (let day = 0; day < 12; day++) {
      await anna.runOnce('job', `day ${day}`, nothing, { rememberMs: DAY_MS })
      await anna.runOnce('job', 'requested', requested)
      await anna.runOnce('job', 'fixed', fixed, { rememberMs: 7 * DAY_MS })
      await cluster.advance(DAY_MS)
    }
    expect([requested.mock.calls.length, fixed.mock.calls.length]).toEqual([0, 2])
    const renewed = await anna.get('cron/job/requested')
    expect([renewed.version, renewed.text()]).toEqual([6, '{"runOnce":true,"rememberMs":345600000}'])
    expect((await anna.get('cron/job/forever')).text()).toBe('{"runOnce":true,"rememberMs":9007199254740991}')
  })

  test('is not renewed over a concurrent write, and its call still resolves', async () => {
    const { cluster, anna, ben } = await start()
    await anna.runOnce('job', 1, nothing)
    await cluster.advance(4 * DAY_MS)
    const onProblem = vi.fn()
    const calls = [anna, ben].map((client) => client.runOnce('job', 1, nothing, { onProblem }))
    expect([await Promise.all(calls), onProblem.mock.calls]).toEqual([[false, false], []])
    expect((await anna.get('cron/job/1')).version).toBe(2)
  })

  test('of the application is never changed, however similar it is', async () => {
    const { cluster, anna } = await start()
    const own = '{"runOnce":true,"rememberMs":1}'
    const values = ['null', `${own}\n`, `\ufeff${own}`, '{"rememberMs":1,"runOnce":true}', own.replace('true', 'false')]
    values.push(...['-1', '1.5', '1.0', '"1"', '1,"atMs":null', '1,"by":"me"'].map((text) => own.replace('1', text)))
    for (const [slot, value] of values.entries()) await anna.put(`cron/job/${slot}`, value)
    const { revision } = await anna.put(`cron/job/${values.length}`, own, { ttlMs: DAY_MS })
    await cluster.advance('1h')
    for (const slot of await slotsOf(anna)) expect(await anna.runOnce('job', slot, nothing)).toBe(false)
    await anna.runOnce('job', 'new', nothing)
    expect((await anna.diff({ prefix: 'cron/' }, { since: revision })).keys).toHaveLength(1)
  })

  test('outlives its client, a restart and a compaction, and is removed after its own time', async () => {
    const { cluster, anna, ben } = await start()
    await anna.runOnce('job', 'week', nothing, { rememberMs: 7 * DAY_MS })
    await anna.runOnce('job', 'month', nothing, { rememberMs: 30 * DAY_MS })
    await anna.close()
    await cluster.restart('n1')
    await cluster.advance(7 * DAY_MS - 60_000)
    await ben.runOnce('job', 'x', nothing, { rememberMs: 1 })
    expect([await slotsOf(ben), await ben.leases()]).toEqual([['month', 'week', 'x'], []])
    await ben.compact(ben.lastRevision)
    await cluster.advance('2m')
    await ben.runOnce('job', 'y', nothing, { rememberMs: 7 * DAY_MS })
    expect(await slotsOf(ben)).toEqual(['month', 'y'])
  })

  test('without rememberMs is removed only if it is a week old, and its job has more than 100,000', async () => {
    const { cluster, anna } = await start()
    const run = (slot, options) => anna.runOnce('job', slot, nothing, options)
    for (const slot of ['a', 'b', 'c']) await run(slot)
    await run('expired', { rememberMs: 1_000 })
    await cluster.advance('1d')
    await run('d')
    await cluster.advance(6 * DAY_MS + 60_000)
    const fill = (from, count) =>
      anna
        .txn()
        .then(...Array.from({ length: count }, (_, at) => op.put(`cron/job/x${from + at}`, '')))
        .commit()
    await Promise.all([fill(0, 95), ...Array.from({ length: 999 }, (_, at) => fill(100 * (at + 1), 100))])
    const keptAfter = async (slot, options) => {
      // Restarts the search for old markers.
      await anna.delete('cron/job/')
      await run(slot, options)
      return (await anna.page({ from: 'cron/job/a', to: 'cron/job/w' })).entries.map(({ key }) => key.slice(9)).join('')
    }
    expect(await keptAfter('y1', { rememberMs: DAY_MS })).toBe('abcd')
    expect(await keptAfter('y2')).toBe('bcd')
    await fill(100_000, 10)
    expect(await keptAfter('y3')).toBe('d')
  })

  test('with the default of 0.13.0 stays until it is older than the rememberMs of a call, or its job has too many', async () => {
    const { cluster, anna } = await start()
    await anna.putJson('cron/job/old', { runOnce: true, rememberMs: 7 * DAY_MS })
    await cluster.advance('8d')
    const isKept = async (slot, rememberMs) =>
      (await anna.runOnce('job', slot, nothing, { rememberMs })) && (await slotsOf(anna)).includes('old')
    expect([await isKept(1), await isKept(2, Infinity), await isKept(3, 20 * DAY_MS)]).toEqual([true, true, true])
    await cluster.advance('13d')
    expect([await isKept(4), await isKept(5, 20 * DAY_MS)]).toEqual([true, false])
  })

  test('is removed in any order of slots, behind any number of other keys, and never early', async () => {
    const { cluster, anna, ben } = await start()
    const prng = new Prng(SEED)
    const foreign = Array.from({ length: 250 }, (_, at) => `${at % 10}é${at}`)
    await Promise.all(foreign.map((slot) => ben.put(`cron/job/${slot}`, 'done')))
    const slots = []
    for (let run = 0; run < 50; run++) {
      slots.push(`${prng.below(10)}é-${run}`)
      await anna.runOnce('job', slots.at(-1), nothing, { rememberMs: 20_000 })
      const kept = new Set(await slotsOf(ben))
      expect([...foreign, ...slots.slice(-21)].filter((slot) => !kept.has(slot))).toEqual([])
      expect(slots.slice(0, -25).filter((slot) => kept.has(slot))).toEqual([])
      await cluster.advance('1s')
    }
  })

  test("is kept if only the leader's clock says that it is old", async () => {
    const cluster = await RealCluster.start({ bin: LOCAL, nodes: 1 })
    onTestFinished(() => cluster.close())
    await using client = new Client({ endpoints: cluster.urls })
    await client.putJson('cron/job/ahead', marker(Date.now() + DAY_MS))
    await client.putJson('cron/job/old', marker(Date.now()))
    await client.putJson('cron/job/behind', { ...marker(0), rememberMs: DAY_MS })
    let slot = 0
    await expect.poll(() => client.runOnce('job', slot++, nothing).then(() => slotsOf(client))).not.toContain('old')
    expect(await slotsOf(client)).toEqual(expect.arrayContaining(['ahead', 'behind']))
    await client.runOnce('job', 'behind', nothing)
    expect((await client.get('cron/job/behind')).text()).toMatch(
      /^\{"runOnce":true,"rememberMs":86400000,"atMs":\d{13}\}$/,
    )
  })
})
