// Mistakes that only warn, even in a strict client, and the correct code that resembles them.
import { setImmediate as nextTurn } from 'node:timers/promises'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { warnOfMisuse } from '../../src/client/errors/misuse.ts'
import { op, when } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { SUBJECTS } from './argument-cases.ts'

// The process warns once for each kind, so the reports are observed before that filter.
vi.mock('../../src/client/errors/misuse.ts', { spy: true })

const BINARY = Buffer.from('bin/\xff', 'latin1')
let cluster
let client
let emitWarning
beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, realTime: false, seed: 1 })
  client = cluster.client({ strict: true })
  await Promise.all([client.put('k', '1'), client.put('other', '1'), client.put(BINARY, '1')])
  emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  vi.clearAllMocks()
  return () => cluster.close()
})

const kinds = () => [...new Set(vi.mocked(warnOfMisuse).mock.calls.map(([kind]) => kind))]
const first = async (iterable) => (await iterable[Symbol.asyncIterator]().next()).value
const commit = async (step) => (await client.txn().then(step).commit()).results[0]

const WRITES = [
  () => client.put('k', '2'),
  () => client.putJson('k', 2),
  () => client.delete('k'),
  () => client.add('k', 1),
  () => client.append('k', '2'),
  () => client.counter('k').add(),
  () => client.deleteRange({ prefix: 'k' }),
  () => commit(op.put('k', '2')),
]
const READS = [
  () => client.get('k'),
  () => client.getJson('k'),
  () => client.getMany(['k']),
  () => client.counter('k').value(),
]
async function nested(depth, call) {
  await (depth === 0 ? nextTurn().then(call) : nested(depth - 1, call))
}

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
    await client.put('k', '2')
    await cluster.settled()
    return mirror.get('k')
  },
]
const COPIES = [
  (entry) => client.put('copy', entry.value),
  (entry) => client.put('copy', entry.text()),
  (entry) => client.append('copy', entry.value.toString()),
  (entry) => commit(op.put('copy', entry.value)),
  (entry) => client.transaction((tx) => tx.put('copy', entry.value)),
]

async function withUnloadedSettings(changesOf) {
  await cluster.isolate(client)
  const options = { fallbackToDefaults: true, timeoutMs: 100, onProblem: () => {} }
  const [settings] = await Promise.all([client.settings('s/', { a: 1, b: 2 }, options), cluster.advance(200)])
  await Promise.all([settings.set(changesOf(settings.values)), cluster.heal().then(() => cluster.advance('5s'))])
}

const MIRROR_READS = [
  (mirror) => mirror.get('k'),
  (mirror) => mirror.has('k'),
  (mirror) => mirror.size,
  (mirror) => [...mirror],
  (mirror) => [...mirror.keys(), ...mirror.values()],
]

const MISTAKES = {
  BYPASSED_TRANSACTION: [
    ...WRITES.map((write) => () => client.transaction(async (tx) => void [await tx.get('k'), await write()])),
    () => client.transaction(async (tx) => void [await tx.get('k'), await nested(15, WRITES[0])]),
    () => client.transaction((tx) => tx.get('k').then(WRITES[0])),
    ...READS.map(
      (read) => () => client.transaction(async (tx) => (await tx.get('other'), await read(), tx.put('k', '2'))),
    ),
  ],
  UNDEFINED_SCOPE: [
    ...eachScope({ prefix: undefined }, { from: undefined, to: undefined }),
    () => first(client.list(undefined)),
    () => client.count(undefined),
    () => client.watch({ key: undefined }).close(),
    () => first(client.history({ key: undefined })),
  ],
  UNDEFINED_AMOUNT: [
    () => client.add('n', undefined),
    () => client.counter('n').add(undefined),
    () => client.transaction((tx) => tx.add('n', undefined)),
  ],
  OMITTED_VALUE: [
    ...KEYS_ONLY.map((read) => async () => COPIES[0](await read())),
    ...COPIES.map((copy) => async () => copy(await KEYS_ONLY[0]())),
  ],
  LOSSY_KEY: [
    async () => client.delete((await first(client.list('bin/'))).keyText),
    async () => client.put(`copy/${(await first(client.history({ prefix: 'bin/' }))).keyText}`, 'x'),
  ],
  UNCOMMITTED_ENTRY: [
    async () => when('k').isUnchanged(await client.transaction((tx) => (tx.put('k', '2'), tx.get('k')))),
  ],
  SURPLUS_ARGUMENT: [
    () => when('k', '=', '1'),
    () => when('k', when('other').exists),
    () => client.keepRegistered('r', '1').update('2', { ifExists: true }),
    () => client.deleteRange({ prefix: 'k' }, () => {}),
  ],
  MIRROR_NOT_READY: MIRROR_READS.map((read) => () => read(client.mirror('k'))),
  UNLOADED_SETTINGS: [() => withUnloadedSettings((values) => ({ ...values, a: 5 }))],
}

/** Runs `other` as an unrelated task, while the function of a transaction waits between `before` and `after`. */
const beside = (before, other, after) => async () => {
  const [reached, done] = [{}, {}]
  const hasReached = new Promise((resolve) => (reached.resolve = resolve))
  const isDone = new Promise((resolve) => (done.resolve = resolve))
  const transaction = client.transaction(async (tx) => {
    await before(tx)
    reached.resolve()
    await isDone
    after?.(tx)
  })
  await hasReached
  await other()
  done.resolve()
  await transaction
}

const CORRECT = [
  async () => (await client.get('k')).text({}, { user: 'ada' }, { operation: {} }),
  () => [
    ['k'].map(op.get.bind(op)),
    Array.from(['k'], when),
    new Set(['k']).forEach(op.get.bind(op)),
    [1].map(op.add.bind(op, 'n')),
  ],
  () => expect(client.deleteRange({ prefix: 'k' }, {})).rejects.toThrow('takes one argument'),
  ...[
    ...['ready', 'state', 'isCurrent', 'revision'].map((name) => (mirror) => void mirror[name]),
    (mirror) => mirror.onChange(() => {}),
    (mirror) => mirror.refresh(),
  ].map((prepare) => async () => {
    await using mirror = client.mirror('k')
    await prepare(mirror)
    for (const read of MIRROR_READS) read(mirror)
  }),
  ...WRITES.map((write) => beside((tx) => tx.get('k'), write)),
  ...READS.map((read) =>
    beside(
      (tx) => tx.get('other'),
      read,
      (tx) => tx.put('k', '2'),
    ),
  ),
  beside(
    (tx) => tx.get('k'),
    () => client.transaction(async (tx) => tx.putJson('k', await tx.getJson('k'))),
  ),
  async () => (await client.transaction((tx) => tx.get('k')), WRITES[0]()),
  () => client.transaction(async (tx) => client.put('k', '2', { ifUnchanged: await tx.get('k') })),
  () => client.transaction(async (tx) => (await tx.get('k'), await client.get('other'), tx.put('k', '2'))),
  ...eachScope({}, { prefix: '' }, { prefix: 'k', from: undefined }, { from: '', to: undefined }),
  () => first(client.list()),
  () => client.count(),
  () => client.add('n', undefined, { note: 'a visit' }),
  () => client.counter('n').add(undefined, { timeoutMs: 1_000 }),
  () => Promise.all([client.add('n'), client.counter('n').add(), client.transaction((tx) => tx.add('n'))]),
  () => first(client.list(undefined, { prefix: 'k' })),
  () => client.watch({ key: 'k', prefix: undefined }).close(),
  async () => client.put((await KEYS_ONLY[0]()).key, ''),
  async () => (await client.put('k', ''), COPIES[0](await client.get('k'))),
  async () => (await client.put((await first(client.list('bin/'))).key, 'x'), client.put('text \ufffd', 'x')),
  () => withUnloadedSettings(() => ({ a: 5 })),
]

describe.each(Object.entries(MISTAKES))('%s', (kind, mistakes) => {
  it.each(mistakes)('proceeds with a warning in case %#', async (mistake) => {
    await mistake()
    expect(kinds()).toEqual([kind])
    expect(Error.stackTraceLimit).not.toBe(40)
  })
})

it.each(CORRECT)('correct code causes no warning in case %#', async (call) => {
  await call()
  expect(kinds()).toEqual([])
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
async function warnsOfSurplus(subject, method, parameters, surplus) {
  vi.mocked(warnOfMisuse).mockClear()
  try {
    const result = subject[method](...parameters.map(() => null), ...surplus)
    if (result instanceof Promise) await result
    if (method === 'observe') await result.next()
  } catch (error) {
    expect(error.name).toBe('ClientError')
  }
  return kinds().includes('SURPLUS_ARGUMENT')
}

// A watcher has only the methods of an iterator, which would wait for an event.
it.each(Object.keys(SUBJECTS).filter((name) => name !== 'watcher'))(
  'the methods of %s warn about a surplus argument only if it is a condition or a function',
  async (name) => {
    const [open, methods] = SUBJECTS[name]
    const [subject] = [await open(client)].flat()
    for (const [method, parameters] of Object.entries(methods))
      for (const surplus of HARMLESS)
        expect(await warnsOfSurplus(subject, method, parameters, surplus), method).toBe(false)
    for (const method of CHECKS_SURPLUS[name]?.split(' ') ?? [])
      for (const lost of LOST) expect(await warnsOfSurplus(subject, method, methods[method], [lost]), method).toBe(true)
  },
)

it.each(Object.keys(SUBJECTS))('the methods of %s that are declared async are async functions', async (name) => {
  const [subject] = [await SUBJECTS[name][0](client)].flat()
  for (const [, star, method] of String(subject.constructor).matchAll(/^\s*async (\*?)(\w+)\(/gm))
    expect(subject[method][Symbol.toStringTag], method).toBe(star ? 'AsyncGeneratorFunction' : 'AsyncFunction')
})

const manyCalls = () => Promise.all(Array.from({ length: 500 }, () => [WRITES[0](), READS[0]()]).flat())

it('many writes beside an open transaction capture few stacks', async () => {
  const capture = vi.spyOn(Error, 'captureStackTrace')
  onTestFinished(() => capture.mockRestore())
  await beside((tx) => tx.get('k'), manyCalls)()
  expect(capture.mock.calls.length).toBeLessThanOrEqual(64)
})

it.each([
  ['9007199254740993', 0, 1],
  ['-9007199254740993', 0, 1],
  ['0x20000000000001', 0, 1],
  ['[1, 12345678901234567891]', [0], 1],
  ['9007199254740993', '', 0],
  ['9007199254740994', 0, 0],
  ['0.12345678901234567891', 0, 0],
])('the setting %s with the default %j causes %d warnings about rounding', async (text, id, count) => {
  await client.put('s/id', text)
  const onProblem = vi.fn()
  await using settings = await client.settings('s/', { id, other: 0 }, { onProblem })
  await settings.set({ other: 1 })
  expect(emitWarning.mock.calls.filter(([message]) => /s\/id .* rounded/.test(message))).toHaveLength(count)
  expect(onProblem).not.toHaveBeenCalled()
  if (id === 0) expect(settings.values.id).toBe(Number(text))
})

it('the error for an undefined condition shows how to write an optional one', async () => {
  await expect(client.put('k', '', { ifRevision: undefined })).rejects.toThrow('&& { ifRevision: revision })')
  await expect(client.put('k', '', { fence: undefined })).rejects.toThrow('&& { fence: lock })')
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
