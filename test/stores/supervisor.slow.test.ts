// The supervisor of one machine, with real directories and a real in-memory node of `main`. Its children are scripted.
import { mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../src/system-clock.ts'
import { MainStore } from '../../src/server/catalog/main-store.ts'
import {
  inspectStore,
  markRestored,
  nodeDirectory,
  storeDirectory,
  writeRecord,
} from '../../src/stores/store-directory.ts'
import { StoreAdmin } from '../../src/server/catalog/store-admin.ts'
import { observeStores, statusOf } from '../../src/server/catalog/store-status.ts'
import { StoreSupervisor } from '../../src/stores/supervisor.ts'
import { nodeFileSystem } from '../../src/storage/node-file-system.ts'
import { replaceSmallFile } from '../../src/storage/small-file.ts'
import { temporaryDirectory } from '../backup/schedule/test-source.ts'
import { startObservedNode } from '../support/observed-node.ts'
import { claimBlock } from '../support/real-cluster.ts'
import { storeRow } from './rows.ts'

const RESTORED = { id: storeRow(9).id, name: 's1', isOpen: true }

/** A node that never finishes starting. */
const STARTING = '() => ({ value: null })'

/** `prepare` runs while the machine is still stopped. */
async function open(respond = STARTING, prepare = async () => {}, storeWaitMs = 3_600_000) {
  const [dataDir, node, warnings] = [temporaryDirectory(), await startObservedNode(), []]
  await expect.poll(() => node.real.identity().life).not.toBeNull()
  const path = join(dataDir, 'child.mjs')
  const listener = `({ number, request }) => request && process.send({ number, ...(${respond})(request, number) })`
  await writeFile(path, `process.on('message', ${listener})`)
  const [listen, peerListen] = [7700, 7701].map((port) => ({ host: '127.0.0.1', port }))
  const config = { name: 'n1', dataDir, listen, peerListen, peerAdvertise: '127.0.0.1:7701', storeWaitMs }
  const startedAtMs = []
  const logger = {
    debug() {},
    info: ({ childPid }) => childPid && startedAtMs.push(performance.now()),
    warn: (_, text) => warnings.push(text),
  }
  const supervisor = new StoreSupervisor(config, logger, { path, permanentFailure: 7 })
  const main = new MainStore(node.real, systemClock)
  // The in-memory node has no peer address.
  const known = [{ id: 'n1', name: 'n1', peer: config.peerAdvertise }]
  const members = () => known
  const askMachine = (_, request) => supervisor.handle(request)
  onTestFinished(async () => {
    await supervisor.stop()
    await node.close()
  })
  const report = () => supervisor.handle({ call: 'report', args: [] })
  const machine = {
    supervisor,
    main,
    startedAtMs,
    dataDir,
    warnings,
    report,
    rows: () => main.local.catalog.stores.map(({ id, phase }) => `${Number(id)} ${phase}`),
    create: (machines = ['n1']) =>
      main.update(main.ownWriter, 60_000, ({ owner }) => [storeRow(1, { owner, machines })]),
    put: (...rows) =>
      main.update(main.ownWriter, 60_000, ({ owner }) => rows.map((row) => storeRow(0, { ...row, owner }))),
    restore: async (fields = {}) => {
      await mkdir(nodeDirectory(dataDir, RESTORED.id), { recursive: true })
      await replaceSmallFile(nodeFileSystem, join(nodeDirectory(dataDir, RESTORED.id), 'identity'), { founders: [] })
      await markRestored(dataDir, { ...RESTORED, ...fields })
    },
    status: async () => {
      const reports = new Map([['n1', await report()]])
      return statusOf(observeStores(main.local, reports)[0], reports, ['n1'], 7700)
    },
  }
  await prepare(machine)
  supervisor.start()
  supervisor.attach({ node: Object.assign(node.real, { members, askMachine }), clock: systemClock })
  await report()
  return machine
}

/** A store named s1 on this machine. */
const s1 = (number, fields = {}) => storeRow(number, { name: 's1', offset: 100, machines: ['n1'], ...fields })

test('a pending restore whose directory was deleted never replaces the store', async () => {
  const { dataDir, report, rows, create, restore } = await open()
  await restore()
  await expect.poll(report).toMatchObject([{ problem: expect.stringContaining('create it first') }])
  await rm(storeDirectory(dataDir, RESTORED.id), { recursive: true })
  await create()
  await expect.poll(report).toMatchObject([{ id: storeRow(1).id, pid: expect.any(Number) }])
  expect(rows()).toEqual(['1 running'])
})

test('a restore without its data is rejected', async () => {
  const { dataDir, rows, create, status } = await open()
  await create()
  await markRestored(dataDir, RESTORED)
  await expect.poll(async () => (await status()).problems.join()).toContain('the restored data is missing')
  expect(rows()).toEqual(['1 running'])
})

test('a restored store is reported as starting, without the advice to restore it', async () => {
  const { rows, create, restore, status } = await open()
  await create()
  expect(await status()).toMatchObject({ health: 'unavailable' })
  expect((await status()).problems.join()).toContain('quorate restore')
  await restore()
  await expect.poll(status).toMatchObject({ id: RESTORED.id, nodes: [{ machine: 'n1' }] })
  expect(rows()).toEqual(['1 replaced', '9 running'])
  expect(await status()).toMatchObject({ health: 'starting' })
  expect((await status()).problems.join()).not.toContain('quorate restore')
})

test.each([
  ['was restored again', 'replaced', { replaces: s1(1).id }],
  ['was dropped and created again', 'dropped', { replaces: s1(1).id }],
  ['may have been restored again', 'replaced', {}],
])('a restore on a stopped machine is rejected if the store %s', async (_, phase, fields) => {
  const { dataDir, rows, status, warnings } = await open(STARTING, async ({ put, restore }) => {
    await restore(fields)
    await put(s1(1, { phase }), s1(2))
  })
  await expect.poll(status).toMatchObject({ id: s1(2).id, rejectedRestores: [RESTORED.id] })
  expect((await status()).problems.join()).toContain(`Delete ${storeDirectory(dataDir, RESTORED.id)}`)
  await expect.poll(() => warnings.join()).toContain('was rejected')
  expect([rows(), await inspectStore(dataDir, RESTORED.id)]).toEqual([[`1 ${phase}`, '2 running'], 'empty'])
})

test.each([
  ['it names the current store', { replaces: s1(2).id }, [s1(1, { phase: 'replaced' }), s1(2)]],
  ['only one store has had the name', {}, [s1(2)]],
])('a restore on a stopped machine takes effect and is logged if %s', async (_, fields, before) => {
  const { rows, warnings } = await open(STARTING, async ({ put, restore }) => {
    await restore(fields)
    await put(...before)
  })
  await expect.poll(() => warnings).toEqual([`the restore ${RESTORED.id} has replaced the contents of s1`])
  expect(rows().slice(-2)).toEqual(['2 replaced', '9 running'])
})

test('a restore on a running machine replaces the current store, even if it does not name it', async () => {
  const { rows, put, restore } = await open()
  await put(s1(1, { phase: 'replaced' }), s1(2))
  await restore()
  await expect.poll(rows).toEqual(['1 replaced', '2 replaced', '9 running'])
})

/** The restored catalog lists the store 1, but the machine runs its successor. */
async function openBesideRestoredMain(successor = {}) {
  const machine = await open(STARTING, async ({ main, dataDir }) => {
    await main.update(main.ownWriter, 60_000, () => [s1(1)])
    await mkdir(nodeDirectory(dataDir, s1(2).id), { recursive: true })
    await replaceSmallFile(nodeFileSystem, join(nodeDirectory(dataDir, s1(2).id), 'identity'), { founders: [] })
    await writeRecord(dataDir, s1(2).id, { row: s1(2, { version: 5, ...successor }), join: [] })
  })
  await expect.poll(machine.report).toMatchObject([{ id: s1(2).id, pid: expect.any(Number) }])
  return machine
}

test('a restore replaces a running store that a restored catalog does not list', async () => {
  const { restore, report } = await openBesideRestoredMain()
  await restore({ replaces: s1(2).id })
  await expect.poll(report).toMatchObject([{ id: RESTORED.id, pid: expect.any(Number) }])
})

test('a restore is rejected if a store that a restored catalog does not list has taken its port', async () => {
  const { restore, report, rows } = await openBesideRestoredMain({ name: 'other' })
  await restore({ replaces: s1(1).id })
  const rejected = { id: RESTORED.id, isRejected: true, problem: expect.stringContaining('other has taken the port') }
  await expect.poll(report).toContainEqual(expect.objectContaining(rejected))
  expect(rows()).toEqual(['1 running'])
})

test('a drop, even if it is repeated, spares an unregistered store if a registered one has its name', async () => {
  const { main, put, report } = await openBesideRestoredMain()
  const stores = new StoreAdmin(main, { port: 7700 })
  await put(s1(1, { phase: 'replaced' }), s1(3, { machines: ['n2'] }))
  const shadowed = { id: s1(2).id, problems: [expect.stringContaining(`stores/${s1(2).id} away`)] }
  expect((await stores.list()).stores).toMatchObject([{ id: s1(3).id }, shadowed])
  await stores.drop(main.ownWriter, 's1', 60_000)
  await expect(stores.drop(main.ownWriter, 's1', 60_000)).rejects.toThrow('s1 has already been dropped')
  expect(main.local.catalog.stores.map(({ id }) => Number(id))).toEqual([1, 3])
  expect(await report()).toContainEqual(expect.objectContaining({ id: s1(2).id, pid: expect.any(Number) }))
})

test('a drop spares unregistered shards if a registered store has the name of their set', async () => {
  const shard = s1(2, { name: 's1.0', shards: 2, version: 1 })
  const { main, put, report } = await open(STARTING, async ({ dataDir }) => {
    await mkdir(nodeDirectory(dataDir, shard.id), { recursive: true })
    await replaceSmallFile(nodeFileSystem, join(nodeDirectory(dataDir, shard.id), 'identity'), { founders: [] })
    await writeRecord(dataDir, shard.id, { row: shard, join: [] })
  })
  await expect.poll(report).toMatchObject([{ id: shard.id, pid: expect.any(Number) }])
  await put(s1(3, { machines: ['n2'], offset: 300 }))
  expect(await new StoreAdmin(main, { port: 7700 }).drop(main.ownWriter, 's1', 60_000)).toEqual(['s1'])
  expect(main.local.catalog.stores.map(({ id }) => Number(id))).toEqual([3])
})

test('a restore spares an unregistered store on another port that has its name', async () => {
  const { put, restore, rows } = await openBesideRestoredMain()
  await put(s1(1, { phase: 'replaced' }), s1(3, { offset: 300 }))
  await restore({ replaces: s1(3).id })
  await expect.poll(rows).toEqual(['1 replaced', '3 replaced', '9 running'])
})

test('a drop returns only when a running store that a restored catalog does not list has stopped', async () => {
  const { main, report } = await openBesideRestoredMain()
  expect(await new StoreAdmin(main, { port: 7700 }).drop(main.ownWriter, 's1', 60_000)).toEqual(['s1'])
  expect(await report()).toEqual([])
})

test('of two stores with the same port, only one tries to open its relay', async () => {
  const { put, report, warnings } = await open()
  // A machine that returns can know a store and its successor at the same time.
  const row = { offset: (await claimBlock()) + 100 - 7700, machines: ['n2'] }
  await put(storeRow(1, row), storeRow(2, row))
  await expect.poll(report).toContainEqual(expect.objectContaining({ isRelaying: true }))
  await put(storeRow(1, { ...row, phase: 'replaced' }))
  await expect.poll(report).toMatchObject([{ id: storeRow(2).id, isRelaying: true }])
  await put(storeRow(2, { ...row, phase: 'dropped' }))
  await expect.poll(report).toEqual([])
  expect(warnings).toEqual([])
})

test('a node that has failed permanently is started again as soon as its directory is moved away', async () => {
  const { create, dataDir, report, startedAtMs } = await open('() => process.exit(7)')
  const path = nodeDirectory(dataDir, s1(1).id)
  await mkdir(path, { recursive: true })
  await create()
  await expect.poll(report).toMatchObject([{ pid: null, problem: expect.stringContaining(`move ${path} away`) }])
  expect(startedAtMs).toHaveLength(1)
  await rename(path, join(dataDir, 'away'))
  await expect.poll(() => startedAtMs).toHaveLength(2)
})

/** A node that reports the fields in the file `report.json` beside its program. */
const FROM_FILE = `() => ({ value: { isMember: true, hasLeader: true, isListening: true, cluster: null, ...JSON.parse(
  process.getBuiltinModule('fs').readFileSync(new URL('report.json', import.meta.url))) } })`

async function script(dataDir, fields) {
  await writeFile(join(dataDir, 'next.json'), JSON.stringify(fields))
  await rename(join(dataDir, 'next.json'), join(dataDir, 'report.json'))
}

test('the startup check waits until the stores of the machine vote and are ready, and ignores later failures', async () => {
  const { supervisor, dataDir, report } = await open(FROM_FILE, async (machine) => {
    await script(machine.dataDir, {})
    await machine.put(
      s1(1),
      storeRow(2, { phase: 'bootstrapping', machines: ['n2'], bootstrap: { peers: ['n2:1'], adminTokenHash: null } }),
    )
  })
  const stateWith = async (child) => {
    await script(dataDir, child)
    await expect.poll(report).toContainEqual(expect.objectContaining({ child: expect.objectContaining(child) }))
    return supervisor.readiness()
  }
  await expect.poll(() => supervisor.readiness()).toMatch(/caught up here: s1$/)
  expect(await stateWith({ isVoter: true, notReady: 'behind' })).not.toBe('ok')
  expect(await stateWith({ isVoter: false, notReady: null })).not.toBe('ok')
  await expect.poll(() => stateWith({ isVoter: true, notReady: null })).toBe('ok')
  expect(await stateWith({ isVoter: true, notReady: 'no leader is known' })).toBe('ok')
})

test('the startup check gives up with a warning', async () => {
  const { supervisor, warnings } = await open(STARTING, ({ create }) => create(), 1_000)
  await expect.poll(() => supervisor.readiness()).toBe('ok')
  expect(warnings).toEqual([expect.stringContaining('--store-wait has passed')])
})

test('a request from a later release gets an empty response', async () => {
  const { supervisor } = await open()
  expect(await supervisor.handle({ call: 'unknown', args: [] })).toBeNull()
})
