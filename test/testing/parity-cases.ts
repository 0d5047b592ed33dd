// A call of every public member of the client, for parity.test.ts. Each table is named after a class, and each case
// after a member. A case receives a client and a prefix of its own, under which the keys of `seed` exist.
/* oxlint-disable unicorn/no-thenable -- transactions have a member `then` */
import { op, when } from '../../src/client/index.ts'

const BYTES = Uint8Array.of(0xff, 0, 7)
const binary = (prefix) => Buffer.concat([Buffer.from(prefix), BYTES])
const UNKNOWN_LEASE = '0123456789abcdef'

/** Resolves with the revision before the last write. */
export async function seed(client, p) {
  await client.put(`${p}n`, '6')
  await client.putJson(`${p}json`, { a: 1 })
  await client.put(`${p}empty`, '')
  await client.put(binary(p), BYTES)
  return (await client.put(`${p}n`, '7')).revision - 1
}

/** Runs calls one after another, and resolves with their results or errors. */
export async function each(...calls) {
  const outcomes = []
  for (const call of calls)
    try {
      outcomes.push(await call())
    } catch (error) {
      outcomes.push(error)
    }
  return outcomes
}

async function take(iterable, count = Infinity) {
  const items = []
  for await (const item of iterable) if (items.push(item) === count) break
  return items
}

/** Calls `call` with a key of each kind of value, a missing key and an invalid one. */
const eachKey = (p, call) =>
  each(...[`${p}n`, `${p}json`, `${p}empty`, binary(p), `${p}none`, ''].map((key) => () => call(key)))

const WRITE_OPTIONS = [{ ifAbsent: true }, { ifRevision: 1 }, { fence: { name: 'free', token: 1 } }, { note: 'why' }]
const write = (call) => (c, p) =>
  each(() => eachKey(p, (key) => call(c, key, {})), ...WRITE_OPTIONS.map((one) => () => call(c, `${p}n`, one)))

const commit = async (c, step) => (await c.txn().then(step).commit()).results[0]
const step = (create) => (c, p) => eachKey(p, (key) => commit(c, create(key)))
const inTransaction = (body) => (c, p) => eachKey(p, (key) => c.transaction((tx) => body(tx, key)))

/** Builds the cases of a class. Each gets a new instance, and `members` lists those that need no arguments. */
const withInstance = (open, members, cases = {}) =>
  Object.fromEntries(
    [...members.map((name) => [name, (object) => callMember(object, name)]), ...Object.entries(cases)].map(
      ([name, call]) => [name, async (c, p) => call(await open(c, p), c, p)],
    ),
  )

function callMember(object, name) {
  const member = object[name.startsWith('Symbol.') ? Symbol[name.slice(7)] : name]
  return typeof member === 'function' ? member.call(object) : member
}

const ready = async (object) => (await object.ready, object)
const DISPOSE = 'Symbol.asyncDispose'
const listen = (method) => (c) => c[method]('leader', () => {}) === c
const lead = (c, p) =>
  new Promise((resolve) => {
    const candidacy = c.election(p).lead('me', () => resolve(candidacy))
  })

export const CASES = {
  Client: {
    ...withInstance((c) => c, ['lastRevision', 'isConnected', 'leaderName', 'close', 'shutdown', DISPOSE]),
    endpoints: (c) => c.endpoints.length,
    on: listen('on'),
    once: listen('once'),
    off: listen('off'),
    get: (c, p, revision) =>
      each(
        ...[{}, { revision }, { at: revision }, { consistency: 'stale' }].map(
          (options) => () => eachKey(p, (key) => c.get(key, options)),
        ),
      ),
    getJson: (c, p) => eachKey(p, (key) => c.getJson(key)),
    getMany: (c, p, revision) =>
      each(...[{}, { revision }].map((options) => () => c.getMany([`${p}n`, binary(p), `${p}none`], options))),
    put: (c, p) =>
      each(
        () => write((_, key, options) => c.put(key, BYTES, { ...options, prev: true }))(c, p),
        () => c.put(`${p}n`, 'x', { lease: UNKNOWN_LEASE }),
        () => c.put(`${p}n`, new Uint8Array(2 ** 21)),
        () => c.put(`${p}n`, new Uint8Array(100_000), { ttlMs: 600_000 }),
        () => c.get(`${p}n`),
        () => c.put(`${p}n`, '', { prev: true }),
      ),
    putJson: write((c, key, options) => c.putJson(key, [1], { ...options, prev: true })),
    delete: write((c, key, options) => c.delete(key, { ...options, prev: true })),
    add: write((c, key, options) => c.add(key, 2, { ...options, max: 10 })),
    touch: write((c, key, options) => c.touch(key, { ...options, ttlMs: 600_000 })),
    append: write((c, key, options) => c.append(key, '0', options)),
    list: (c, p, revision) =>
      each(
        ...[{}, { keysOnly: true }, { revision, reverse: true, pageSize: 3 }].map((one) => () => take(c.list(p, one))),
      ),
    scan: (c, p) => c.scan({ prefix: p }),
    page: (c, p) =>
      each(
        ...[{ limit: 2 }, { separator: 's' }, { cursor: 'wrong' }].map((one) => () => c.page({ prefix: p, ...one })),
      ),
    count: (c, p) => c.count(p),
    deleteRange: (c, p) =>
      each(
        () => c.deleteRange({ prefix: p }),
        () => c.deleteRange({}),
      ),
    history: (c, p) => each(...[{}, { values: true }].map((one) => () => take(c.history({ prefix: p }, one)))),
    diff: (c, p, revision) => c.diff({ prefix: p }, { since: revision - 2 }),
    revert: (c, p, revision) => c.revert({ prefix: p }, { to: revision - 2 }),
    txn: (c) => c.txn().commit(),
    txnDocument: (c, p) =>
      each(
        () => c.txnDocument({ then: [{ get: { key: `${p}n` } }] }),
        () => c.txnDocument({ what: 1 }),
      ),
    transaction: (c) => c.transaction((tx) => tx),
    watch: (c, p) => ready(c.watch({ prefix: p, initial: true })).then((watcher) => [watcher]),
    mirror: (c, p) => ready(c.mirror(p)),
    settings: (c, p) => c.settings(p, { n: 0 }, { ignoreUnknownKeys: true }),
    lease: (c) => c.lease({ ttlMs: 600_000 }),
    keepRegistered: (c, p) => ready(c.keepRegistered(`${p}me`, 'up')),
    leases: async (c) => {
      const { id } = await c.lease({ ttlMs: 600_000 })
      return (await c.leases()).filter((lease) => Object.values(lease).includes(id))
    },
    leaseInfo: async (c, p) => {
      const lease = await c.lease({ ttlMs: 600_000 })
      await c.put(binary(p), 'x', { lease })
      return each(
        () => c.leaseInfo(lease.id),
        () => c.leaseInfo(UNKNOWN_LEASE),
      )
    },
    keepLeaseAlive: (c) =>
      each(
        async () => c.keepLeaseAlive((await c.lease({ ttlMs: 600_000 })).id),
        () => c.keepLeaseAlive(UNKNOWN_LEASE),
      ),
    revokeLease: (c) =>
      each(
        async () => c.revokeLease((await c.lease({ ttlMs: 600_000 })).id),
        () => c.revokeLease(UNKNOWN_LEASE),
      ),
    lock: (c, p) =>
      each(
        () => c.lock(p),
        () => c.lock(p, { waitMs: 0 }),
      ),
    runOnce: (c, p) => each(...['a', 'a', 'b', ''].map((slot) => () => c.runOnce(p, slot, () => {}))),
    withLock: (c, p) => c.withLock(p, (lock) => c.put(p, 'x', { fence: lock })),
    lockInfo: (c, p) =>
      each(
        () => c.lockInfo(p),
        () => c.withLock(p, () => c.lockInfo(p)),
      ),
    election: (c, p) => c.election(p),
    counter: (c, p) => c.counter(p),
    semaphore: (c, p) => c.semaphore(p, 1),
    readWriteLock: (c, p) => c.readWriteLock(p),
    store: (c) =>
      each(
        () => c.store('none'),
        async () => (await c.store('main')).count('none'),
      ),
    shards: (c) => c.shards('none'),
    status: (c) => c.status(),
    cluster: (c) => c.cluster(),
    metrics: async (c) => (await c.metrics()).match(/^quorate_keys \d+$/m)?.[0],
    version: (c) => c.version(),
    transferLeadership: (c) =>
      each(
        () => c.transferLeadership(),
        () => c.transferLeadership('n9'),
      ),
    finishUpgrade: (c) => c.finishUpgrade(),
    removeMembers: (c) =>
      each(
        () => c.removeMembers(['n9']),
        () => c.removeMembers(['n1']),
      ),
    promoteMembers: (c) =>
      each(
        () => c.promoteMembers(['n9']),
        () => c.promoteMembers(['n1']),
      ),
    demoteMembers: (c) => c.demoteMembers(['n1']),
    replaceMember: (c) => c.replaceMember('n1'),
    distrustMember: (c) => c.distrustMember('n9'),
    cancelMemberChange: (c) => c.cancelMemberChange(),
    compact: (c, p, revision) =>
      each(
        () => c.compact(revision + 1),
        () => c.get(`${p}n`, { revision }),
        () => take(c.watch({ prefix: p, revision: 1 }), 1),
        () => c.compact(1e9),
      ),
    purge: (c, p) =>
      each(
        () => c.purge(`${p}n`),
        () => take(c.history(`${p}n`, { values: true })),
      ),
    purgeStatus: (c) => c.purgeStatus(),
    advanceRevision: (c, _, revision) => c.advanceRevision(revision + 10),
    backup: async (c) => new Set((await take(c.backup())).map((chunk) => chunk.constructor.name)),
  },
  ClientAuth: {
    ...withInstance((c) => c.auth, ['list', 'self']),
    init: (c) => c.auth.init({ token: 'too short' }),
    createToken: (c) => c.auth.createToken('nobody'),
    change: (c) => c.auth.change({ accounts: { shop: { roles: ['none'] } } }),
  },
  ClientStores: {
    list: (c) => c.stores.list(),
    locate: (c) =>
      each(
        () => c.stores.locate('main'),
        () => c.stores.locate('none'),
      ),
    create: (c) => c.stores.create('main'),
    move: (c) => c.stores.move('none', 'n1', 'n2'),
    adopt: (c) => c.stores.adopt('main'),
    drop: (c) => c.stores.drop('none'),
  },
  op: {
    put: step((key) => op.put(key, BYTES, { prev: true })),
    putJson: step((key) => op.putJson(key, 1, { prev: true })),
    delete: step((key) => op.delete(key, { prev: true })),
    add: step((key) => op.add(key, 1)),
    touch: step((key) => op.touch(key)),
    append: step((key) => op.append(key, '0')),
    get: step((key) => op.get(key)),
    getJson: step((key) => op.getJson(key)),
    deleteRange: (c, p) => commit(c, op.deleteRange({ prefix: p })),
    range: (c, p) => each(...[false, true].map((keysOnly) => () => commit(c, op.range({ prefix: p, keysOnly })))),
    count: (c, p) => commit(c, op.count(p)),
  },
  Txn: {
    if: (c, p) =>
      c
        .txn()
        .if(when(`${p}n`).value('=', '7'))
        .commit(),
    then: (c, p) =>
      c
        .txn()
        .then(op.put(`${p}n`, BYTES), op.get(`${p}n`))
        .commit(),
    else: (c, p) =>
      c
        .txn()
        .if(when(`${p}n`).isAbsent)
        .else(op.get(`${p}n`))
        .commit(),
    nested: (c, p) =>
      commit(
        c,
        c
          .txn()
          .then(op.get(`${p}n`))
          .nested(),
      ),
    commit: (c, p) =>
      c
        .txn()
        .then(op.delete(p))
        .commit({ fence: { name: 'free', token: 1 } }),
  },
  Transaction: {
    get: inTransaction(async (tx, key) => [await Promise.all([tx.get('first'), tx.get('second')]), await tx.get(key)]),
    getJson: inTransaction((tx, key) => tx.getJson(key)),
    put: inTransaction((tx, key) => (tx.put(key, BYTES), tx.get(key))),
    putJson: inTransaction((tx, key) => (tx.putJson(key, 1), tx.get(key))),
    delete: inTransaction((tx, key) => (tx.delete(key), tx.get(key))),
    touch: inTransaction((tx, key) => tx.touch(key)),
    add: inTransaction((tx, key) => tx.add(key, 2)),
  },
  Entry: {
    text: (c, p) => eachKey(p, async (key) => (await c.get(key))?.text()),
    json: (c, p) => eachKey(p, async (key) => (await c.get(key))?.json()),
  },
  Scan: withInstance((c, p) => c.scan({ prefix: p }), [], {
    revision: async (scan) => (await take(scan), scan.revision),
    'Symbol.asyncIterator': (scan) => take(scan),
  }),
  Watcher: withInstance(
    (c, p) => c.watch({ prefix: p, initial: true, prev: true }),
    ['ready', 'next', 'return', 'close', DISPOSE],
    {
      revision: async (watcher) => (await take(watcher, 5), watcher.revision),
      untilClosed: (watcher) => take(watcher.untilClosed, 1),
      'Symbol.asyncIterator': async (watcher, c, p) => {
        await watcher.ready
        await c.put(binary(p), '')
        await c.delete(`${p}n`)
        return take(watcher, 7)
      },
    },
  ),
  Mirror: withInstance(
    (c, p) => ready(c.mirror(p)),
    ['ready', 'isCurrent', 'state', 'revision', 'size', 'close', DISPOSE],
    {
      ended: (mirror) => Promise.all([mirror.ended, mirror.close()]),
      get: (mirror, _, p) => eachKey(p, (key) => mirror.get(key)),
      has: (mirror, _, p) => eachKey(p, (key) => mirror.has(key)),
      keys: (mirror) => [...mirror.keys()],
      values: (mirror) => [...mirror.values()],
      'Symbol.iterator': (mirror) => [...mirror],
      refresh: (mirror, c, p) =>
        each(
          () => c.put(`${p}n`, BYTES),
          () => mirror.refresh(),
          () => mirror.get(`${p}n`),
        ),
      onChange: (mirror, c, p) =>
        Promise.all([new Promise((resolve) => mirror.onChange(resolve)), c.put(`${p}n`, BYTES)]),
    },
  ),
  Settings: withInstance(
    (c, p) => c.settings(p, { n: 0, json: { a: 0 } }, { ignoreUnknownKeys: true }),
    ['values', 'isLoaded', 'isCurrent', 'state', 'close', DISPOSE],
    {
      set: (settings) =>
        each(
          () => settings.set({ n: 8 }),
          () => settings.set({ n: 'x' }),
          () => settings.values,
        ),
      refresh: (settings, c, p) =>
        each(
          () => c.put(`${p}n`, '9'),
          () => settings.refresh(),
          () => settings.values,
        ),
      onChange: (settings) =>
        Promise.all([new Promise((resolve) => settings.onChange(resolve)), settings.set({ n: 8 })]),
    },
  ),
  Lease: withInstance((c) => c.lease({ ttlMs: 600_000 }), ['signal', 'revoke', DISPOSE], {
    remainingMs: ({ remainingMs }) => ({ remainingMs }),
    abandon: (lease) => (lease.abandon('why'), lease.signal.reason),
  }),
  KeptRegistration: withInstance(
    (c, p) => ready(c.keepRegistered(`${p}me`, 'up')),
    ['ready', 'isRegistered', 'close', DISPOSE],
    {
      update: (registration, c, p) =>
        each(
          () => registration.update(BYTES),
          () => c.get(`${p}me`),
        ),
    },
  ),
  Lock: withInstance((c, p) => c.lock(p), ['signal', 'release', DISPOSE]),
  Election: withInstance((c, p) => c.election(p), [], {
    campaign: (election) =>
      each(
        () => election.campaign(),
        () => election.campaign('', { waitMs: 0 }),
      ),
    lead: (_, c, p) => lead(c, p),
    leader: (election) =>
      each(
        () => election.leader(),
        () => election.campaign(BYTES),
        () => election.leader(),
      ),
    observe: async (election) => (await election.campaign('me'), take(election.observe(), 1)),
  }),
  ElectionLeader: withInstance(
    async (c, p) => (await c.election(p).campaign('7'), c.election(p).leader()),
    ['text', 'json'],
  ),
  Leadership: withInstance((c, p) => c.election(p).campaign(), ['signal', 'resign', DISPOSE], {
    proclaim: (held) =>
      each(
        () => held.proclaim('x'),
        () => held.resign(),
        () => held.proclaim('y'),
      ),
  }),
  Candidacy: withInstance(lead, ['isLeader', 'close', DISPOSE]),
  Counter: {
    add: (c, p) => eachKey(p, (key) => c.counter(key).add()),
    value: (c, p) => eachKey(p, (key) => c.counter(key).value()),
  },
  Semaphore: withInstance((c, p) => c.semaphore(p, 1), ['acquire']),
  ReadWriteLock: withInstance((c, p) => c.readWriteLock(p), ['read', 'write']),
  Hold: withInstance((c, p) => c.semaphore(p, 1).acquire(), ['signal', 'release', DISPOSE]),
}
