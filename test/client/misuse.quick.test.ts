// Calls that compile, but would lose data or return a wrong result, and the correct code that resembles them.
/* oxlint-disable unicorn/no-thenable -- transactions have a member of that name */
import { beforeEach, describe, expect, it } from 'vitest'
import { op, when } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { SUBJECTS } from './argument-cases.ts'

let cluster
let client
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  client = cluster.client()
  await Promise.all([client.put('k', '1'), client.put('expiring', '1', { ttlMs: 60_000 })])
  return () => cluster.close()
})

const PUT = op.put('k', 'x')
const GET = op.get('k')
const MISSING = when('k').isAbsent

/** Each function calls `extend`, ignores the builder that it returns, and commits the one that `commit` returns. */
const ignoring =
  (extend, commit = (txn) => txn) =>
  () => {
    const txn = client.txn()
    extend(txn)
    return commit(txn).commit()
  }

/** Every method that takes `fence`, and those of them that also take a condition. */
const CONDITIONAL = [
  (options) => client.put('k', '1', options),
  (options) => client.putJson('k', 1, options),
  (options) => client.delete('k', options),
  (options) => client.add('k', 1, options),
  (options) => client.append('k', '1', options),
]
const FENCED = [
  ...CONDITIONAL,
  (options) => client.deleteRange({ prefix: 'k', ...options }),
  (options) => client.txn().then(PUT).commit(options),
  (options) => client.transaction((tx) => tx.put('k', 'x'), options),
]

const first = async (iterable) => (await iterable[Symbol.asyncIterator]().next()).value
const commit = async (step) => (await client.txn().then(step).commit()).results[0]

const SCOPED = [
  (scope) => first(client.list(scope)),
  (scope) => first(client.list({}, scope)),
  (scope) => first(client.scan(scope)),
  (scope) => client.page(scope),
  (scope) => client.count(scope),
  (scope) => client.watch(scope).close(),
  (scope) => first(client.history(scope)),
  (scope) => client.diff(scope, { since: 1 }),
  (scope) => commit(op.range(scope)),
  (scope) => commit(op.count(scope)),
  (scope) => client.txn().if(when(scope).exists).commit(),
]
const eachScope = (...scopes) => SCOPED.flatMap((call) => scopes.map((scope) => () => call(scope)))

const KEYS_ONLY = [
  () => first(client.list('k', { keysOnly: true })),
  async () => (await client.page({ prefix: 'k', keysOnly: true })).entries[0],
  async () => (await commit(op.range({ prefix: 'k', keysOnly: true }))).entries[0],
  async () => {
    await using mirror = client.mirror('k', { keysOnly: true })
    await mirror.ready
    return mirror.get('k')
  },
]
const USES = [
  (entry) => client.put('copy', entry.value),
  (entry) => entry.text(),
  (entry) => entry.json(),
  (entry) => entry.value.toString('base64'),
  (entry) => Buffer.from(entry.value),
  (entry) => client.putJson('copy', { bytes: entry.value }),
  (entry) => when('k').value('=', entry.value),
  (entry) => client.transaction((tx) => tx.put('copy', entry.value)),
]

const LOSSY = [
  Promise.resolve(1),
  new Map([[1, 2]]),
  /pattern/,
  { ids: new Map().values() },
  new DataView(new ArrayBuffer(1)),
  { tags: new Set([1]) },
  { deep: [Object.assign(new Error('the message'), { code: 'ENOENT' })] },
  { stock: NaN },
  [-Infinity],
  [1, undefined],
  [Math.random],
  { kind: Symbol('kind') },
  { at: new Date('never') },
  { toJSON: () => ({ hidden: new Map() }) },
]
const JSON_WRITES = [
  (value) => client.putJson('k', value),
  (value) => op.putJson('k', value),
  (value) => client.transaction((tx) => tx.putJson('k', value)),
]

const MISTAKES = {
  REPLACED_OPERATIONS: [
    () => client.txn().then(PUT).then(GET).commit(),
    () => client.txn().else(PUT).if(MISSING).else(GET).commit(),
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
    (write) => async () => write(await client.transaction((tx) => tx)),
  ),
  PENDING_READ: [(tx) => tx.get('n'), (tx) => tx.getJson('n')].flatMap((read) => [
    () => client.transaction((tx) => (tx.put('k', 'debit'), void read(tx).then(() => tx.put('n', 'credit')))),
    () => client.transaction(async (tx) => void read(tx).then(() => tx.put('n', 'the only write'))),
    () => client.transaction(async (tx) => (await tx.get('n'), tx.put('k', 'debit'), void tx.getJson('n'))),
  ]),
  UNDEFINED_BOUND: [
    { from: 'a', to: undefined },
    { from: undefined, to: 'z' },
    { prefix: undefined },
    { prefix: undefined, all: true },
    { prefix: 'k', to: undefined },
  ].flatMap((range) => [() => client.deleteRange(range), () => client.txn().then(op.deleteRange(range)).commit()]),
  UNDEFINED_REVISION: [
    ...CONDITIONAL.map((write) => () => write({ ifRevision: undefined })),
    () => client.put('k', 'x', { ifRevision: undefined, ifAbsent: false }),
    () => client.revert('k', { to: 1, ifRevision: undefined }),
  ],
  UNDEFINED_FENCE: FENCED.map((write) => () => write({ fence: undefined })),
  LOSSY_JSON: LOSSY.flatMap((value) => JSON_WRITES.map((write) => () => write(value))),
  DROPPED_TTL: [
    () => client.transaction(async (tx) => tx.putJson('expiring', (await tx.getJson('expiring')) + 1)),
    () => client.transaction(async (tx) => (await tx.get('expiring'), tx.put('expiring', '2', { ttlMs: undefined }))),
    ...[(tx) => tx.put('expiring', '2', { ttlMs: 1_000 }), (tx) => tx.add('expiring')].map(
      (keep) => () => client.transaction(async (tx) => (await tx.get('expiring'), keep(tx), tx.put('expiring', '3'))),
    ),
    async () => client.put('expiring', '2', { ifUnchanged: await client.get('expiring') }),
  ],
  NAME_NOT_TEXT: [() => client.semaphore(undefined, 1), () => client.readWriteLock(7)],
  IGNORED_OPTION: [
    () => client.deleteRange({ prefix: 'k' }, { fence: { name: 'lock', token: 1 } }),
    () => client.transaction((tx) => tx.delete('k', { ifRevision: 1 })),
  ],
  ALL_KEYS: [{ prefix: '' }, { prefix: Buffer.of() }, { from: '' }, { from: '\0' }, { prefix: '', all: false }].flatMap(
    (range) => [() => client.deleteRange(range), () => op.deleteRange(range)],
  ),
  UNDEFINED_MEMBER: [
    { then: [{ delete: { from: 'k', to: undefined } }] },
    { if: undefined, then: [{ delete: { key: 'k' } }] },
    { else: [{ txn: { then: [{ add: { key: 'n', by: undefined } }] } }] },
  ].map((document) => () => client.txnDocument(document)),
  UNDEFINED_SCOPE: [
    ...eachScope({ prefix: undefined }, { from: undefined, to: undefined }),
    () => first(client.list(undefined)),
    () => client.count(undefined),
    () => client.watch({ key: undefined }).close(),
    () => first(client.history({ key: undefined })),
  ],
  UNDEFINED_AMOUNT: [
    () => client.add('n', undefined),
    () => client.add('n', undefined, { note: 'a refund' }),
    () => client.counter('n').add(undefined),
    () => client.transaction((tx) => tx.add('n', undefined)),
  ],
  OMITTED_VALUE: [
    ...KEYS_ONLY.map((read) => async () => USES[0](await read())),
    ...USES.map((use) => async () => use(await KEYS_ONLY[0]())),
  ],
  UNCOMMITTED_ENTRY: [
    () => client.transaction(async (tx) => (tx.put('k', '2'), when('k').isUnchanged(await tx.get('k')))),
  ],
  SURPLUS_ARGUMENT: [
    () => when('k', '=', '1'),
    () => when('k', when('other').exists),
    () => client.deleteRange({ prefix: 'k' }, () => {}),
  ],
}

it.each(Object.entries(MISTAKES))('%s fails, and writes nothing', async (kind, mistakes) => {
  const { revision } = await client.page()
  for (const [at, mistake] of mistakes.entries())
    await expect((async () => mistake())(), `case ${at}`).rejects.toMatchObject({
      code: 'BAD_PARAMETER',
      outcome: 'not-applied',
      details: { misuse: kind },
    })
  await cluster.settled()
  expect((await client.page()).revision).toBe(revision)
})

it.each([true, false])('strict: %s has no effect', async (strict) => {
  await expect(cluster.client({ strict }).put('k', '', { fence: undefined })).rejects.toThrow('&& { fence: lock })')
})

it('the error for a lossy value names its member', async () => {
  await expect(client.putJson('k', { cart: { total: NaN } })).rejects.toThrow('the member "total" is NaN')
})

it('all: true allows deleting every key, and does not widen a range', async () => {
  await expect(client.deleteRange({})).rejects.toThrow('{ all: true }')
  expect(await client.deleteRange({ prefix: 'k', all: true })).toMatchObject({ deleted: 1 })
  expect(await commit(op.deleteRange({ all: true }))).toMatchObject({ deleted: 1 })
})

const CORRECT = [
  () => [['k'].map(op.get.bind(op)), Array.from(['k'], when), [1].map(op.add.bind(op, 'n'))],
  ...eachScope({}, { prefix: '' }, { prefix: 'k', from: undefined }, { from: '', to: undefined }),
  () => first(client.list()),
  () => client.count(),
  () => first(client.list(undefined, { prefix: 'k' })),
  () => client.watch({ key: 'k', prefix: undefined }).close(),
  () => client.page({ prefix: 'k', cursor: undefined, revision: undefined }),
  () => client.put('new', '', { ifUnchanged: undefined, lease: undefined }),
  () => client.deleteRange({ from: '', to: 'a' }),
  () => client.deleteRange({ from: 'z' }),
  () => client.txnDocument({ then: [{ put: { key: 'k', value: '1', lease: undefined } }], else: undefined }),
  () => Promise.all([client.add('n'), client.counter('n').add(), client.transaction((tx) => tx.add('n'))]),
  async () => JSON.stringify(await KEYS_ONLY[0]()),
  async () => (await client.put('k', ''), USES[0](await client.get('k'))),
  ...[(tx) => tx.delete('expiring'), (tx) => tx.put('expiring', '2', { lease: undefined })].map(
    (remove) => async () => {
      await client.put('expiring', '1', { ttlMs: 60_000 })
      await client.transaction(async (tx) => (await tx.get('expiring'), remove(tx), tx.put('expiring', '3')))
    },
  ),
]

describe('the client accepts', () => {
  it('builders that are shared, prepared in advance or reassigned', async () => {
    await client.delete('k')
    const base = client.txn().if(MISSING)
    const [write, read] = [base.then(PUT), base.then(GET)]
    await read.commit()
    await write.commit()
    await write.commit()
    await write.else(GET).commit()
    await write.commit()
    let txn = client.txn()
    for (const key of ['a', 'b']) txn = txn.if(when(key).isAbsent)
    const outcome = await txn.then(GET).then(GET, write.nested()).commit()
    expect(outcome.results).toHaveLength(2)
  })

  it('an undefined revision beside another condition', async () => {
    const entry = await client.get('k')
    await expect(client.put('k', 'x', { ifRevision: entry?.revision, ifAbsent: !entry })).resolves.toBeDefined()
  })

  it('values whose JSON has {} or null, and loses nothing', async () => {
    const value = {
      empty: {},
      none: null,
      list: [],
      at: new Date(0),
      text: '{} null',
      bytes: Buffer.alloc(0),
      omitted: undefined,
    }
    Object.assign(value, {
      url: new URL('http://a/'),
      empty: new (class {
        size = 1
      })(),
      floats: Float64Array.of(),
      bare: Object.create(null),
    })
    await client.putJson('k', value)
    expect(await client.getJson('k')).toEqual(JSON.parse(JSON.stringify(value)))
  })

  it('a write that keeps or deliberately removes a TTL', async () => {
    await client.put('k', '1', { ttlMs: 60_000 })
    const { lease } = await client.get('k')
    await client.transaction(async (tx) => tx.put('k', '2', { lease: (await tx.get('k'))?.lease }))
    expect(await client.get('k')).toMatchObject({ lease })
    await client.put('k', '3', { ifUnchanged: await client.get('k'), lease: undefined })
    expect(await client.get('k')).toMatchObject({ lease: undefined })
  })

  it('a late write after the function of a transaction has failed', async () => {
    let late
    const failing = (tx) => {
      late = tx
      throw new Error('one of several steps failed')
    }
    await expect(client.transaction(failing)).rejects.toThrow('several steps')
    expect(() => late.put('k', 'x')).not.toThrow()
  })

  it('calls that only resemble a mistake', async () => {
    for (const [at, call] of CORRECT.entries())
      await expect((async () => (await call(), true))(), `case ${at}`).resolves.toBe(true)
  })
})

const CHECKS_SURPLUS = {
  client:
    'put putJson delete add append txn transaction watch mirror settings lease lock withLock election semaphore readWriteLock',
  op: 'put putJson delete deleteRange add append',
  txn: 'nested commit',
  transaction: 'put putJson',
  counter: 'add',
  settings: 'set',
  election: 'campaign observe',
  semaphore: 'acquire',
  registration: 'update',
  readWriteLock: 'read write',
}
const LOST = [
  () => {},
  when('k').exists,
  [when('k').isAbsent],
  op.delete('k'),
  { if: [] },
  { ifRevision: 0 },
  { ifUnchanged: undefined },
  { ifAbsent: true },
  { ifExists: true },
  { fence: { name: 'l', token: 1 } },
]
/** What iteration helpers and event emitters pass to their callbacks. */
const HARMLESS = [
  [undefined],
  [null],
  [0, 3],
  ['SIGTERM', 15],
  [['k']],
  [{ a: 'k' }],
  [new Map()],
  [new Event('abort')],
]

/** The check precedes validation. Invalid arguments keep the call from having any effect. */
async function rejectsSurplus(subject, method, parameters, surplus) {
  try {
    const result = subject[method](...parameters.map(() => null), ...surplus)
    if (result instanceof Promise) await result
    if (method === 'observe') await result.next()
  } catch (error) {
    expect(error.name).toBe('ClientError')
    return error.details.misuse === 'SURPLUS_ARGUMENT'
  }
  return false
}

// A watcher has only the methods of an iterator, which would wait for an event.
it.each(Object.keys(SUBJECTS).filter((name) => name !== 'watcher'))(
  'the methods of %s reject a surplus argument only if it is a condition or a function',
  async (name) => {
    const [open, methods] = SUBJECTS[name]
    const [subject] = [await open(client)].flat()
    for (const [method, parameters] of Object.entries(methods))
      for (const surplus of HARMLESS)
        expect(await rejectsSurplus(subject, method, parameters, surplus), method).toBe(false)
    for (const method of CHECKS_SURPLUS[name]?.split(' ') ?? [])
      for (const lost of LOST) expect(await rejectsSurplus(subject, method, methods[method], [lost]), method).toBe(true)
  },
)

it.each(Object.keys(SUBJECTS))('the methods of %s that are declared async are async functions', async (name) => {
  const [subject] = [await SUBJECTS[name][0](client)].flat()
  for (const [, star, method] of String(subject.constructor).matchAll(/^\s*async (\*?)(\w+)\(/gm))
    expect(subject[method][Symbol.toStringTag], method).toBe(star ? 'AsyncGeneratorFunction' : 'AsyncFunction')
})

describe.each([true, false])('ifUnchanged, with sessions: %s', (sessions) => {
  it('lets one of several concurrent writers succeed, whether or not the key exists', async () => {
    client = cluster.client({ sessions })
    for (const [at, write] of CONDITIONAL.entries())
      for (const exists of [false, true]) {
        await (exists ? client.put('k', '1') : client.delete('k'))
        const ifUnchanged = await client.get('k')
        const outcomes = await Promise.allSettled([1, 2, 3].map(() => write({ ifUnchanged })))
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
  await client.delete('k')
  const commit = async (entry) => (await client.txn().if(when('k').isUnchanged(entry)).then(PUT).commit()).succeeded
  expect([await commit(undefined), await commit(undefined)]).toEqual([true, false])
  const entry = await client.get('k')
  expect([await commit(entry), await commit(entry)]).toEqual([true, false])
  expect(() => when('other').isUnchanged(entry)).toThrow('the entry of another key')
  expect(() => when('k').isUnchanged(client.get('k'))).toThrow('the awaited result of get')
  await expect(client.put('k', 'x', { ifUnchanged: entry, ifExists: true })).rejects.toThrow('at most one condition')
})

it.each([0, 100])('LOCKED names the lock and its holder after a wait of %d ms', async (waitMs) => {
  const other = cluster.client()
  await Promise.all([
    other.lock('a', { owner: 'ada' }),
    other.election('a').campaign('', { owner: 'bob' }),
    client.lock('b'),
  ])
  const calls = [
    client.lock('a', { waitMs }),
    client.election('a').campaign('', { waitMs }),
    client.lock('b', { waitMs }),
  ]
  const [outcomes] = await Promise.all([Promise.allSettled(calls), cluster.advance('1s')])
  expect(outcomes.map(({ reason }) => `${reason.code} ${reason.message}`)).toEqual([
    expect.stringMatching(/^LOCKED .* the lock "a" is held by "ada\/\w+", [^;]*$/),
    expect.stringMatching(/^LOCKED .* the election "a" is led by "bob\/\w+"/),
    expect.stringMatching(/^LOCKED .* the lock "b" .* not reentrant$/),
  ])
})

it.each([
  (key, by) => client.add(key, by),
  (key, by) => client.counter(key).add(by),
  (key, by) => client.transaction((tx) => tx.add(key, by)),
  async (key, by) => client.txn().then(op.add(key, by)).commit(),
])('the errors of add name the key in case %#', async (add) => {
  await client.put('prix/thé', '19.99')
  for (const by of [1, NaN, 2 ** 60, 2n ** 63n, null])
    await expect(add('prix/thé', by)).rejects.toThrow('to "prix/thé"')
  await expect(add('n', 19.99)).rejects.toThrow('"n" must be a safe integer, not 19.99; count in whole units')
})
