// A request releases its resources however it ends. The teardown of a test cluster checks this too.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { credentialsOf, tokenFor } from '../support/tokens.ts'

const web = (allow: string[], cluster: string[] = []) => ({
  kind: 'role',
  name: 'web',
  role: { grants: [{ prefix: '', allow }], cluster },
})

let cluster: MemoryCluster

const as = (account: string, name = cluster.leader!) => cluster.node(name).nodeFor(credentialsOf(account))

/** Writes as the administrator. */
function ask(command) {
  const responses: { readonly kind?: string }[] = []
  as('admin').write(command, 5_000, (outcome) => responses.push(outcome))
  return responses
}

async function must(command) {
  const responses = ask(command)
  await cluster.until(() => responses.length > 0)
  expect(responses).toEqual([expect.objectContaining({ revision: expect.any(Number) })])
}

const change = (...changes: object[]) => ({ op: 'auth', isFirst: false, changes })
const put = (key: string, value = 'v') =>
  must({
    op: 'put',
    key,
    value: Buffer.from(value),
    contentType: '',
    condition: { kind: 'none' },
    wantsPrevious: false,
  })

beforeEach(async () => {
  cluster = await MemoryCluster.started(3, {
    historyRetention: { ageMs: 2 ** 50, revisions: 10, bytes: 2 ** 50 },
    settingsOf: () => ({ watching: { watcherLagBytesMax: 1_000, watchWindowRevisionsMax: 2 } }),
  })
  const accounts = ['admin', 'shop'].map((name) => ({
    kind: 'account',
    name,
    account: { roles: [name === 'admin' ? 'admin' : 'web'] },
  }))
  const changes = [
    web(['read', 'lock']),
    ...accounts,
    tokenFor('admin'),
    tokenFor('shop'),
    { kind: 'mode', mode: 'enforce' },
  ]
  await must({ op: 'auth', isFirst: true, changes })
})
afterEach(() => cluster.close())

/** Watches all keys from this revision, and reads `reads` times. The returned list records how the watch ends. */
function watch(fromRevision: number | undefined, reads: number) {
  const ends: string[] = []
  let left = reads
  const end = (what: string) => () => void ends.push(what)
  const sink = { onProgress: () => true, onEvents: () => --left > 0 }
  as('shop').watch(
    { range: ALL_KEYS, fromRevision, wantsInitial: false, wantsPrevious: false, only: undefined, timeoutMs: 5_000 },
    { ...sink, onCompacted: end('compacted'), onLagging: end('lagging'), onFailure: end('failed') },
  )
  return ends
}

it.each([
  ['whose history is compacted', 2, 'compacted'],
  ['whose reader is too slow', undefined, 'lagging'],
])('a watch %s', async (_what, fromRevision, how) => {
  for (let write = 0; write < 30; write++) await put('k')
  await cluster.advance(2_000)
  const ends = watch(fromRevision, 1)
  await cluster.advance(100)
  for (let write = 0; write < 3 && ends.length === 0; write++) await put('k', 'x'.repeat(900))
  await cluster.until(() => ends.length > 0)
  expect(ends).toEqual([how])
})

it('a cancelled observer receives nothing more', async () => {
  const told: string[] = []
  const observation = as('shop').observe(
    'election',
    'e',
    () => {},
    ({ code }) => void told.push(code),
  )
  await cluster.advance(100)
  observation.cancel()
  await must(change(web([])))
  await cluster.advance(2_000)
  expect(told).toEqual([])
})

it('a state copy is released if the caller loses its permission while it is made', async () => {
  const [behind] = cluster.followers
  await must(change(web([], ['backup'])))
  await cluster.advance(100)
  cluster.isHeld = ({ to }) => to === cluster.idOf(behind!)
  const copies = Promise.allSettled([1, 2].map(() => as('shop', behind).copyState(10_000)))
  const narrowed = ask(change(web([])))
  await cluster.until(() => narrowed.length > 0)
  cluster.release()
  expect(await cluster.settled(copies)).toMatchObject([1, 2].map(() => ({ reason: { code: 'PERMISSION_DENIED' } })))
  const copy = await cluster.settled(as('admin', behind).copyState(5_000))
  await copy.close()
})
