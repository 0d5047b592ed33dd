// The retained versions of a setting can be read, compared and restored even after a busy counter has caused the
// history to be compacted.
import { describe, expect, it, onTestFinished } from 'vitest'
import pino from 'pino'
import { DiffAnswer, HistoryAnswer } from '../../../src/api/json/schemas.ts'
import { MemoryCluster } from '../../support/memory-cluster.ts'
import { WALL_MS } from '../../../src/testing/memory-member.ts'
import { buildCheckedApp } from './conformance.ts'
import { schemaErrors } from '../../support/schema-errors.ts'

const NEVER = 2 ** 50

async function openStore() {
  const cluster = await MemoryCluster.started(1, {
    historyRetention: { ageMs: NEVER, revisions: 50, bytes: NEVER },
  })
  const { server } = buildCheckedApp({
    node: cluster.node('n1').unrestricted,
    nodeFor: () => cluster.node('n1').unrestricted,
    log: pino({ level: 'silent' }),
    versions: { release: '0.1.0', node: 'v20' },
    isLoopback: true,
    allowedHosts: [],
    wallMs: () => WALL_MS + cluster.clock.now(),
  })
  onTestFinished(() => server.close())
  await server.ready()
  const ask = (method, url, payload) => cluster.settled(server.inject({ method, url, payload }))
  const get = async (url, schema) => {
    const document = (await ask('GET', url)).json()
    if (schema !== undefined) expect(schemaErrors(schema, document)).toEqual([])
    return document
  }
  const post = async (url, document) => (await ask('POST', url, JSON.stringify(document))).json()
  const meta = () => cluster.states.get('n1').current.meta
  /** Increments the counter until the history starts after `revision`, and waits until older entries are removed. */
  const countPast = async (revision) => {
    while (meta().compactRevision <= revision) {
      for (let count = 0; count < 60; count++) await ask('POST', '/v1/kv/hits?add=1')
      await cluster.advance(5_000)
    }
    await cluster.advance(120_000)
  }
  return { cluster, ask, get, post, meta, countPast }
}

/** The revisions of a key that was changed five times in quick succession. */
async function paintedStore() {
  const store = await openStore()
  const revisions = {}
  for (const color of ['red', 'green', 'blue', 'pink', 'gold']) {
    await store.ask('PUT', '/v1/kv/config/color?note=taste', color)
    revisions[color] = store.meta().revision
  }
  await store.ask('PUT', '/v1/kv/config/size', '10')
  await store.countPast(store.meta().revision)
  return { ...store, revisions }
}

describe('a setting next to a busy counter', () => {
  it('lists all of its changes', async () => {
    const { get, revisions } = await paintedStore()
    const { changes } = await get('/v1/history?key=config/color&values', HistoryAnswer)
    expect(changes.map(({ value }) => value)).toEqual(['gold', 'pink', 'blue', 'green', 'red'])
    expect(changes[4]).toMatchObject({ revision: revisions.red, note: 'taste', version: 1 })
    const paged = []
    let cursor = ''
    do {
      const page = await get(`/v1/history?prefix=config/&values&limit=2${cursor}`)
      paged.push(...page.changes.map(({ value }) => value))
      cursor = page.more ? `&cursor=${page.cursor}` : undefined
    } while (cursor !== undefined)
    expect(paged).toEqual(['10', 'gold', 'pink', 'blue', 'green', 'red'])
  })
  it('can be read at every revision and time', async () => {
    const { ask, get, revisions } = await paintedStore()
    for (const color of Object.keys(revisions))
      expect((await ask('GET', `/v1/kv/config/color?at=r${revisions[color]}`)).payload).toBe(color)
    expect((await ask('GET', `/v1/kv/config/color?at=r${revisions.red - 1}`)).statusCode).toBe(410)
    const { changes } = await get('/v1/history?key=config/color&values')
    const early = await get('/v1/kv/config/color?at=2020-01-01T00:00:00Z')
    expect(early).toMatchObject({ code: 'COMPACTED', detail: expect.stringContaining(changes.at(-1).modifiedAt) })
    expect((await ask('GET', `/v1/kv/config/color?at=${changes[0].modifiedAt}`)).payload).toBe('gold')
  })

  it('can be diffed and reverted, individually and by prefix', async () => {
    const { ask, get, post, revisions } = await paintedStore()
    const { keys } = await get(`/v1/diff?key=config/color&since=r${revisions.blue}`, DiffAnswer)
    expect(keys).toMatchObject([{ before: { value: 'blue' }, after: { value: 'gold' } }])
    const folder = await get(`/v1/diff?prefix=config/&since=r${revisions.green}`, DiffAnswer)
    expect(folder.keys).toMatchObject([
      { key: 'config/color', before: { value: 'green' } },
      { key: 'config/size', before: null, after: { value: '10' } },
    ])
    expect(await post('/v1/revert', { key: 'config/color', to: `r${revisions.blue}` })).toMatchObject({
      keys: [{ key: 'config/color' }],
    })
    expect((await ask('GET', '/v1/kv/config/color')).payload).toBe('blue')
    const back = await post('/v1/revert', { prefix: 'config/', to: `r${revisions.red}`, except: ['config/size'] })
    expect(back).toMatchObject({ keys: [{ key: 'config/color' }] })
    expect((await ask('GET', '/v1/kv/config/color')).payload).toBe('red')
  })

  it('loses its history on an explicit compaction', async () => {
    const { ask, get, meta, post, revisions, cluster } = await paintedStore()
    const { revision } = meta()
    expect(await post('/v1/compact', { revision })).toEqual({ compactRevision: revision })
    await cluster.advance(120_000)
    expect((await get('/v1/history?key=config/color&values')).changes).toMatchObject([{ value: 'gold' }])
    expect((await ask('GET', `/v1/kv/config/color?at=r${revisions.blue}`)).statusCode).toBe(410)
    expect(await post('/v1/revert', { key: 'config/color', to: `r${revisions.blue}` })).toMatchObject({ status: 410 })
  })
})
