// How a supervisor recovers from failures of its children, its relay, its disk and `main`.
import { Machine, ownRow, PERMANENT_FAILURE } from './machine.ts'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { describe, expect, test, vi } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { readRecord, storeDirectory } from '../../../src/stores/store-directory.ts'
import { STARTING_CHILDREN_MAX } from '../../../src/stores/supervisor.ts'
import { childReport, leaderReport } from '../rows.ts'

const HOSTED = ownRow(1)
const RELAYED = ownRow(1, { machines: ['n2', 'n3', 'n4'] })
const BOOTSTRAPPING = ownRow(1, {
  phase: 'bootstrapping',
  machines: ['n2', 'n1', 'n3'],
  bootstrap: { peers: ['n2:7801', 'n1:7801', 'n3:7801'], adminTokenHash: null },
})
const { id } = HOSTED
const ROUTE = '7800 n2:7800 n3:7800 n4:7800'
const NO_LEADER = new QuorateError('NO_LEADER', 'There is no leader.')
const N5 = { id: 'id5', name: 'n5', peer: 'n5:7701' }

const filesOf = ({ dataDir }) => readdirSync(storeDirectory(dataDir, id)).map((name) => name.replace(/\d+/, 'TIME'))
const problemOf = async (machine) => (await machine.report())[0].problem
const failing = (wanted) => (name) => (name === wanted ? Promise.reject(new Error('disk error')) : undefined)

/** A machine that runs a node of s1, which has data. */
async function hosting(fields = {}) {
  const machine = Object.assign(new Machine(), fields)
  await machine.writeData(id)
  return machine.start(HOSTED)
}

describe('a child', () => {
  test('can search the machines for previous copies, but only while main is running', async () => {
    const found = { previousCopies: [], uncheckedMachines: ['n4'], storeNodes: [] }
    const searchMembers = vi.fn(async () => found)
    const { child, supervisor } = await hosting({ searchMembers })
    expect(await child.supervisor.call(500)).toEqual(found)
    expect(searchMembers).toHaveBeenCalledExactlyOnceWith(500)
    supervisor.attach(undefined)
    await expect(child.supervisor.call(500)).rejects.toThrow('the node of main is not running')
  })

  test('gets the addresses and files of its store', async () => {
    const { child } = await new Machine({ advertise: 'https://n1', auditFile: '/log/audit.log' }).start(HOSTED)
    expect(child.setup.initialVersion).toBe(CLUSTER_VERSION_MAX)
    expect(child.setup.config).toMatchObject({
      name: 's1.n1',
      listen: { port: 7800 },
      peerListen: { port: 7801 },
      peerAdvertise: 'n1:7801',
      advertise: 'https://n1:543',
      auditFile: expect.stringMatching(/^\/log[\\/]audit\.s1\.log$/),
      clusterToken: id,
      initialCluster: [],
      join: ['n1:7801', 'n2:7801', 'n3:7801', 'n4:7801'],
    })
  })

  test('that keeps crashing is restarted with a bounded backoff, which a stable run resets', async () => {
    const machine = await hosting()
    const expectRestartAfter = async (delayMs) => {
      machine.child.exit(1)
      await machine.pass(delayMs - 50)
      expect(await machine.report()).toMatchObject([{ pid: null, problem: expect.stringContaining('with code 1') }])
      await machine.pass(500)
      expect(await machine.report()).toMatchObject([{ pid: machine.child.pid, problem: null }])
    }
    for (const delayMs of [250, 500, 1_000, 2_000, 4_000, 8_000, 8_000]) await expectRestartAfter(delayMs)
    await machine.pass(10_000)
    for (const delayMs of [250, 500]) await expectRestartAfter(delayMs)
  })

  test('that cannot be spawned is retried', async () => {
    const machine = await hosting()
    machine.child.emit('error', new Error('EAGAIN'))
    await machine.pass(1_000)
    expect(machine.warnings).toEqual([expect.stringContaining('could not be started: EAGAIN')])
    expect(machine.children).toHaveLength(2)
  })

  test('that has failed permanently is retried after a minute, with its data', async () => {
    const machine = await hosting()
    machine.child.exit(PERMANENT_FAILURE)
    await machine.pass(59_000)
    expect(machine.children).toHaveLength(1)
    await machine.pass(3_000)
    expect([machine.children.length, filesOf(machine)]).toEqual([2, ['node', 'store.json']])
  })

  test('that was removed but is wanted again starts from an empty directory without delay', async () => {
    const machine = await hosting()
    await machine.writeData(id, undefined, { removedAtMs: 1 })
    machine.child.exit(PERMANENT_FAILURE)
    await machine.pass(1_000)
    expect([machine.children.length, filesOf(machine)]).toEqual([2, ['previous-TIME', 'store.json']])
  })

  test('that is suspended is left alone, and is restarted if it dies with a request pending', async () => {
    const machine = await hosting()
    const child = Object.assign(machine.child, { isSuspended: true, requests: [] })
    machine.members.push(N5)
    const report = machine.report()
    await machine.pass(20_000)
    expect(await report).toMatchObject([{ pid: child.pid, child: null }])
    expect([child.signals, child.requests]).toEqual([[], [{ kind: 'report' }]])
    child.exit(null, 'SIGKILL')
    await machine.pass(500)
    expect(machine.children).toHaveLength(2)
  })

  test('is restarted for a new address only once, and only after an election could have finished', async () => {
    const machine = await hosting()
    const { child } = machine
    machine.members.push(N5)
    await machine.pass(10_000)
    machine.firstReport = child.report = childReport({ hasLeader: false, notReady: 'no leader' })
    await machine.pass(3_500)
    expect(child.signals).toEqual([])
    await machine.pass(10_000)
    expect(machine.child.setup.config.join).toContain('n5:7801')
    machine.members.pop()
    await machine.pass(10_000)
    expect([machine.children.map(({ signals }) => signals), machine.warnings]).toEqual([[['SIGTERM'], []], []])
  })

  test.each([
    [0, 1],
    [1, 2],
    [9, 3],
  ])('that is the preferred leader and fails %i transfers requests %i', async (failures, requests) => {
    const machine = await hosting({ firstReport: null })
    const child = Object.assign(machine.child, { report: childReport() })
    child.onRequest = () => child.requestsOf('lead').length <= failures && Promise.reject(new Error('behind'))
    await machine.pass(5_000)
    expect([child.requestsOf('lead').length, machine.warnings]).toEqual([requests, []])
  })

  test('that does not respond keeps no other from being notified', async () => {
    const machine = await new Machine().start(HOSTED, ownRow(2))
    machine.children[0].isSuspended = true
    machine.supervisor.notify('shutdown')
    await machine.pass(6_000)
    expect(machine.child.requestsOf('notify')).toEqual([{ kind: 'notify', notice: 'shutdown' }])
    expect(machine.warnings).toEqual([])
    await machine.pass(3_000)
    expect(machine.warnings).toEqual([expect.stringContaining('not notified of the shutdown')])
  })

  test('waits while too many others are starting, until one of them reports or they have had their time', async () => {
    const machine = Object.assign(new Machine(), { firstReport: null })
    await machine.start(...Array.from({ length: STARTING_CHILDREN_MAX + 2 }, (_, index) => ownRow(index + 1)))
    expect(machine.children).toHaveLength(STARTING_CHILDREN_MAX)
    machine.child.report = childReport()
    await machine.pass(8_000)
    expect(machine.children).toHaveLength(STARTING_CHILDREN_MAX + 1)
    await machine.pass(3_000)
    expect(machine.children).toHaveLength(STARTING_CHILDREN_MAX + 2)
  })

  test('starts only when the store that it replaces has released the ports', async () => {
    const machine = await hosting()
    const old = machine.child
    old.kill = (signal) => old.signals.push(signal)
    await machine.put({ ...HOSTED, phase: 'replaced' }, ownRow(2, { name: 's1', offset: 100 }))
    await machine.pass(3_000)
    expect([machine.children.length, old.signals]).toEqual([1, ['SIGTERM']])
    old.exit(0)
    await machine.pass(1_000)
    expect([machine.children.length, filesOf(machine)]).toEqual([2, ['previous-TIME']])
  })
})

describe('a shutdown', () => {
  test('signals each child once, and kills and reports one that hangs', async () => {
    const machine = await new Machine().start(HOSTED, ownRow(2))
    machine.children[0].isSuspended = true
    let failure
    for (let time = 0; time < 2; time++) machine.supervisor.stop().catch((error) => (failure = error.message))
    await machine.pass(6_000)
    expect([failure, ...machine.children.map(({ signals }) => signals)]).toEqual([undefined, ['SIGTERM'], ['SIGTERM']])
    await machine.pass(3_000)
    expect(machine.children.map(({ signals }) => signals.at(-1))).toEqual(['SIGKILL', 'SIGTERM'])
    expect(failure).toMatch(/^the node of the store s\d was terminated by SIGKILL as it stopped$/)
    expect(machine.warnings).toEqual([])
  })

  test('prevents a start that is in progress, and later ones', async () => {
    const machine = new Machine()
    machine.onFileCall = (name) => void (name === 'directoryStamp' && machine.supervisor.stop())
    await machine.start(HOSTED)
    machine.onFileCall = () => undefined
    await machine.writeData(ownRow(2).id, { row: ownRow(2, { version: 1 }), join: [] })
    await machine.report()
    await machine.pass(2_000)
    expect(machine.children).toEqual([])
  })
})

describe('the catalog', () => {
  test('is not needed to start a store that has data, and an older row does not replace the recorded one', async () => {
    const machine = Object.assign(new Machine(), { readFailure: NO_LEADER })
    await machine.writeData(id, { row: { ...HOSTED, version: 5 }, join: ['n9:7801'] })
    machine.supervisor.start()
    await machine.pass(1_000)
    expect(machine.child.setup.config.join).toEqual(['n9:7801'])
    machine.attachMain()
    await machine.put(RELAYED)
    expect((await readRecord(machine.dataDir, id)).row).toEqual({ ...HOSTED, version: 5 })
  })

  test('is read again when main has restarted, even at the same version', async () => {
    const machine = await hosting()
    machine.supervisor.attach(undefined)
    machine.applied = machine.committed = { ...machine.applied, stores: [ownRow(2, { version: 1 })] }
    await machine.pass(2_000)
    machine.attachMain()
    await machine.pass(2_000)
    expect(machine.children.map(({ connected }) => connected)).toEqual([true, true])
  })

  test('must confirm a bootstrap, which another machine may have completed', async () => {
    const machine = await Object.assign(new Machine(), { readFailure: NO_LEADER }).start(BOOTSTRAPPING)
    expect(machine.children).toEqual([])
    machine.commit({ ...BOOTSTRAPPING, phase: 'running' })
    machine.readFailure = undefined
    await machine.pass(1_000)
    expect(machine.child.setup.config.initialCluster).toEqual([])
  })

  test('lists a store as running when all members have its log, and only then does the node listen', async () => {
    const firstReport = { ...leaderReport({ n3: { matchIndex: 0 } }), isListening: false }
    const machine = await Object.assign(new Machine(), { firstReport }).start(BOOTSTRAPPING)
    const { child } = machine
    expect(child.setup.config.initialCluster).toEqual([1, 2, 3].map((n) => ({ name: `s1.n${n}`, peer: `n${n}:7801` })))
    const state = () => [machine.committed.stores[0].phase, child.requestsOf('listen').length > 0]
    expect(state()).toEqual(['bootstrapping', false])
    child.report = { ...leaderReport(), isListening: false }
    await machine.pass(1_000)
    expect(state()).toEqual(['running', true])
  })

  test('must confirm a drop before the data is deleted', async () => {
    const machine = await hosting({ readFailure: NO_LEADER })
    await machine.put({ ...HOSTED, phase: 'dropped' })
    expect([machine.child.signals, filesOf(machine)]).toEqual([['SIGKILL'], ['node', 'store.json']])
    machine.readFailure = undefined
    await machine.pass(2_000)
    expect(existsSync(storeDirectory(machine.dataDir, id))).toBe(false)
    expect([await machine.report(), machine.warnings]).toEqual([[], []])
  })

  test('of a restored main neither starts nor deletes the stores that it has inherited', async () => {
    const machine = new Machine()
    const owner = 'e'.repeat(16)
    const row = { ...HOSTED, owner, phase: 'dropped', version: 1 }
    await machine.writeData(id, { row, join: [] })
    await machine.start(row, ownRow(2, { owner }))
    expect([machine.children, filesOf(machine)]).toEqual([[], ['node', 'store.json']])
  })

  test('must confirm the removal of a member, which a later move may need', async () => {
    const machine = await hosting()
    machine.commit({ ...HOSTED, machines: ['n1', 'n2', 'n4'] })
    machine.child.report = leaderReport({ n4: {} })
    await machine.pass(1_000)
    expect(machine.child.requestsOf('remove')[0]).toEqual({ kind: 'remove', names: ['s1.n3'], term: 3 })
  })

  test('is read again by the startup check after a failure', async () => {
    const machine = await Object.assign(new Machine({ storeWaitMs: 9_000 }), { readFailure: NO_LEADER }).start(HOSTED)
    expect(machine.supervisor.readiness()).toContain('cannot be read')
    machine.readFailure = undefined
    await machine.pass(10_000)
    expect([machine.supervisor.readiness(), machine.warnings]).toEqual(['ok', []])
  })
})

describe('a failing step', () => {
  test('is reported only if it persists, is logged once, and does not block other steps', async () => {
    const machine = await hosting()
    const { child } = machine
    let lag = 0
    child.onRequest = ({ kind }) =>
      kind === 'promote' && Promise.reject(new QuorateError('NOT_CAUGHT_UP', `${++lag} entries behind. Retry later.`))
    for (const warnings of [0, 1]) {
      child.report = leaderReport({ n3: { kind: 'learner' } }, { clusterVersion: 1 })
      await machine.pass(9_000)
      expect([await problemOf(machine), machine.warnings.length]).toEqual([null, warnings])
      await machine.pass(6_000)
      expect(await problemOf(machine)).toContain(`${lag} entries behind. The next step follows automatically.`)
      child.report = leaderReport()
      await machine.pass(11_000)
    }
    expect(child.requestsOf('raise-version')[0].version).toBe(CLUSTER_VERSION_MAX)
  })

  test('to save the record does not keep a node from restarting, and is retried', async () => {
    const machine = await hosting()
    machine.onFileCall = failing('writeRecord')
    machine.members.push(N5)
    machine.child.exit(1)
    await machine.pass(3_000)
    expect([machine.children.length, await problemOf(machine)]).toEqual([2, 'disk error'])
    machine.onFileCall = () => undefined
    await machine.pass(2_000)
    expect((await readRecord(machine.dataDir, id)).join).toContain('n5:7801')
    expect(await problemOf(machine)).toBeNull()
  })

  test.each(['listStoreIds', 'inspectStore', 'deleteStore'])('in %s only delays a drop', async (name) => {
    const machine = Object.assign(new Machine(), { onFileCall: failing(name) })
    await machine.writeData(id, { row: { ...HOSTED, version: 1 }, join: [] })
    machine.commit(HOSTED)
    await machine.start({ ...HOSTED, phase: 'dropped' })
    expect(machine.warnings).not.toEqual([])
    machine.onFileCall = () => undefined
    await machine.pass(3_000)
    expect(existsSync(storeDirectory(machine.dataDir, id))).toBe(false)
  })

  test('to read a corrupt record is repaired from the catalog', async () => {
    const machine = new Machine()
    await machine.writeData(id)
    writeFileSync(`${storeDirectory(machine.dataDir, id)}/store.json`, 'corrupt')
    await machine.start(HOSTED)
    expect([machine.children.length, (await readRecord(machine.dataDir, id)).row.id]).toEqual([1, id])
  })

  test('keeps a restore without accounts waiting while main enforces them', async () => {
    const machine = await hosting({ authMode: 'enforce' })
    const restored = { id: ownRow(2).id, name: 's1', isOpen: true, replaces: id }
    await machine.writeData(restored.id, { restored })
    await machine.pass(3_000)
    expect(machine.warnings).toEqual([expect.stringContaining('does not enforce accounts')])
    expect(machine.committed.stores).toMatchObject([{ id, phase: 'running' }])
  })
})

describe('the relay', () => {
  test('opens a port when it becomes free, and again after its thread has failed', async () => {
    const machine = await Object.assign(new Machine(), { isPortInUse: true }).start(RELAYED)
    expect(await machine.report()).toMatchObject([{ isRelaying: false, problem: 'the port is in use' }])
    machine.isPortInUse = false
    await machine.pass(2_000)
    expect([machine.routes, await problemOf(machine)]).toEqual([[ROUTE], null])
    const failed = machine.relay
    failed.postMessage = () => queueMicrotask(() => failed.emit('error', new Error('out of memory')))
    await machine.put(ownRow(2, { machines: ['n2'] }))
    await machine.pass(2_000)
    expect(machine.routes.sort()).toEqual([ROUTE, '7900 n2:7900'])
  })

  test('follows changed addresses, keeps that of a machine that is down, and omits a loopback port', async () => {
    const machine = await new Machine().start(RELAYED)
    const listens = { n2: { host: '0.0.0.0', port: 9000 }, n4: { host: '127.0.0.1', port: 7700 } }
    machine.listenOf = async (name) => listens[name] ?? Promise.reject(new Error('unreachable'))
    await machine.pass(8_000)
    expect(machine.routes).toEqual(['7800 n2:9100 n3:7800'])
  })

  test('does not wait for a suspended machine if it knows another target', async () => {
    const machine = await new Machine().start(RELAYED)
    machine.listenOf = () => new Promise(() => {})
    machine.members.push(N5)
    await machine.put({ ...RELAYED, machines: ['n2', 'n3', 'n5'] })
    expect(machine.routes).toEqual(['7800 n2:7800 n3:7800'])
  })

  test('serves a store that moves here until its node listens, and again when it has moved away', async () => {
    const machine = await Object.assign(new Machine(), { firstReport: null }).start(RELAYED)
    await machine.put(HOSTED)
    expect(machine.routes).toEqual([ROUTE])
    const child = Object.assign(machine.child, { report: childReport({ isListening: false }) })
    let routesAtListen
    child.onRequest = () => (routesAtListen ??= machine.routes)
    await machine.writeData(id)
    await machine.pass(1_000)
    await machine.put(RELAYED)
    expect([routesAtListen, machine.routes, child.signals]).toEqual([[], [], []])
    await machine.writeData(id, undefined, { removedAtMs: 1 })
    child.exit(PERMANENT_FAILURE)
    await machine.pass(1_000)
    expect([machine.routes, filesOf(machine), machine.warnings]).toEqual([[ROUTE], ['previous-TIME'], []])
  })

  test.each(['dropped', 'replaced'])('closes the port of a store that is %s as it moves here', async (phase) => {
    const machine = await new Machine().start(RELAYED)
    machine.commit(HOSTED)
    machine.applied = machine.committed
    machine.commit({ ...HOSTED, phase })
    await machine.pass(3_000)
    expect([machine.routes, machine.children]).toEqual([[], []])
  })
})
