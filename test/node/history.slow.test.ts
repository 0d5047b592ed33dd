// Change metadata is the same on all nodes regardless of their clocks, also after restarts and upgrades.
import { describe, expect, it } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { CapturedResult, MemoryCluster } from '../support/memory-cluster.ts'
import { FakeHistory } from './fake-history.ts'
import { historyPage } from '../../src/node/reads/history.ts'
import { Prng } from '../../src/lib/prng.ts'
import { WALL_MS } from '../../src/testing/memory-member.ts'

const OPTIONS = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs: 5_000 }
const ALL = { range: rangeOfPrefix(''), below: undefined, since: 0, limit: 1_000, wantsValues: true }

async function ask(cluster, name, method, request) {
  const heard = new CapturedResult()
  cluster.node(name).unrestricted[method](request, OPTIONS, (outcome) => heard.answers.push(outcome))
  const response = await cluster.answer(heard)
  if (response instanceof Error) throw response
  return response
}

const put = (key, value, remark) => ({
  op: 'put',
  key,
  value: Buffer.from(value),
  contentType: '',
  condition: NO_CONDITION,
  wantsPrevious: false,
  ...(remark === undefined ? {} : { annotation: remark }),
})

const told = ({ key, isDeletion, value, origin }) =>
  `${key} ${isDeletion ? 'gone' : value} ${origin.client}${origin.note && `: ${origin.note}`}`

const pagesOf = async (store, request) => {
  const pages = []
  let below
  do {
    const page = await historyPage(store.openView(), store.store, { ...ALL, ...request, below })
    pages.push(page.changes)
    below = page.rest
  } while (below !== undefined)
  return pages
}

describe('the history', () => {
  it('reports the same time, client and note for each change on all nodes', async () => {
    const cluster = await MemoryCluster.started(3)
    await cluster.must('n1', put('config/color', 'red', { client: 'ada@laptop', note: '' }))
    await cluster.advance(60_000)
    await cluster.must('n2', put('config/color', 'blue', { client: 'ben', note: 'ticket 4711' }))
    await cluster.must('n3', put('other', 'x'))
    await cluster.must('n1', { op: 'delete', key: 'config/color', condition: NO_CONDITION, wantsPrevious: false })
    const responses = []
    for (const name of ['n1', 'n2', 'n3']) {
      const { changes } = await ask(cluster, name, 'history', { ...ALL, range: rangeOfPrefix('config/') })
      expect(changes.map(told)).toEqual([
        'config/color gone ',
        'config/color blue ben: ticket 4711',
        'config/color red ada@laptop',
      ])
      expect(changes[1].origin.atMs - changes[2].origin.atMs).toBeGreaterThanOrEqual(60_000)
      expect(changes[2].origin.atMs).toBeGreaterThan(WALL_MS)
      responses.push(changes)
      const whole = await ask(cluster, name, 'history', ALL)
      expect(whole.changes.map(({ key }) => key)).toEqual(['config/color', 'other', 'config/color', 'config/color'])
    }
    expect(responses[1]).toEqual(responses[0])
    expect(responses[2]).toEqual(responses[0])
    await cluster.close()
  })

  it('is paginated, and finds the revision for a time', async () => {
    const cluster = await MemoryCluster.started(1)
    const written = []
    for (let nth = 0; nth < 30; nth++) {
      const { revision } = await cluster.mustPut('n1', `k${nth % 3}`, String(nth))
      written.push(revision)
      await cluster.advance(100)
    }
    for (const range of [rangeOfPrefix(''), rangeOfPrefix('k'), rangeOfKey('k1')]) {
      const all = []
      let below
      do {
        const page = await ask(cluster, 'n1', 'history', { ...ALL, range, below, limit: 4 })
        all.push(...page.changes.map((change) => Number(change.value)))
        below = page.rest
      } while (below !== undefined)
      const expected = written.map((_, nth) => nth).filter((nth) => range.to !== 'k1\0' || nth % 3 === 1)
      expect(all).toEqual(expected.reverse())
    }
    const { changes } = await ask(cluster, 'n1', 'history', ALL)
    for (const { at, origin } of changes) {
      const found = await ask(cluster, 'n1', 'revisionAt', origin.atMs + 50)
      expect(found).toMatchObject({ revision: at.revision, atMs: origin.atMs })
    }
    expect(await ask(cluster, 'n1', 'revisionAt', WALL_MS - 1)).toMatchObject({ revision: 1 })
    await cluster.must('n1', { op: 'compact', revision: written[10] })
    await expect(ask(cluster, 'n1', 'revisionAt', changes.at(-5).origin.atMs)).rejects.toMatchObject({
      code: 'COMPACTED',
      message: expect.stringContaining('begins at'),
    })
    await cluster.close()
  })

  it('has increasing times despite clock skew, and recovers from a wrong clock', async () => {
    const cluster = new MemoryCluster(3)
    cluster.disk('n1').wallAheadMs = 3_000
    cluster.disk('n3').wallAheadMs = -4_000
    for (const { name } of cluster.members) await cluster.start(name)
    await cluster.until(() => cluster.leader !== undefined)
    const isRaised = () => [...cluster.states.values()].every(({ current }) => current.meta.clusterVersion >= 5)
    await cluster.until(isRaised)
    const leaders = new Set()
    for (let round = 0; round < 6; round++) {
      const { leader } = cluster
      leaders.add(leader)
      await cluster.mustPut(leader, 'k', String(round))
      await cluster.settled(cluster.node(leader).transferLeadership(cluster.followers[round % 2]))
      await cluster.until(() => cluster.leader !== undefined && cluster.leader !== leader)
    }
    expect(leaders.size).toBeGreaterThan(1)
    const timesOf = async () =>
      (await ask(cluster, 'n1', 'history', ALL)).changes.map(({ origin }) => origin.atMs).reverse()
    const times = await timesOf()
    expect(times).toEqual(times.toSorted((a, b) => a - b))
    const { leader } = cluster
    cluster.disk(leader).wallAheadMs = 86_400_000
    await cluster.mustPut(leader, 'k', 'from tomorrow')
    cluster.disk(leader).wallAheadMs = 0
    await cluster.mustPut(leader, 'k', 'from today')
    const [tomorrow, today] = (await timesOf()).slice(-2)
    expect(tomorrow - today).toBeGreaterThan(80_000_000)
    await cluster.close()
  })

  it('does not ask for an upgrade if the history is merely empty', async () => {
    const cluster = await MemoryCluster.started(1)
    await cluster.advance(2_000)
    expect(await ask(cluster, 'n1', 'revisionAt', WALL_MS - 1)).toMatchObject({ revision: 1 })
    const { revision } = await cluster.must('n1', put('k', 'v'))
    await cluster.must('n1', { op: 'compact', revision })
    await expect(ask(cluster, 'n1', 'revisionAt', WALL_MS - 1)).rejects.toMatchObject({ code: 'COMPACTED' })
    await cluster.close()
  })

  describe('of all keys', () => {
    it('reads only as many large values as a page needs', async () => {
      const store = new FakeHistory()
      const value = Buffer.alloc(1_048_576)
      for (let nth = 0; nth < 2_000; nth++) store.change([`k${nth}`, value])
      let read = 0
      const changesFrom = store.changesFrom.bind(store)
      store.changesFrom = async (...request) => {
        const page = await changesFrom(...request)
        read += page.records.length
        return page
      }
      const { changes } = await historyPage(store.openView(), store.store, ALL)
      expect(changes.map(({ at }) => at.revision)).toEqual([2_001, 2_000, 1_999])
      expect(read).toBeLessThan(40)
    })

    it.each([1, 2, 3, 4, 5])('is complete across pages for any value sizes: seed %i', async (seed) => {
      const prng = new Prng(seed)
      const store = new FakeHistory()
      const sizes = [Buffer.alloc(1), Buffer.alloc(900_000), Buffer.alloc(3_000_000)]
      const expected = []
      for (let nth = 0; nth < 300; nth++) {
        const writes = Array.from({ length: prng.between(1, 4) }, (_, sub) => [`k${sub}`, prng.pick(sizes)])
        const { changes } = store.change(...writes)
        expected.push(...changes.map(({ record }) => record.at))
      }
      const pages = await pagesOf(store, { limit: prng.between(1, 50) })
      expect(pages.flat().map(({ at }) => at)).toEqual(expected.reverse())
      for (const page of pages) expect(page.length).toBeGreaterThan(0)
    })
  })
})
