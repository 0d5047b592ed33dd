// The calls of the outcome test. Each says how to make it, and which result the store's record implies for it.
import { op, when, type CallOptions, type Client } from '../../../src/client/index.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import { LEASE_TTL_MS, markOf, textOf, type KeyChange, type RecordedStore } from './store.ts'

export interface GeneratedCall<T = unknown> {
  make(options: CallOptions & { readonly note?: string }): Promise<T>
  /** The part of the result that the store can confirm. By default, it is the whole result. */
  reported?(result: T): unknown
  /** The result that the changes of one revision imply. */
  readonly implied?: (changes: readonly KeyChange[]) => unknown
  /** For a call that changes no keys: one result for each effect that the store has at the end. */
  effects?(): Promise<unknown[]>
  /** The call takes no note. */
  readonly isCoordination?: boolean
}

export interface ScenarioContext {
  readonly client: Client
  readonly store: RecordedStore
  readonly prng: Prng
  /** Gives a call its number, makes it and records its outcome. Resolves with undefined if it fails. */
  readonly call: <T>(
    name: string,
    build: (id: number) => GeneratedCall<T> | Promise<GeneratedCall<T>>,
  ) => Promise<T | undefined>
  /** Lets another client write this key of a call now, and again between some of the call's requests. */
  readonly contest: (key: string, isLarge: boolean) => Promise<unknown>
}

/** Several calls write each of these keys, so that they conflict and wait for each other. */
const sharedKey = (prng: Prng, prefix: string): string => `${prefix}/${prng.below(4)}`

const written = ([{ revision, previous }]) => ({ revision, created: previous === undefined, previous: undefined })
const put = (client: Client, key: string, id: number, extra: object = {}): GeneratedCall => ({
  make: (options) => client.put(key, markOf(id), { ...options, ...extra }),
  implied: written,
})
const withPrevious = {
  reported: ({ revision, previous }) => ({ revision, previous: textOf(previous) }),
  implied: ([{ revision, previous }]) => ({ revision, previous }),
}

type Build = (context: ScenarioContext, id: number) => GeneratedCall | Promise<GeneratedCall>

const KEY_WRITES: Record<string, Build> = {
  put: ({ client, prng }, id) => put(client, sharedKey(prng, 'key'), id),
  'put of its own key': ({ client }, id) => put(client, markOf(id), id),
  'conditional put': async ({ client, prng, store }, id) => {
    const key = sharedKey(prng, 'key')
    const { revision } = await store.put(key, false)
    return put(client, key, id, prng.pick([{ ifRevision: revision }, { ifExists: true }, { ifAbsent: true }]))
  },
  'put with a large result': async ({ client, contest }, id) => {
    await contest(markOf(id), true)
    return { make: (options) => client.put(markOf(id), markOf(id), { ...options, prev: true }), ...withPrevious }
  },
  delete: async ({ client, contest }, id) => {
    await contest(markOf(id), false)
    return {
      make: (options) => client.delete(markOf(id), options),
      implied: ([{ revision }]) => ({ revision, deleted: true, previous: undefined }),
    }
  },
  'delete with a large result': async ({ client, contest }, id) => {
    await contest(markOf(id), true)
    return { make: (options) => client.delete(markOf(id), { ...options, prev: true }), ...withPrevious }
  },
  deleteRange: async ({ client, contest }, id) => {
    await Promise.all(['a', 'b'].map((name) => contest(`${markOf(id)}/${name}`, false)))
    return {
      make: (options) => client.deleteRange({ ...options, prefix: `${markOf(id)}/` }),
      implied: (changes) => ({ revision: changes[0].revision, deleted: changes.length }),
    }
  },
  add: ({ client, prng }, id) => ({
    make: (options) => client.add(sharedKey(prng, 'sum'), id, options),
    implied: ([{ revision, value }]) => ({ revision, value: BigInt(value) }),
  }),
  counter: ({ client, prng }, id) => ({
    make: (options) => client.counter(sharedKey(prng, 'sum')).add(id, options),
    implied: ([{ value }]) => BigInt(value),
  }),
  append: ({ client, prng }, id) => ({
    make: (options) => client.append(sharedKey(prng, 'log'), markOf(id), options),
    implied: written,
  }),
  txn: ({ client, prng }, id) => ({
    make: (options) =>
      client
        .txn()
        .if(when(sharedKey(prng, 'key')).version('>', 2))
        .then(op.put('then', markOf(id)))
        .else(op.put('else', markOf(id)))
        .commit(options),
    reported: ({ revision, succeeded }) => ({ revision, succeeded }),
    implied: ([{ revision, key }]) => ({ revision, succeeded: key === 'then' }),
  }),
  'txn with a large result': async ({ client, prng, contest }, id) => {
    await contest(markOf(id), true)
    const replace = client.txn().then(op.put(markOf(id), markOf(id), { prev: true }))
    // Comparisons cannot guard a nested transaction, so the client sends it without its session.
    const txn = prng.chance(1, 3) ? client.txn().then(replace.nested()) : replace
    return {
      make: (options) => txn.commit(options),
      reported: ({ results: [first] }) => withPrevious.reported(first.results?.[0] ?? first),
      implied: withPrevious.implied,
    }
  },
  'txn that reads invalid JSON': ({ client }, id) => ({
    make: (options) =>
      client
        .txn()
        .then(op.put(markOf(id), markOf(id)), op.getJson(markOf(id)))
        .commit(options),
    implied: () => 'an error after the commit',
  }),
  txnDocument: ({ client, prng }, id) => ({
    make: (options) =>
      // oxlint-disable-next-line unicorn/no-thenable
      client.txnDocument({ then: [{ put: { key: sharedKey(prng, 'key'), value: markOf(id) } }] }, options),
    reported: ({ revision }) => revision,
    implied: ([{ revision }]) => revision,
  }),
  transaction: ({ client, prng }, id) => {
    const key = sharedKey(prng, 'key')
    const replace = async (tx) => {
      const previous = textOf(await tx.get(key))
      tx.put(key, markOf(id))
      return previous
    }
    return {
      make: (options) => client.transaction(replace, { ...options, attempts: prng.pick([1, 16]) }),
      implied: ([{ previous }]) => previous,
    }
  },
}

/** A release removes something that exists only once, so it cannot have two effects. */
const once = (isApplied: boolean) => (isApplied ? [undefined] : [])

/** Acquires a lock, and writes under its fence. The lock is then released, lost or kept. */
async function useLock({ client, store, prng, call }: ScenarioContext): Promise<void> {
  const name = `lock/${prng.below(24)}`
  const entries = async () => {
    const { holder, queue } = await store.node.lock(name)
    return holder === undefined ? queue : [holder, ...queue]
  }
  let heldBy
  /** The client continues to remove an entry in the background, so the end of the test may no longer show it. */
  let atFailure
  const lock = await call('lock', (id) => ({
    isCoordination: true,
    async make(options) {
      const waitMs = prng.pick([0, 500])
      const acquired = await client
        .lock(name, { ...options, owner: markOf(id), ttlMs: 60_000, waitMs })
        .catch((error) => {
          atFailure = store.whileBusy(entries())
          throw error
        })
      heldBy = (await store.whileBusy(entries()))[0]
      return acquired
    },
    reported: ({ token }) => token,
    effects: async () =>
      (heldBy === undefined ? [...(await atFailure), ...(await entries())] : [heldBy])
        .filter(({ owner }) => owner.startsWith(markOf(id)))
        .map(({ token }) => token)
        .slice(0, 1),
  }))
  if (lock === undefined) return
  const ending = prng.pick(['released', 'released', 'released', 'released', 'lost', 'kept'])
  await Promise.all([
    prng.chance(2, 3) && call('fenced put', (id) => put(client, markOf(id), id, { fence: lock })),
    ending === 'lost' && store.apply({ op: 'lease-revoke', lease: heldBy.lease }),
    ending === 'released' &&
      call('release', () => ({
        isCoordination: true,
        make: (options) => lock.release(options),
        effects: async () => once((await entries()).every(({ token }) => token !== lock.token)),
      })),
  ])
}

/** Grants a lease, and attaches a key to it. The lease is then revoked or lost. */
async function useLease({ client, store, prng, call }: ScenarioContext): Promise<void> {
  const lease = await call('lease', (id) => {
    const ttlMs = LEASE_TTL_MS + id
    let granted = []
    return {
      isCoordination: true,
      async make(options) {
        const result = await client.lease({ ...options, ttlMs })
        granted = (await store.whileBusy(store.node.leases())).filter((one) => one.ttlMs === ttlMs)
        return result
      },
      reported: (result) => result.id,
      // A failed call may leave a lease behind, which has no keys and whose ID nobody knows.
      effects: async () => granted.map((one) => one.lease),
    }
  })
  if (lease === undefined) return
  const ending = prng.pick(['revoke', 'revoke', 'revokeLease', 'lost'])
  await Promise.all([
    prng.chance(2, 3) && call('leased put', (id) => put(client, sharedKey(prng, 'leased'), id, { lease })),
    ending === 'lost' && store.apply({ op: 'lease-revoke', lease: lease.id }),
    ending.startsWith('revoke') &&
      call(ending, async (id) => {
        // A late grant can create the lease again, but not this key.
        await store.put(markOf(id), false, lease.id)
        return {
          isCoordination: true,
          make: (options) => (ending === 'revoke' ? lease.revoke(options) : client.revokeLease(lease.id, options)),
          reported: () => undefined,
          implied: () => undefined,
        }
      }),
  ])
}

const keyWrite = (name: string) => (context: ScenarioContext) =>
  context.call(name, (id) => KEY_WRITES[name](context, id))

/** Scenarios with several steps count twice, because each step needs the success of the previous one. */
const LONG_SCENARIOS = [
  useLock,
  useLease,
  ...Object.keys(KEY_WRITES)
    .filter((name) => name.endsWith('large result'))
    .map(keyWrite),
]

export const SCENARIOS = [...Object.keys(KEY_WRITES).map(keyWrite), useLock, useLease, ...LONG_SCENARIOS]

export const CALL_NAMES = [
  ...Object.keys(KEY_WRITES),
  'lock',
  'fenced put',
  'release',
  'lease',
  'leased put',
  'revoke',
  'revokeLease',
]
