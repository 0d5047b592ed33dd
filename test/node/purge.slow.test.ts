// Purges on whole nodes in memory: what readers and watchers get, and how members finish after failures.
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { Prng } from '../../src/lib/prng.ts'
import { CapturedResult, MemoryCluster } from '../support/memory-cluster.ts'
import { SEED } from '../support/seed.ts'

const OPTIONS = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs: 5_000 }
const NAMES = ['n1', 'n2', 'n3']
const KEY = 'app/password'

let cluster
let audited
beforeEach(async () => {
  audited = []
  cluster = await MemoryCluster.started(3, { audit: { write: (line) => audited.push(line) } })
})
afterEach(async () => {
  expect(cluster.failures).toEqual(new Map())
  await cluster.close()
})

const purge = (name = cluster.leader) => cluster.must(name, { op: 'purge', purgedKey: KEY })
const status = (name = cluster.leader) =>
  cluster.settled(cluster.node(name).purgeStatus({ timeoutMs: 20_000, waits: true }))
const statesOf = ({ members }) => Object.fromEntries(members.map(({ name, state }) => [name, state]))

function ask(method, ...request) {
  const heard = new CapturedResult()
  cluster.node('n2').unrestricted[method](...request, OPTIONS, (outcome) => heard.answers.push(outcome))
  return cluster.answer(heard)
}

async function watch(request) {
  const reader = cluster.watch('n2', request)
  await cluster.advance(200)
  return reader.heard.filter((line) => !line.startsWith('progress'))
}

/** Whether a member's log or any of its states contains the text. */
function hasOnDisk(name, text) {
  const { log, store } = cluster.disk(name)
  const values = [...store.states()].flatMap(([, { all }]) => all.flatMap((contents) => [...contents.values.values()]))
  return [...values, ...log.entries.map(({ data }) => data)].some((bytes) => Buffer.from(bytes).includes(text))
}

describe('a retry does not write a purged value to the log again', () => {
  const dedup = { kind: 'key', key: 'once', fingerprint: '0'.repeat(16) }
  const write = {
    op: 'put',
    key: KEY,
    value: Buffer.from('second secret'),
    contentType: '',
    condition: NO_CONDITION,
    dedup,
  }

  it.each([
    ['with a purged response', true, { kind: 'refused', reason: 'result-purged' }],
    ['with an intact response', false, { kind: 'put' }],
  ])('%s', async (_what, wantsPrevious, result) => {
    await cluster.mustPut('n1', KEY, 'first secret')
    await cluster.must('n1', { ...write, wantsPrevious })
    await cluster.mustPut('n1', KEY, 'safe')
    await purge()
    expect((await status()).complete).toBe(true)
    for (const name of NAMES)
      expect(await cluster.answer(cluster.write(name, { ...write, wantsPrevious }))).toMatchObject({
        kind: 'replayed',
        result,
      })
    await cluster.advance(1_000)
    expect(NAMES.filter((name) => hasOnDisk(name, 'secret'))).toEqual([])
  })

  it('through a member that has not applied the purge yet', async () => {
    const retry = { ...write, wantsPrevious: false }
    const [behind] = cluster.followers
    await cluster.must(behind, retry)
    await cluster.mustPut(behind, KEY, 'safe')
    cluster.disk(behind).appends.shut()
    cluster.isolate(behind)
    await purge()
    await cluster.until(() => !hasOnDisk(cluster.leader, 'secret'))
    cluster.rejoin(behind)
    const outcome = cluster.write(behind, retry, 30_000)
    await cluster.advance(500)
    cluster.disk(behind).appends.open()
    expect(await cluster.answer(outcome)).toMatchObject({ kind: 'replayed' })
    expect(hasOnDisk(cluster.leader, 'secret')).toBe(false)
  })
})

// Readers must get the same results before and after the values are removed from the files.
describe.each([
  ['before', 0],
  ['after', 1e12],
])('%s the files are rewritten', (_when, freeBytes) => {
  beforeEach(async () => {
    // Revisions 2 to 6.
    for (const [key, value] of [
      ['app/color', 'red'],
      [KEY, 'secret'],
      ['app/color', 'blue'],
      [KEY, 'safe'],
      ['app/color', 'green'],
    ])
      await cluster.mustPut('n1', key, value)
    if (cluster.leader === 'n2') await cluster.settled(cluster.node('n2').transferLeadership('n1'))
    cluster.disk('n2').freeBytes = freeBytes
    await purge()
    expect(statesOf(await status()).n2).toBe(freeBytes === 0 ? 'failing' : 'erased')
    expect(hasOnDisk('n2', 'secret')).toBe(freeBytes === 0)
  })

  it('only reads of the purged value get COMPACTED', async () => {
    const compacted = { code: 'COMPACTED', details: { compactRevision: 5, purgedBelow: 5 } }
    const text = async (key, revision) => (await ask('readAtRevision', key, revision)).entry?.value.toString()
    expect(await ask('readAtRevision', KEY, 3)).toMatchObject(compacted)
    expect(await ask('readAtRevision', KEY, 4)).toMatchObject(compacted)
    expect([await text(KEY, 2), await text(KEY, 5), await text('app/color', 3)]).toEqual([undefined, 'safe', 'red'])
    const list = (prefix, revision, more) =>
      ask('list', { range: rangeOfPrefix(prefix), revision, limit: 10, reverse: false, ...more })
    expect(await list('app/', 4)).toMatchObject(compacted)
    expect([await list('app/', 2), await list('app/c', 4), await list('app/', 5)].map(({ count }) => count)).toEqual([
      1, 1, 2,
    ])
    expect((await list('app/', 4, { keysOnly: true })).items[1].entry.value).toHaveLength(0)
  })

  it('a retained version gets COMPACTED', async () => {
    await cluster.must('n1', { op: 'compact', revision: 6, keepsVersions: true })
    expect(await ask('readAtRevision', KEY, 3)).toMatchObject({ code: 'COMPACTED', details: { purgedBelow: 5 } })
    expect((await ask('readAtRevision', 'app/color', 3)).entry.value.toString()).toBe('red')
  })

  it.each(['', 'app/'])('the history of "%s" keeps the change without its value', async (prefix) => {
    const { changes } = await ask('history', { range: rangeOfPrefix(prefix), since: 0, limit: 10, wantsValues: true })
    expect(changes.map(({ value, isErased }) => (isErased ? ['erased', value] : value.toString()))).toEqual([
      'green',
      'safe',
      'blue',
      ['erased', undefined],
      'red',
    ])
  })

  it('only watches that would get the purged value end, without a gap', async () => {
    const range = rangeOfPrefix('app/')
    expect(await watch({ range, fromRevision: 2 })).toEqual(['2: app/color=red', 'compacted 5'])
    expect(await watch({ range, fromRevision: 4 })).toHaveLength(3)
    expect(await watch({ range: rangeOfKey('app/color'), fromRevision: 2 })).toHaveLength(3)
    expect(await watch({ range, fromRevision: 2, only: 'delete' })).toEqual([])
    expect(await watch({ range, fromRevision: 5, wantsPrevious: true })).toEqual([
      `5: ${KEY}=safe`,
      '6: app/color=green (was blue)',
    ])
  })
})

it('ends a paused watch that has missed the value, and leaves a live one alone', async () => {
  const [paused, live] = [cluster.watch('n2'), cluster.watch('n2')]
  await cluster.advance(100)
  paused.isBusy = true
  for (const [key, value] of [
    ['a', '1'],
    [KEY, 'secret'],
    [KEY, 'safe'],
  ])
    await cluster.mustPut('n2', key, value)
  await purge('n2')
  paused.resume()
  await cluster.mustPut('n2', 'a', '2')
  expect(paused.heard.slice(-2)).toEqual(['2: a=1', 'compacted 4'])
  expect(live.heard.at(-1)).toBe('5: a=2')
})

it('is audited with its key', async () => {
  await purge()
  expect(audited.find(({ op }) => op === 'purge')).toMatchObject({ on: [`the key "${KEY}"`], outcome: 'done' })
})

it('reports a member without disk space, which finishes once space is available', async () => {
  const [full] = cluster.followers
  cluster.disk(full).freeBytes = 0
  await purge()
  const { complete, members } = await status()
  expect(complete).toBe(false)
  expect(members.find(({ name }) => name === full)).toMatchObject({
    state: 'failing',
    error: expect.stringMatching(/free disk space/),
  })
  cluster.disk(full).freeBytes = 1e12
  await cluster.advance(11_000)
  expect((await status()).complete).toBe(true)
})

it('does not make followers that keep up receive a snapshot', async () => {
  const purging = cluster.write(cluster.leader, { op: 'purge', purgedKey: KEY })
  cluster.disk(cluster.followers[0]).latencyMs = () => 80
  for (let nth = 0; nth < 100; nth++) await cluster.mustPut(cluster.leader, 'other', `${nth}`)
  await cluster.answer(purging)
  expect((await status()).complete).toBe(true)
  expect(NAMES.map((name) => cluster.states.get(name).receivedIndex)).toEqual([0, 0, 0])
})

it('erases on every member, whenever members crash, and keeps the replicas equal', async () => {
  const prng = new Prng(`purge ${SEED}`)
  for (const name of NAMES) cluster.disk(name).latencyMs = () => prng.below(5)
  for (let round = 0; round < 25; round++) {
    const secret = `secret ${round}.`
    const victim = NAMES[prng.below(3)]
    const survivor = NAMES.find((name) => name !== victim)
    await cluster.mustPut(survivor, KEY, secret)
    await cluster.must(survivor, {
      op: 'delete',
      key: KEY,
      condition: NO_CONDITION,
      wantsPrevious: true,
      dedup: { kind: 'key', key: `k${round}`, fingerprint: '00000000000000f1' },
    })
    await cluster.advance(prng.below(500))
    const isEarly = prng.chance(1, 3)
    if (isEarly) {
      cluster.crash(victim)
      await cluster.until(() => cluster.leader !== undefined)
      await cluster.advance(500)
    }
    await purge(survivor)
    if (isEarly) expect(statesOf(await status(survivor))[victim]).toBe('unreachable')
    else {
      await cluster.advance(prng.below(120))
      cluster.crash(victim)
    }
    await cluster.start(victim)
    await cluster.until(() => NAMES.every((name) => cluster.node(name).readiness().ok))
    await cluster.advance(500)
    expect(statesOf(await status(survivor)), `round ${round}`).toEqual({ n1: 'erased', n2: 'erased', n3: 'erased' })
    expect(
      NAMES.filter((name) => hasOnDisk(name, secret)),
      `round ${round}`,
    ).toEqual([])
    expect(new Set(NAMES.map((name) => cluster.node(name).digest().digest)).size).toBe(1)
  }
})
