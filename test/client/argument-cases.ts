// The arguments and options of every public method, for arguments.isolated.test.ts.
import { Client, op, when } from '../../src/client/index.ts'

export const WRONG = {
  undefined,
  null: null,
  number: 7,
  fraction: -1.5,
  nan: NaN,
  bigint: 7n,
  text: 'wrong',
  boolean: true,
  object: { wrong: 1 },
  array: [1],
  function: () => {},
  symbol: Symbol('wrong'),
  promise: Promise.resolve('k'),
  date: new Date(),
}

/** An argument: a valid value, and the kinds of wrong values that are valid too. */
const arg = (value, ...alsoValid) => ({ value, alsoValid })
const options = (value = {}, ...alsoValid) => ({ value, isOptions: true, alsoValid })
const OPTIONS = options({}, 'undefined')
const KEY = arg('k', 'text')
const VALUE = arg('1', 'text')
const OPTIONAL_TEXT = arg(undefined, 'undefined', 'text')
const FUNCTION = arg(() => {}, 'function')
const NUMBER = arg(1, 'number')
const AMOUNT = arg(1, 'number', 'bigint')
const JSON_VALUE = arg(1, 'null', 'number', 'fraction', 'text', 'boolean', 'object', 'array', 'date')
const NAME = arg('n9', 'text')
const NAMES = arg(['n9'])
const LEASE_ID = arg('0123456789abcdef')
const RANGE = options({ prefix: 'k' })
const KEYS = options({ prefix: 'k' }, 'text')
const OPERATOR = arg('=')

/** The kinds of wrong values that an option accepts. Other tests cover those that are undefined. */
export const VALID = {
  ...Object.fromEntries(
    Object.entries({
      number:
        'timeoutMs ttlMs waitMs graceMs rememberMs maxStaleMs minRevision revision ifRevision limit pageSize attempts inflightMax waitingMax port shards',
      text: 'name note owner key prefix from cursor separator contentType token tokenFile cacheFile by endpoints',
      boolean:
        'ifAbsent ifExists keepTtl prev sessions strict all reverse keysOnly initial values dryRun batches ignoreUnknownKeys fallbackToDefaults waitForCluster followAdvertised',
      function: 'onProblem onProgress',
    }).flatMap(([kind, names]) => names.split(' ').map((name) => [name, [kind]])),
  ),
  min: ['number', 'bigint'],
  max: ['number', 'bigint'],
  ...Object.fromEntries(['at', 'since', 'until', 'to'].map((name) => [name, ['number', 'text', 'date']])),
  ...Object.fromEntries(
    'signal consistency readFrom tls on schema except ifUnchanged lease fence without'
      .split(' ')
      .map((name) => [name, []]),
  ),
}

/** For each public object, how to get one, and the arguments of its methods. */
export const SUBJECTS = {
  client: [
    (client) => client,
    {
      on: [arg('leader'), FUNCTION],
      once: [arg('leader'), FUNCTION],
      get: [KEY, OPTIONS],
      getJson: [KEY, OPTIONS],
      getMany: [arg(['k']), OPTIONS],
      put: [KEY, VALUE, OPTIONS],
      putJson: [KEY, JSON_VALUE, OPTIONS],
      delete: [KEY, OPTIONS],
      add: [KEY, AMOUNT, OPTIONS],
      append: [KEY, VALUE, OPTIONS],
      touch: [KEY, OPTIONS],
      list: [options({}, 'text'), OPTIONS],
      scan: [OPTIONS],
      page: [OPTIONS],
      // As a callback of `Array.map`, it receives an index.
      count: [options({}, 'text', 'undefined'), options({}, 'undefined', 'number', 'fraction', 'nan')],
      deleteRange: [RANGE],
      history: [KEYS, OPTIONS],
      diff: [KEYS, options({ since: 1 })],
      revert: [KEYS, options({ to: 1 })],
      txn: [],
      txnDocument: [arg({ else: [] }), OPTIONS],
      transaction: [FUNCTION, OPTIONS],
      watch: [OPTIONS],
      mirror: [KEYS, OPTIONS],
      settings: [arg('s/', 'text'), arg({ a: 1 }, 'object'), OPTIONS],
      lease: [options({ ttlMs: 60_000 })],
      keepRegistered: [KEY, VALUE, OPTIONS],
      leases: [OPTIONS],
      leaseInfo: [LEASE_ID, OPTIONS],
      keepLeaseAlive: [LEASE_ID, OPTIONS],
      revokeLease: [LEASE_ID, OPTIONS],
      lock: [KEY, OPTIONS],
      withLock: [KEY, FUNCTION, OPTIONS],
      runOnce: [NAME, arg('slot', 'text', 'number', 'fraction'), FUNCTION, OPTIONS],
      shutdown: [OPTIONS],
      lockInfo: [KEY, OPTIONS],
      election: [KEY],
      counter: [KEY],
      semaphore: [arg('s', 'text'), NUMBER],
      readWriteLock: [arg('s', 'text')],
      store: [NAME, OPTIONS],
      shards: [NAME, OPTIONS],
      status: [OPTIONAL_TEXT, OPTIONS],
      cluster: [OPTIONS],
      metrics: [OPTIONAL_TEXT, OPTIONS],
      version: [OPTIONAL_TEXT, OPTIONS],
      transferLeadership: [arg('n9', 'text', 'undefined'), OPTIONS],
      finishUpgrade: [OPTIONS],
      removeMembers: [NAMES, OPTIONS],
      promoteMembers: [NAMES, OPTIONS],
      demoteMembers: [NAMES, OPTIONS],
      replaceMember: [NAME, OPTIONS],
      distrustMember: [NAME, OPTIONS],
      cancelMemberChange: [OPTIONS],
      compact: [NUMBER, OPTIONS],
      purge: [KEY, OPTIONS],
      purgeStatus: [OPTIONS],
      advanceRevision: [NUMBER, OPTIONS],
      backup: [OPTIONS],
    },
  ],
  auth: [
    (client) => client.auth,
    {
      init: [OPTIONS],
      createToken: [NAME, OPTIONS],
      change: [arg({ revoke: [] }), OPTIONS],
      list: [OPTIONAL_TEXT, OPTIONS],
      self: [OPTIONS],
    },
  ],
  stores: [
    (client) => client.stores,
    {
      list: [OPTIONS],
      locate: [NAME, OPTIONS],
      create: [NAME, OPTIONS],
      move: [NAME, NAME, NAME, OPTIONS],
      adopt: [NAME, OPTIONS],
      drop: [NAME, OPTIONS],
    },
  ],
  op: [
    () => op,
    {
      put: [KEY, VALUE, OPTIONS],
      putJson: [KEY, JSON_VALUE, OPTIONS],
      delete: [KEY, OPTIONS],
      deleteRange: [RANGE],
      add: [KEY, arg(1, 'number', 'bigint'), OPTIONS],
      touch: [KEY, OPTIONS],
      append: [KEY, VALUE],
      get: [KEY],
      getJson: [KEY, OPTIONS],
      range: [RANGE],
      count: [KEYS],
    },
  ],
  functions: [
    () => ({ when: (keys) => when(keys).exists, newClient: (given) => new Client(given) }),
    { when: [options({}, 'text')], newClient: [options({ endpoints: '127.0.0.1:1' })] },
  ],
  comparison: [
    () => when('k'),
    {
      version: [OPERATOR, NUMBER],
      createRevision: [OPERATOR, NUMBER],
      revision: [OPERATOR, NUMBER],
      value: [OPERATOR, VALUE],
      lease: [OPERATOR, arg(undefined, 'undefined')],
      isUnchanged: [arg(undefined, 'undefined')],
    },
  ],
  txn: [
    (client) => [client.txn()],
    // oxlint-disable-next-line unicorn/no-thenable
    { if: [arg(when('k').exists)], then: [arg(op.get('k'))], else: [arg(op.get('k'))], nested: [], commit: [OPTIONS] },
  ],
  transaction: [
    (client) => new Promise((resolve) => void client.transaction((tx) => new Promise(() => resolve(tx)))),
    {
      get: [KEY],
      getJson: [KEY, OPTIONS],
      put: [KEY, VALUE, OPTIONS],
      putJson: [KEY, JSON_VALUE, OPTIONS],
      delete: [KEY],
      add: [arg('count', 'text'), AMOUNT, OPTIONS],
      touch: [KEY, OPTIONS],
    },
  ],
  counter: [(client) => client.counter('k'), { add: [AMOUNT, OPTIONS], value: [OPTIONS] }],
  watcher: [(client) => client.watch({ key: 'other' }), { next: [], return: [] }],
  mirror: [
    (client) => client.mirror('k'),
    { get: [KEY], has: [KEY], keys: [], values: [], onChange: [FUNCTION], refresh: [OPTIONS] },
  ],
  settings: [
    (client) => client.settings('s/', { a: 1 }),
    { set: [arg({ a: 2 }), OPTIONS], onChange: [FUNCTION], refresh: [OPTIONS] },
  ],
  lease: [(client) => client.lease({ ttlMs: 60_000 }), { revoke: [OPTIONS] }],
  lock: [(client) => client.lock('held'), { release: [OPTIONS] }],
  election: [
    (client) => client.election('e'),
    {
      campaign: [arg('me', 'text', 'undefined'), OPTIONS],
      lead: [VALUE, FUNCTION, OPTIONS],
      leader: [OPTIONS],
      observe: [OPTIONS],
    },
  ],
  leadership: [(client) => client.election('held').campaign(), { proclaim: [VALUE, OPTIONS], resign: [OPTIONS] }],
  semaphore: [(client) => client.semaphore('s', 1), { acquire: [OPTIONS] }],
  readWriteLock: [(client) => client.readWriteLock('rw'), { read: [OPTIONS], write: [OPTIONS] }],
  hold: [(client) => client.semaphore('held', 1).acquire(), { release: [OPTIONS] }],
}

/** These take nothing that could be wrong, or are internal. */
export const EXEMPT_METHODS = /\.(?:close|off|abandon)$|^transaction\.commit$/
