// Tests every method of the request context for its permission check, its fault barrier and its admission.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import { RESERVE } from '../../src/node/admission/reserve.ts'
import { LIMITS } from '../../src/node/limits.ts'
import { RequestContext } from '../../src/node/request-context.ts'
import { TrustedProxies } from '../../src/server/http/connections/trusted-proxies.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { tokenFor } from '../support/tokens.ts'

const OPTIONS = { consistency: 'linearizable', timeoutMs: 5_000 }
const RANGE = { range: ALL_KEYS, limit: 10, reverse: false, countOnly: false }
const value = new Uint8Array(1)
const PUT = { op: 'put', key: 'a', value, contentType: '', condition: NO_CONDITION, wantsPrevious: false }
const LOCK = { op: 'lock', kind: 'lock', name: 'l', lease: '1'.repeat(16), ttlMs: 9_000, owner: '', value, waitMs: 0 }

const WITH_CALLBACK = {
  write: (node, done) => node.write(PUT, 5_000, done),
  acquire: (node, done) => node.acquire({ ...LOCK, value: new Uint8Array(0) }, 5_000, done),
  read: (node, done) => node.read('a', OPTIONS, done),
  readAtRevision: (node, done) => node.readAtRevision('a', 2, OPTIONS, done),
  list: (node, done) => node.list(RANGE, OPTIONS, done),
  stream: (node, done) => node.stream(RANGE, OPTIONS, done),
  history: (node, done) => node.history({ ...RANGE, since: 0, wantsValues: true }, OPTIONS, done),
  changedKeys: (node, done) => node.changedKeys({ ...RANGE, after: 0 }, OPTIONS, done),
  revisionAt: (node, done) => node.revisionAt(Number.MAX_SAFE_INTEGER, OPTIONS, done),
  inspect: (node, done) => node.inspect(OPTIONS, () => undefined, done),
  watch: (node, done) => node.watch({ range: ALL_KEYS, timeoutMs: 5_000 }, { onProgress: done, onFailure: done }),
  observe: (node, done) => node.observe('lock', 'l', done, done),
}
const OPEN = new Set([
  'nodeInfo',
  'identity',
  'liveness',
  'readiness',
  'refused',
  'leaseTtlMs',
  'leaseHasKeys',
  'isContended',
  'abandonedLockOf',
  'self',
  'client',
])
// In tests, the names of private methods start with a dollar sign.
const CHECKED = Object.getOwnPropertyNames(RequestContext.prototype).filter(
  (name) => name !== 'constructor' && !name.startsWith('$') && !OPEN.has(name),
)

let cluster
const contextOf = (caller, onFault) => cluster.node('n1').nodeFor(undefined, caller, onFault)

beforeEach(async () => {
  cluster = await MemoryCluster.started(1)
  await cluster.mustPut('n1', 'a', '1')
})
afterEach(() => cluster.close())

it.each(CHECKED)('%s rejects an anonymous client while permissions are enforced', async (name) => {
  const account = { kind: 'account', name: 'admin', account: { roles: ['admin'] } }
  const changes = [account, tokenFor('admin'), { kind: 'mode', mode: 'enforce' }]
  await cluster.must('n1', { op: 'auth', isFirst: true, changes })
  const call = WITH_CALLBACK[name] ?? ((node, done) => done(node[name]([])))
  const outcome = new Promise((resolve) => void call(contextOf({}), resolve)).catch((error) => error)
  expect(await cluster.settled(outcome)).toMatchObject({ code: 'UNAUTHENTICATED' })
})

it.each(Object.entries(WITH_CALLBACK))('%s contains an exception from its callback', async (_name, call) => {
  const [fault, faults] = [new Error('thrown by a callback'), []]
  call(
    contextOf({}, (error) => faults.push(error)),
    () => {
      throw fault
    },
  )
  await cluster.until(() => faults.length > 0)
  expect(faults).toEqual([fault])
  expect(await cluster.mustGet('n1', 'missing')).toBeUndefined()
})

it.each([
  ['write', 'pending-writes', LIMITS.inflightCommandsMax],
  ['read', 'waiting-reads', LIMITS.waitingReadsMax],
  ['list', 'listings', LIMITS.openListingsMax],
  ['stream', 'listings', LIMITS.openListingsMax],
  ['watch', 'watches', LIMITS.watchersMax],
])('%s works for others while one client is at the limit', async (name, limit, max) => {
  const [job, ofJob, ofOther] = [contextOf({}), [], []]
  const count = max + RESERVE.perConnection + 1
  for (let nth = 0; nth < count; nth++) WITH_CALLBACK[name](job, (outcome) => ofJob.push(outcome))
  WITH_CALLBACK[name](contextOf({}), (outcome) => ofOther.push(outcome))
  await cluster.until(() => ofJob.length >= count && ofOther.length > 0)
  expect(ofJob.filter((outcome) => outcome instanceof Error)).toMatchObject([{ details: { limit } }])
  expect(ofOther[0]).not.toBeInstanceOf(Error)
})

it.each([
  ['write', 8_000],
  ['list', 100],
  ['history', 100],
  ['changedKeys', 100],
])('%s takes turns between connections, also behind a proxy', async (name, count) => {
  const [proxies, connection, order] = [new TrustedProxies([]), {}, []]
  for (let nth = 0; nth < count; nth++)
    WITH_CALLBACK[name](contextOf(proxies.clientOf(connection, '192.0.2.1')), () => order.push('job'))
  WITH_CALLBACK[name](contextOf({}), () => order.push('other'))
  await cluster.until(() => order.length > count)
  expect(order.indexOf('other')).toBeLessThan(count / 2)
})
