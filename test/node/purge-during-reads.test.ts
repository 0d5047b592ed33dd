// Applies a purge after each storage step of each kind of read. Nothing that is delivered afterwards has the value.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { WIRE_LIMITS } from '../../src/api/limits.ts'
import { ALL_KEYS, rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

const OPTIONS = { consistency: 'linearizable', timeoutMs: 60_000 }
const KEY = 'app/a-password'
const LISTING = { range: rangeOfPrefix('app/'), limit: 10, reverse: false }
const HISTORY = { since: 0, limit: 100, wantsValues: true }

let cluster
beforeEach(async () => {
  cluster = await MemoryCluster.started(1)
})
afterEach(async () => {
  vi.restoreAllMocks()
  expect(cluster.failures).toEqual(new Map())
  await cluster.close()
})

const tick = () => new Promise((resolve) => cluster.clock.after(10, resolve))
const ask = (method, ...request) =>
  new Promise((resolve) => cluster.node('n1').unrestricted[method](...request, OPTIONS, resolve))

/** Resolves with what the watch delivers once it has reached the end of the history. */
async function watch(request) {
  const reader = cluster.watch('n1', { range: rangeOfKey(KEY), ...request })
  while (!reader.heard.some((line) => /safe|compacted/.test(line))) await tick()
  return reader.heard
}

async function fill(count) {
  const put = { op: 'put', value: Buffer.from('v'), contentType: '', condition: NO_CONDITION, wantsPrevious: false }
  for (let first = 0; first < count; first += 100) {
    const success = Array.from({ length: 100 }, (_, at) => ({ ...put, key: `app/b/${first + at}` }))
    await cluster.must('n1', { op: 'txn', compares: [], success, failure: [] })
  }
}

const replace = () => cluster.mustPut('n1', KEY, 'safe')
const compact = (revision) => cluster.must('n1', { op: 'compact', revision: revision + 1, keepsVersions: true })

/** `read` gets the revision of the secret. With `isCurrent`, the secret is replaced only just before the purge. */
const READS = {
  'a past value': { read: (revision) => ask('readAtRevision', KEY, revision) },
  'a retained version': { prepare: compact, read: (revision) => ask('readAtRevision', KEY, revision) },
  'a page': { read: (revision) => ask('list', { ...LISTING, revision }) },
  'a page of several parts': {
    otherKeys: WIRE_LIMITS.pageEntriesMax,
    read: (revision) => ask('list', { ...LISTING, revision, limit: 2 * WIRE_LIMITS.pageEntriesMax }),
  },
  'a streamed listing': {
    read: async (revision) => {
      const stream = await ask('stream', { ...LISTING, revision })
      const page = await stream.next().catch((error) => error)
      await stream.close()
      return page
    },
  },
  'the history of a key': { read: () => ask('history', { ...HISTORY, range: rangeOfKey(KEY) }) },
  'the history of all keys': {
    otherKeys: 600,
    read: () => ask('history', { ...HISTORY, range: ALL_KEYS, limit: 500 }),
  },
  'a watch of the past': { prepare: restart, read: (revision) => watch({ fromRevision: revision }) },
  "a watch's previous value": { read: (revision) => watch({ fromRevision: revision + 1, wantsPrevious: true }) },
  'a read-only transaction': {
    isCurrent: true,
    read: async () => {
      const get = { op: 'get', ...LISTING, keysOnly: false, countOnly: false }
      const { answers } = cluster.write('n1', { op: 'txn', compares: [], success: [get], failure: [] }, 60_000)
      while (answers.length === 0) await tick()
      return answers
    },
  },
}

/** A node serves recent events from memory, in one step. */
async function restart() {
  await cluster.stop('n1')
  await cluster.start('n1')
  await cluster.mustGet('n1', KEY)
}

/** Holds back the result of the storage read with this number, until `resume` is called. */
function pauseAfter(step) {
  const resumed = Promise.withResolvers()
  const pause = { steps: 0, resume: resumed.resolve }
  const intercept = (target: Record<string, (...query) => Promise<unknown>>, names) => {
    for (const name of names) {
      const read = target[name].bind(target)
      vi.spyOn(target, name).mockImplementation(async (...query) => {
        const result = await read(...query)
        if (++pause.steps === step) await resumed.promise
        return result
      })
    }
    return target
  }
  const store = intercept(cluster.states.get('n1').current, ['changesFrom', 'recordAt'])
  const openView = store.openView.bind(store)
  vi.spyOn(store, 'openView').mockImplementation(() =>
    intercept(openView(), ['get', 'kept', 'list', 'keys', 'records', 'changes']),
  )
  return pause
}

function hasSecret(result) {
  if (result instanceof Uint8Array || typeof result === 'string') return Buffer.from(result).includes('secret')
  return typeof result === 'object' && result !== null && Object.values(result).some(hasSecret)
}

it.each(Object.entries(READS))('%s omits a value that is purged meanwhile', async (_, kind) => {
  const { read, prepare, otherKeys = 0, isCurrent = false } = kind
  await fill(otherKeys)
  for (let step = 1; ; step++) {
    const { revision } = await cluster.mustPut('n1', KEY, 'secret')
    if (!isCurrent) await replace()
    await prepare?.(revision)
    const pause = pauseAfter(step)
    let result
    void read(revision).then((outcome) => (result = outcome))
    await cluster.until(() => result !== undefined || pause.steps >= step)
    if (result !== undefined) {
      expect([step > 1, hasSecret(result)], 'the read has steps, and finds the value without a purge').toEqual([
        true,
        true,
      ])
      return
    }
    if (isCurrent) await replace()
    await cluster.must('n1', { op: 'purge', purgedKey: KEY })
    pause.resume()
    await cluster.until(() => result !== undefined)
    expect(hasSecret(result), `after step ${step}`).toBe(false)
    vi.restoreAllMocks()
    await cluster.settled(cluster.node('n1').purgeStatus({ timeoutMs: 20_000, waits: true }))
  }
})
