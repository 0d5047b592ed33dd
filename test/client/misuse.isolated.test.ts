// Calls that compile but lose writes: a strict client rejects them, and any other client warns once for each kind.
import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { op, when } from '../../src/client/index.ts'
import { deferred } from '../../src/lib/deferred.ts'
import { testCluster } from '../../src/testing/index.ts'

const warnings = []
const onWarning = (warning) => warnings.push(warning)
process.on('warning', onWarning)
afterAll(() => void process.off('warning', onWarning))

let cluster
let strict
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  strict = cluster.client({ strict: true })
  warnings.length = 0
  return () => cluster.close()
})

const PUT = op.put('k', 'x')
const GET = op.get('k')
const MISSING = when('k').isAbsent

/** Each function calls `extend`, ignores the builder that it returns, and commits the one that `commit` returns. */
const ignoring =
  (extend, commit = (txn) => txn) =>
  (client) => {
    const txn = client.txn()
    extend(txn)
    return commit(txn).commit()
  }

const beforeReady = (write) => async (client) => {
  const watcher = client.watch({ prefix: 'k' })
  onTestFinished(() => watcher.close())
  await write(client)
}

/** Every method that takes `fence`, and those of them that also take a condition. */
const CONDITIONAL = [
  (client, options) => client.put('k', '1', options),
  (client, options) => client.putJson('k', 1, options),
  (client, options) => client.delete('k', options),
  (client, options) => client.add('k', 1, options),
  (client, options) => client.append('k', '1', options),
]
const FENCED = [
  ...CONDITIONAL,
  (client, options) => client.deleteRange({ prefix: 'k', ...options }),
  (client, options) => client.txn().then(PUT).commit(options),
  (client, options) => client.transaction((tx) => tx.put('k', 'x'), options),
]

const MISTAKES = {
  REPLACED_OPERATIONS: [
    (client) => client.txn().then(PUT).then(GET).commit(),
    (client) => client.txn().else(PUT).if(MISSING).else(GET).commit(),
  ],
  UNUSED_BUILDER: [
    ignoring((txn) => [txn.then(PUT), txn.then(PUT)]),
    ignoring((txn) => txn.if(MISSING).then(PUT)),
    ignoring(
      (txn) => txn.if(MISSING),
      (txn) => txn.then(PUT),
    ),
    ignoring(
      (txn) => txn.then(PUT),
      (txn) => txn.else(GET),
    ),
  ],
  LATE_WRITE: [(tx) => tx.put('k', 'x'), (tx) => tx.putJson('k', 1), (tx) => tx.delete('k')].map(
    (write) => async (client) => write(await client.transaction((tx) => tx)),
  ),
  PENDING_READ: [
    (client) =>
      client.transaction((tx) => {
        tx.put('k', 'debit')
        void tx.get('expiring')
      }),
  ],
  EXPLICIT_COMMIT: [(client) => client.transaction((tx) => (tx.put('k', 'x'), tx.commit()))],
  BYPASSED_TRANSACTION: [
    (client) => client.transaction(async (tx) => tx.putJson('k', await client.getJson('expiring'))),
    ...CONDITIONAL.map((write) => (client) => client.transaction(() => write(client))),
  ],
  UNDEFINED_BOUND: [
    { from: 'a', to: undefined },
    { from: undefined, to: 'z' },
  ].flatMap((range) => [
    (client) => client.deleteRange(range),
    (client) => client.txn().then(op.deleteRange(range)).commit(),
  ]),
  UNDEFINED_REVISION: [
    ...CONDITIONAL.map((write) => (client) => write(client, { ifRevision: undefined })),
    (client) => client.put('k', 'x', { ifRevision: undefined, ifAbsent: false }),
    (client) => client.revert('k', { to: 1, ifRevision: undefined }),
  ],
  UNDEFINED_FENCE: FENCED.map((write) => (client) => write(client, { fence: undefined })),
  WATCH_NOT_READY: [
    ...CONDITIONAL.map(beforeReady),
    beforeReady((client) => client.counter('k').add()),
    beforeReady((client) => client.txn().then(PUT).commit()),
    beforeReady((client) => client.transaction((tx) => tx.put('k', 'x'))),
  ],
  LOSSY_JSON: [
    ...[Promise.resolve(1), new Map([[1, 2]]), new Set([1]), { deep: [new Error('x')] }, { stock: NaN }].map(
      (value) => (client) => client.putJson('k', value),
    ),
    (client) => client.txn().then(op.putJson('k', new Map())).commit(),
    (client) => client.transaction((tx) => tx.putJson('k', new Set())),
  ],
  DROPPED_TTL: [
    (client) => client.transaction(async (tx) => tx.putJson('expiring', (await tx.getJson('expiring')) + 1)),
    async (client) => client.put('expiring', '2', { ifUnchanged: await client.get('expiring') }),
  ],
  NAME_NOT_TEXT: [(client) => client.semaphore(undefined, 1), (client) => client.readWriteLock(7)],
  IGNORED_OPTION: [
    (client) => client.deleteRange({ prefix: 'k' }, { fence: { name: 'lock', token: 1 } }),
    (client) => client.transaction((tx) => tx.delete('k', { ifRevision: 1 })),
    (client) => client.counter('k').add(1, { fence: { name: 'lock', token: 1 } }),
    (client) => client.counter('k').value({ timeoutMs: '5000' }),
  ],
}

describe.each(Object.entries(MISTAKES))('%s', (kind, mistakes) => {
  if (kind !== 'WATCH_NOT_READY' && kind !== 'BYPASSED_TRANSACTION')
    it('fails in a strict client, which writes nothing', async () => {
      const { revision } = await strict.put('expiring', '1', { ttlMs: 60_000 })
      for (const mistake of mistakes) {
        const call = async () => mistake(strict)
        await expect(call(), String(mistake)).rejects.toMatchObject({
          code: 'BAD_PARAMETER',
          details: { misuse: kind },
        })
      }
      expect((await strict.page()).revision).toBe(revision)
      expect(warnings).toEqual([])
    })

  it("proceeds in any other client, with one warning that has the caller's location", async () => {
    for (const mistake of mistakes) {
      const client = cluster.client()
      await client.put('expiring', '1', { ttlMs: 60_000 })
      await client.delete('k')
      await mistake(client)
    }
    await nextTurn()
    expect(warnings).toMatchObject([
      { code: `QUORATE_${kind}`, message: expect.stringMatching(/\(at .*misuse[.\w]*\.test\.ts:\d+:\d+\)$/) },
    ])
  })
})

const withdraw = async (tx) => {
  tx.putJson('balance', (await tx.getJson('balance')) - 10)
  await tx.commit()
}

it('a transaction that calls commit is applied once, and keeps its fence', async () => {
  const client = cluster.client()
  await client.putJson('balance', 100)
  await client.transaction(withdraw)
  await expect(client.transaction(withdraw, { fence: { name: 'lock', token: 1 } })).rejects.toThrow('lock')
  expect(await client.getJson('balance')).toBe(90)
})

describe('a strict client accepts', () => {
  it('builders that are shared, prepared in advance or reassigned', async () => {
    const base = strict.txn().if(MISSING)
    const [write, read] = [base.then(PUT), base.then(GET)]
    await read.commit()
    await write.commit()
    await write.commit()
    await write.else(GET).commit()
    await write.commit()
    let txn = strict.txn()
    for (const key of ['a', 'b']) txn = txn.if(when(key).isAbsent)
    const outcome = await txn.then(GET).then(GET, write.nested()).commit()
    expect(outcome.results).toHaveLength(2)
  })

  it('an undefined revision beside another condition', async () => {
    const entry = await strict.get('k')
    await expect(strict.put('k', 'x', { ifRevision: entry?.revision, ifAbsent: !entry })).resolves.toBeDefined()
  })

  it('values whose JSON has {} or null, and loses nothing', async () => {
    const value = { empty: {}, none: null, list: [], at: new Date(0), text: '{} null', bytes: Buffer.alloc(0) }
    await strict.putJson('k', value)
    expect(await strict.getJson('k')).toEqual(JSON.parse(JSON.stringify(value)))
  })

  it('a write that keeps or deliberately removes a TTL', async () => {
    await strict.put('k', '1', { ttlMs: 60_000 })
    const { lease } = await strict.get('k')
    await strict.transaction(async (tx) => tx.put('k', '2', { lease: (await tx.get('k'))?.lease }))
    expect(await strict.get('k')).toMatchObject({ lease })
    await strict.put('k', '3', { ifUnchanged: await strict.get('k'), lease: undefined })
    expect(await strict.get('k')).toMatchObject({ lease: undefined })
  })

  it('a late write after the function of a transaction has failed', async () => {
    let late
    const failing = (tx) => {
      late = tx
      throw new Error('one of several steps failed')
    }
    await expect(strict.transaction(failing)).rejects.toThrow('several steps')
    expect(() => late.put('k', 'x')).not.toThrow()
  })

  it('writes beside a watch that cannot miss them, or that other code has opened', async () => {
    const watchers = [{ prefix: 'other' }, { key: 'k', initial: true }, { key: 'k', revision: 1 }].map((options) =>
      strict.watch(options),
    )
    await strict.put('k', '1')
    watchers.push(strict.watch({ key: 'k' }))
    await expect(strict.put('k', '2')).resolves.toBeDefined()
    for (const watcher of watchers) watcher.close()
  })
})

describe.each([true, false])('ifUnchanged, with sessions: %s', (sessions) => {
  it('lets one of several concurrent writers succeed, whether or not the key exists', async () => {
    const client = cluster.client({ strict: true, sessions })
    for (const [at, write] of CONDITIONAL.entries())
      for (const exists of [false, true]) {
        await (exists ? client.put('k', '1') : client.delete('k'))
        const ifUnchanged = await client.get('k')
        const outcomes = await Promise.allSettled([1, 2, 3].map(() => write(client, { ifUnchanged })))
        // Deleting a missing key changes nothing.
        const failures = at === 2 && !exists ? [] : ['PRECONDITION_FAILED', 'PRECONDITION_FAILED']
        expect(
          outcomes.flatMap(({ reason }) => reason?.code ?? []),
          String(write),
        ).toEqual(failures)
      }
  })
})

it('isUnchanged compares with the result of get', async () => {
  const commit = async (entry) => (await strict.txn().if(when('k').isUnchanged(entry)).then(PUT).commit()).succeeded
  expect([await commit(undefined), await commit(undefined)]).toEqual([true, false])
  const entry = await strict.get('k')
  expect([await commit(entry), await commit(entry)]).toEqual([true, false])
  expect(() => when('other').isUnchanged(entry)).toThrow('the entry of another key')
  expect(() => when('k').isUnchanged(strict.get('k'))).toThrow('the awaited result of get')
  await expect(strict.put('k', 'x', { ifUnchanged: entry, ifExists: true })).rejects.toThrow('at most one condition')
})

describe("a watch's ready", () => {
  it.each([{}, { initial: true }, { revision: 1 }])('precedes a write that the watch delivers: %o', async (options) => {
    await using watcher = strict.watch({ key: 'k', ...options })
    await watcher.ready
    const { revision } = await strict.put('k', 'x')
    for await (const event of watcher) if (event.kind === 'put') return expect(event.revision).toBe(revision)
  })

  it('rejects with the reason, but is never an unhandled rejection', async () => {
    await strict.put('k', '1')
    await strict.compact((await strict.put('k', '2')).revision)
    const [compacted, closed] = [strict.watch({ key: 'k', revision: 1 }), strict.watch({ key: 'k' })]
    closed.close()
    await cluster.settled()
    await nextTurn()
    await expect(compacted.ready).rejects.toMatchObject({ code: 'COMPACTED' })
    await expect(closed.ready).rejects.toMatchObject({ code: 'ABORTED' })
  })
})

it('a mirror marks the last change of each listing and transaction', async () => {
  const put = (...keys) =>
    strict
      .txn()
      .then(...keys.map((key) => op.put(`m/${key}`, 'x')), PUT)
      .commit()
  await put('b', 'a')
  await using mirror = strict.mirror({ prefix: 'm/', keysOnly: true })
  const seen = []
  mirror.onChange(({ keyText, isComplete }) =>
    seen.push(isComplete ? [keyText, mirror.size, mirror.revision] : keyText),
  )
  await mirror.ready
  const { revision } = await put('c', 'd')
  await strict.delete('m/a')
  await cluster.settled()
  expect(seen).toEqual(['m/a', ['m/b', 2, revision - 1], 'm/c', ['m/d', 4, revision], ['m/a', 3, revision + 1]])
  expect([...mirror.keys()]).toEqual(['m/b', 'm/c', 'm/d'])
  expect([...mirror.values()].map((entry) => entry.text())).toEqual(['', '', ''])
})

/** Starts a candidate whose function returns when the test resolves its call. */
async function lead(options = {}) {
  const [calls, problems] = [[], []]
  const work = (leadership) => {
    calls.push({ leadership, ...deferred() })
    return calls.at(-1).promise
  }
  const onProblem = ({ message }) => problems.push(message)
  const candidacy = strict.election('e').lead('me', work, { ttlMs: 3_000, onProblem, ...options })
  await cluster.advance(100)
  return { candidacy, calls, problems }
}

async function depose({ signal }) {
  await strict.revokeLease((await strict.leases())[0].id)
  while (!signal.aborted) await cluster.advance(100)
}

describe("a leader's function", () => {
  it('is called again as soon as the previous call has returned', async () => {
    const { calls, problems } = await lead()
    await depose(calls[0].leadership)
    await cluster.advance(9_000)
    expect([calls.length, await strict.election('e').leader()]).toEqual([1, undefined])
    calls[0].resolve()
    await cluster.advance(200)
    expect([calls.length, problems]).toEqual([2, []])
  })

  it('is called again with a report if the previous call hangs', async () => {
    const { calls, problems } = await lead()
    await depose(calls[0].leadership)
    await cluster.advance(11_000)
    expect([calls.length, problems]).toEqual([2, [expect.stringContaining('still running')]])
  })

  it('does not delay close by default', async () => {
    const { candidacy, calls } = await lead()
    await candidacy.close()
    expect([calls[0].leadership.signal.aborted, await strict.election('e').leader()]).toEqual([true, undefined])
  })

  it('finishes its step within graceMs before another candidate is elected', async () => {
    const { candidacy, calls, problems } = await lead({ graceMs: 20_000 })
    const next = await lead()
    const closing = candidacy.close()
    const [{ leadership, resolve }] = calls
    expect([leadership.signal.aborted, candidacy.isLeader]).toEqual([true, false])
    await cluster.advance(10_000)
    await strict.put('k', 'the last step', { fence: leadership })
    expect(next.calls).toEqual([])
    resolve()
    await closing
    await cluster.advance(100)
    expect([next.calls.length, problems]).toEqual([1, []])
  })

  it('that throws within graceMs is reported once', async () => {
    const { candidacy, calls, problems } = await lead({ graceMs: 5_000 })
    const closing = candidacy.close()
    await cluster.advance(100)
    calls[0].reject(new Error('the last step failed'))
    await closing
    expect(problems).toEqual([expect.stringContaining('the last step failed')])
  })

  it('is reported if it outlasts graceMs', async () => {
    const { candidacy, problems } = await lead({ graceMs: 5_000 })
    await Promise.all([candidacy.close(), cluster.advance(6_000)])
    expect(problems).toEqual([expect.stringContaining('still running')])
    expect(await strict.election('e').leader()).toBeUndefined()
  })
})
