// The routes of /v1/stores on a real in-memory node. Only the responses of the other machines are scripted.
import { describe, expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../src/system-clock.ts'
import { QuorateError } from '../../src/api/errors.ts'
import * as schemas from '../../src/api/json/schemas.ts'
import { catalogOwner } from '../../src/api/stores.ts'
import { MemoryServer } from '../../src/server/embed/memory-server.ts'
import { planRestore } from '../../src/server/catalog/catalog-changes.ts'
import { MainStore } from '../../src/server/catalog/main-store.ts'
import { Reservations } from '../../src/server/catalog/reservations.ts'
import { StoreAdmin } from '../../src/server/catalog/store-admin.ts'
import { startObservedNode } from '../support/observed-node.ts'
import { storeRow } from './rows.ts'
import { schemaErrors } from '../support/schema-errors.ts'

const MACHINES = ['n1', 'n2', 'n3', 'n4']

class FourMachines extends MainStore {
  names = MACHINES
  /** What each machine reports. A machine with null does not respond. */
  reports = {}
  isHeld = (_machine, _offset) => false
  #reservations = new Map(MACHINES.map((name) => [name, new Reservations()]))

  get machines() {
    return this.names.map((name) => ({ id: name, name, peer: `${name}:7701` }))
  }

  async ask(call, [argument], names = this.names) {
    const responses = {
      addresses: () => ({ listen: { host: '0.0.0.0', port: 7700 } }),
      report: (name) => this.reports[name] ?? [],
      checkPorts: (name) => argument.filter(({ offset }) => this.isHeld(name, offset)).map(() => 'the port is in use'),
      reserve: (name) => this.#reservations.get(name).reserve(argument, 0),
    }
    const responding = MACHINES.filter((name) => names.includes(name) && this.reports[name] !== null)
    return new Map(responding.map((name) => [name, responses[call](name)]))
  }
}

async function open(options = {}) {
  const node = await startObservedNode()
  onTestFinished(() => node.close())
  await expect.poll(() => node.real.identity().life).not.toBeNull()
  const main = new FourMachines(node.real, systemClock)
  const stores = new StoreAdmin(main, { port: 7700, ...options })
  const logger = { warn: console.warn, error: console.error }
  const server = new MemoryServer({ node, nodeFor: () => node, logger, versions: {}, stores })
  const ask = (method, path, document) =>
    new Promise((resolve, reject) => {
      const [chunks, response] = [[], {}]
      const body = document && Buffer.from(JSON.stringify(document))
      server.serve(
        { method, path: /^\/(?:readyz|health)/.test(path) ? path : `/v1/stores${path}`, headers: {}, body },
        {
          onHead: (status) => (response.status = status),
          onChunk: (bytes) => chunks.push(Buffer.from(bytes)) > 0,
          onEnd: () => resolve({ ...response, body: JSON.parse(Buffer.concat(chunks).toString()) }),
          onBreak: () => reject(new Error('the response was cut off')),
        },
      )
    })
  /** Removes a machine. The change of the members takes until `committed` settles. */
  const remove = (name, committed = async () => {}) => {
    const changeMembers = async () => {
      await committed()
      main.names = main.names.filter((other) => other !== name)
      return 'removed'
    }
    return stores.changeMembers({ admit: async () => {}, changeMembers }, { action: 'remove', names: [name] }, 60_000)
  }
  return { node, ask, main, stores, remove }
}

const fits = (schema, { body }) => expect(schemaErrors(schema, body)).toEqual([])

test('responses match their schemas', async () => {
  const { ask } = await open()
  fits(schemas.CreatedStoreAnswer, await ask('PUT', '/orders'))
  fits(schemas.CreatedStoreAnswer, await ask('PUT', '/events', { shards: 2 }))
  for (const name of ['main', 'orders', 'events', 'events.1']) fits(schemas.StoreAnswer, await ask('GET', `/${name}`))
  fits(schemas.StoreAnswer, await ask('POST', '/orders/adopt'))
  fits(schemas.StoresAnswer, await ask('GET', ''))
  fits(schemas.Problem, await ask('POST', '/orders/move', { from: 'n1', to: 'n4' }))
  expect((await ask('DELETE', '/events')).body).toEqual({ dropped: ['events.0', 'events.1'] })
})

test('a replacement is rejected if its name is too long for a store that it would host', async () => {
  const { ask, node, stores } = await open()
  await ask('PUT', '/orders', { on: ['n1', 'n2', 'n3'] })
  const request = { action: 'replace', names: ['n3'], by: 'm'.repeat(58) }
  await expect(stores.changeMembers(node, request, 1_000)).rejects.toThrow('together exceed 63 characters')
})

test('concurrent requests create each store once, on ports of their own', async () => {
  const { ask } = await open()
  const responses = await Promise.all(['a', 'b', 'c', 'a', 'b', 'c'].map((name) => ask('PUT', `/${name}`)))
  expect(responses.map(({ status }) => status).toSorted((a, b) => a - b)).toEqual([201, 201, 201, 409, 409, 409])
  const { stores } = (await ask('GET', '')).body
  expect(new Set(stores.map(({ port }) => port))).toEqual(new Set([7800, 7900, 8000]))
})

test('a change whose outcome was unknown is reported as done', async () => {
  const { ask, node } = await open()
  node.lostResults.push(new QuorateError('LEADERSHIP_LOST', 'lost'))
  expect(await ask('PUT', '/orders')).toMatchObject({ status: 201, body: { port: 7800 } })
  node.lostResults.push(new QuorateError('LEADERSHIP_LOST', 'lost'))
  expect(await ask('DELETE', '/orders')).toMatchObject({ status: 200, body: { dropped: ['orders'] } })
  expect(node.real.catalog().version).toBe(2)
})

test('a drop succeeds although a machine is late, and the list names that machine', async () => {
  const { ask, main } = await open()
  const { id } = (await ask('PUT', '/orders')).body
  main.reports.n2 = [{ id, name: 'orders', record: null, pid: 1, child: null, problem: null }]
  expect(await ask('DELETE', '/orders?timeout=500ms')).toMatchObject({ status: 200, body: { dropped: ['orders'] } })
  const { body } = await ask('GET', '')
  expect([body.stopping, schemaErrors(schemas.StoresAnswer, body)]).toEqual([[{ name: 'orders', machine: 'n2' }], []])
})

test('a create waits until a new cluster can own stores', async () => {
  const { ask, node } = await open()
  const identity = node.real.identity()
  let calls = 0
  node.real.identity = () => (++calls < 10 ? { ...identity, life: null } : identity)
  expect((await ask('PUT', '/orders')).status).toBe(201)
  expect(node.real.catalog().stores).toMatchObject([{ owner: catalogOwner(identity) }])
})

test('a drop also removes the store that a concurrent restore has put in its place', async () => {
  const { ask, main, stores } = await open()
  await ask('PUT', '/orders')
  const restored = { id: storeRow(9).id, name: 'orders', isOpen: true }
  const restore = () => main.update(main.ownWriter, 60_000, (view) => planRestore(view, restored, 'n1', MACHINES))
  const writer = { write: (...args) => void restore().then(() => main.ownWriter.write(...args)) }
  expect(await stores.drop(writer, 'orders', 60_000)).toEqual(['orders'])
  expect(main.local.catalog.stores.map(({ phase }) => phase)).toEqual(['dropped', 'dropped'])
})

test('a store on a machine that is not a member has a remedy that works', async () => {
  const { ask, main } = await open()
  await main.update(main.ownWriter, 60_000, ({ owner }) => [storeRow(1, { owner, machines: ['n1', 'n2', 'n9'] })])
  expect((await ask('GET', '')).body.stores[0].problems).toContainEqual(expect.stringContaining('store move s1 n9'))
  expect((await ask('POST', '/s1/move', { from: 'n9', to: 'n4' })).status).toBe(200)
})

const copy = (child) => [{ id: storeRow(1).id, name: 's1', record: storeRow(1), child }]
const member = (machines, cluster = null) =>
  copy({ isMember: true, members: machines.map((name) => `s1.${name}`), cluster })

test.each([
  ['enforce', ['n1'], 409],
  ['enforce', ['n1', 'n4'], 200],
  ['off', ['n1'], 200],
])('without a peer secret, moving a store in mode %s with copies on %j gets %i', async (authMode, hosts, status) => {
  const { ask, main } = await open({ lacksPeerSecret: true })
  await main.update(main.ownWriter, 60_000, ({ owner }) => [storeRow(1, { owner })])
  const report = copy({ isMember: true, members: ['s1.n1'], cluster: null, authMode })
  main.reports = Object.fromEntries(hosts.map((name) => [name, report]))
  expect((await ask('POST', '/s1/move', { from: 'n1', to: 'n4' })).status).toBe(status)
})

test.each([
  ['is down and the move has copied nothing', { n4: null, n1: copy(null) }, /may have data/],
  ['runs, but its node does not', { n4: copy(null) }, /n4 hosts s1/],
  ['still votes', { n4: null, n1: member(['n1', 'n4'], {}) }, /n4 hosts s1/],
  ['is down and a node without a leader contradicts the row', { n4: null, n2: member(['n2']) }, /may have data/],
  ['is down and the move is complete', { n4: null, n1: member(['n1'], {}) }, /^removed$/],
  ['has no copy of a store that is down', { n1: null }, /^removed$/],
])('the removal of a machine that the row no longer lists, if it %s', async (_, reports, outcome) => {
  const { main, remove } = await open()
  await main.update(main.ownWriter, 60_000, ({ owner }) => [storeRow(1, { owner, machines: ['n1'] })])
  main.reports = reports
  expect(await remove('n4').catch(({ message }) => message)).toMatch(outcome)
})

async function openWithStore() {
  const opened = await open()
  await opened.main.update(opened.main.ownWriter, 60_000, ({ owner }) => [storeRow(1, { owner })])
  return opened
}

describe.each([
  ['create', (stores, writer) => stores.create(writer, 'a', { on: ['n4'] }, 60_000)],
  ['move', (stores, writer) => stores.move(writer, 's1', 'n1', 'n4', 60_000)],
])('a %s and the removal of its machine', (_, place) => {
  test('it is rejected while the removal is being committed, and allowed once that has failed', async () => {
    const { main, stores, remove } = await openWithStore()
    const removal = remove('n4', async () => {
      await expect(place(stores, main.ownWriter)).rejects.toThrow('a request is removing n4')
      throw new QuorateError('WOULD_LOSE_QUORUM', 'no quorum')
    })
    await expect(removal).rejects.toThrow('no quorum')
    await place(stores, main.ownWriter)
  })

  test('it is rejected while the outcome of the removal is unknown', async () => {
    const { main, stores, remove } = await openWithStore()
    await expect(remove('n4', () => Promise.reject(new QuorateError('TIMEOUT', 'slow')))).rejects.toThrow('slow')
    await expect(place(stores, main.ownWriter)).rejects.toThrow('a request is removing n4')
  })

  test('it is rejected if the removal completes while it is being planned', async () => {
    const { main, stores, remove } = await openWithStore()
    const ask = main.ask.bind(main)
    main.ask = async (call, ...rest) => {
      const responses = await ask(call, ...rest)
      if (call === 'checkPorts') await remove('n4')
      return responses
    }
    await expect(place(stores, main.ownWriter)).rejects.toMatchObject({ code: 'MEMBER_NOT_FOUND' })
  })

  test('the removal is rejected while it is being committed', async () => {
    const { main, stores, remove } = await openWithStore()
    let removal
    const write = (...args) => void (removal = remove('n4')).catch(() => {}).then(() => main.ownWriter.write(...args))
    await place(stores, { write })
    await expect(removal).rejects.toThrow('a store is being placed on n4')
  })
})

test('a reservation whose holder has crashed expires', () => {
  const reservations = new Reservations()
  const reserve = (purpose, nowMs) => reservations.reserve({ id: purpose, purpose, machines: ['n1'], forMs: 10 }, nowMs)
  expect([reserve('removal', 0), reserve('placement', 9), reserve('placement', 10)]).toEqual([true, false, true])
})

test('only probes with the parameter stores depend on the startup check', async () => {
  let state = 'orders is behind'
  const { ask } = await open({ startupCheck: () => state })
  await expect.poll(() => ask('GET', '/readyz')).toMatchObject({ status: 200 })
  expect(await ask('GET', '/readyz?stores')).toEqual({ status: 503, body: { ok: false, checks: { stores: state } } })
  expect(await ask('GET', '/health?exclude=NOSPACE')).toMatchObject({ status: 200 })
  expect(await ask('GET', '/health?exclude=NOSPACE&stores')).toMatchObject({ status: 503 })
  state = 'ok'
  expect(await ask('GET', '/health?exclude=NOSPACE&stores')).toMatchObject({ status: 200 })
  expect(await ask('GET', '/readyz?stores&verbose')).toMatchObject({ status: 200, body: { checks: { stores: 'ok' } } })
})

test('create skips the ports that another program holds on any machine, unless they are requested', async () => {
  const { ask, main } = await open()
  main.isHeld = (machine, offset) => machine === 'n4' && [100, 300].includes(offset)
  expect((await ask('PUT', '/events', { shards: 2 })).body.shards).toMatchObject([{ port: 7900 }, { port: 8100 }])
  expect((await ask('PUT', '/a', { port: 7800 })).body.detail).toContain('On n4, the port is in use')
  main.isHeld = () => true
  expect((await ask('PUT', '/a')).body.detail).toContain('the port is in use')
})

test('invalid requests change nothing', async () => {
  const { ask, node } = await open()
  await ask('PUT', '/events', { shards: 2 })
  const cases = [
    ['PUT', '/Orders', {}, 'lowercase'],
    ['PUT', '/a.1', {}, 'lowercase'],
    ['PUT', '/main', {}, 'always exists'],
    ['PUT', '/events', {}, 'already exists'],
    ['PUT', '/a', { on: ['n1', 'n2'] }, 'one, three or five'],
    ['PUT', '/a', { on: 'n1' }, 'list of member names'],
    ['PUT', '/a', { on: ['n9'] }, 'no member named n9'],
    ['PUT', '/a', { port: 7850 }, 'multiple of 100'],
    ['PUT', '/a', { port: 7900 }, 'belongs to the store events.1'],
    ['PUT', '/a', { shards: 31 }, 'each shard counts as one'],
    ['PUT', '/a', { replicas: 3 }, 'unknown field'],
    ['DELETE', '/main', {}, 'cannot be dropped'],
    ['DELETE', '/events.0', {}, 'dropped together'],
    ['DELETE', '/a', {}, 'no store named a'],
    ['POST', '/events.0/move', { from: 'n1' }, 'to must be the name'],
    ['POST', '/events.0/move', { from: 'n1', to: 'n4' }, 'still bootstrapping'],
  ]
  for (const [method, path, document, text] of cases)
    expect((await ask(method, path, document)).body).toMatchObject({
      detail: expect.stringContaining(text),
      outcome: 'not-applied',
    })
  expect(node.real.catalog().version).toBe(1)
})

test("a store's own port names the store, and refers to main for changes", async () => {
  const { ask } = await open({ port: 7800, store: { name: 'orders', offset: 100 } })
  expect((await ask('GET', '')).body).toMatchObject({ self: { name: 'orders', offset: 100 }, stores: [] })
  expect((await ask('PUT', '/other')).body.detail).toContain('through main, on port 7700')
})
