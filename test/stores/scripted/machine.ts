// One supervisor on virtual time, with real directories. Its child processes, the relay's thread and its node of `main`
// are scripted. This replaces modules, so each test file that imports it needs its own process.
import { EventEmitter } from 'node:events'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { onTestFinished, vi } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { catalogOwner, EMPTY_CATALOG } from '../../../src/api/stores.ts'
import { PendingCalls, respondTo } from '../../../src/stores/calls.ts'
import { withRows } from '../../../src/server/catalog/catalog-changes.ts'
import { nodeDirectory, writeRecord } from '../../../src/stores/store-directory.ts'
import { StoreSupervisor } from '../../../src/stores/supervisor.ts'
import { nodeFileSystem } from '../../../src/storage/node-file-system.ts'
import { replaceSmallFile } from '../../../src/storage/small-file.ts'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { childReport, storeRow } from '../rows.ts'

const current = vi.hoisted(() => ({ machine: undefined, fileCalls: new Set() }))

vi.mock('../../../src/platform/fork-child.ts', () => ({ forkChild: () => new ScriptedChild(current.machine) }))
vi.mock('node:worker_threads', async (original) => ({
  ...(await original()),
  Worker: startRelay,
}))
// Time stands still during file operations, so that the speed of the disk cannot affect a test.
vi.mock('../../../src/stores/store-directory.ts', async (original) => {
  const files = { ...(await original()) }
  for (const [name, call] of Object.entries(files))
    files[name] = (...args) => {
      const result = current.machine.onFileCall(name) ?? call(...args)
      current.fileCalls.add(result)
      return result
    }
  return files
})

export const PERMANENT_FAILURE = 7
const IDENTITY = { clusterId: 'c'.repeat(16), life: 'd'.repeat(16) }
const STEP_MS = 50
const CLOCK = {
  now: () => performance.now(),
  after(delayMs, callback: () => void) {
    const timer = setTimeout(callback, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
}

/** A row that this machine's `main` owns. */
export const ownRow = (number, fields = {}) => storeRow(number, { owner: catalogOwner(IDENTITY), ...fields })

class ScriptedChild extends EventEmitter {
  connected = true
  isSuspended = false
  signals = []
  requests = []
  supervisor = new PendingCalls((call) => this.emit('message', call))
  /** Throws to reject a request. */
  onRequest = (_request) => {}

  constructor(machine) {
    super()
    this.pid = machine.children.push(this)
    this.report = machine.firstReport
  }

  requestsOf(wanted) {
    return this.requests.filter(({ kind }) => kind === wanted)
  }

  send(message) {
    if (message.request === undefined) {
      if (message.number === undefined) this.setup = message
      else this.supervisor.onResponse(message)
      return
    }
    this.requests.push(message.request)
    const handle = async (request) => (request.kind === 'report' ? this.report : this.onRequest(request))
    if (!this.isSuspended) void respondTo(message, handle).then((response) => this.emit('message', response))
  }

  kill(signal) {
    this.signals.push(signal)
    if (!this.isSuspended || signal === 'SIGKILL') queueMicrotask(() => this.exit(null, signal))
  }

  /** Replaces SIGTERM on Windows. */
  disconnect() {
    this.kill('SIGTERM')
  }

  exit(code, signal = null) {
    this.connected = false
    this.emit('exit', code, signal)
  }
}

/** Called with `new`. Unlike a class, a function already exists when the modules are replaced. */
function startRelay() {
  return new ScriptedRelay(current.machine)
}

class ScriptedRelay extends EventEmitter {
  routes = new Map()

  constructor(machine) {
    super()
    this.machine = machine
    machine.relay = this
  }

  postMessage(message) {
    void respondTo(message, async ({ id, route }) => {
      if (route === undefined) this.routes.delete(id)
      else if (this.machine.isPortInUse) throw new Error('the port is in use')
      else this.routes.set(id, route)
    }).then((response) => this.emit('message', response))
  }
}

/** The machine n1 of four. Nothing listens on or connects to its addresses. */
export class Machine {
  dataDir = temporaryDirectory()
  children = []
  warnings = []
  /** What new children report. Null means that they are still starting. */
  firstReport = childReport()
  members = [1, 2, 3, 4].map((n) => ({ id: `id${n}`, name: `n${n}`, peer: `n${n}:7701` }))
  /** The catalog as of the leader. This machine receives it with its next linearizable read. */
  committed = EMPTY_CATALOG
  applied = EMPTY_CATALOG
  readFailure = undefined
  isPortInUse = false
  authMode = 'off'
  searchMembers = undefined
  listenOf = async (_name) => ({ host: '0.0.0.0', port: 7700 })
  /** Returns a promise to replace the result of a function of store-directory.ts. */
  onFileCall = (_name) => undefined

  constructor(settings = {}) {
    current.machine = this
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'] })
    const [listen, peerListen] = [7700, 7701].map((port) => ({ host: '0.0.0.0', port }))
    const config = { name: 'n1', dataDir: this.dataDir, listen, peerListen, peerAdvertise: 'n1:7701', storeWaitMs: 0 }
    const warn = (_, text) => this.warnings.push(text)
    const logger = { debug() {}, info() {}, warn, error: warn }
    this.supervisor = new StoreSupervisor({ ...config, ...settings }, logger, { permanentFailure: PERMANENT_FAILURE })
    onTestFinished(async () => {
      const stopped = this.supervisor.stop()
      for (const child of this.children) child.exit(0)
      await Promise.all([stopped, this.pass(STEP_MS)])
      vi.useRealTimers()
    })
  }

  get child() {
    return this.children.at(-1)
  }

  /** Each relayed port, followed by its targets. */
  get routes() {
    return Array.from(this.relay?.routes.values() ?? [], ({ listen, targets }) =>
      [listen.port, ...targets.map(({ host, port }) => `${host}:${port}`)].join(' '),
    )
  }

  async start(...rows) {
    this.supervisor.start()
    this.attachMain()
    await this.put(...rows)
    return this
  }

  attachMain() {
    this.supervisor.attach({ node: this.#node, clock: CLOCK })
  }

  commit(...rows) {
    this.committed = withRows(this.committed, rows)
  }

  /** Applies the rows on this machine, and gives the supervisor a second to act. */
  async put(...rows) {
    this.commit(...rows)
    this.#apply()
    await this.pass(1_000)
  }

  /** Leaves the files of a node that has been a member of the store. */
  async writeData(id, record?, identity = {}) {
    const path = nodeDirectory(this.dataDir, id)
    await mkdir(path, { recursive: true })
    await replaceSmallFile(nodeFileSystem, join(path, 'identity'), { founders: [], ...identity })
    if (record !== undefined) await writeRecord(this.dataDir, id, record)
  }

  report() {
    return this.supervisor.handle({ call: 'report', args: [] })
  }

  async pass(ms) {
    await settle()
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      vi.advanceTimersByTime(STEP_MS)
      await settle()
    }
  }

  #apply() {
    this.applied = this.committed
    this.#node.onCatalogChange()
  }

  #node = {
    get unrestricted() {
      return this
    },
    onCatalogChange() {},
    catalog: () => this.applied,
    identity: () => IDENTITY,
    members: () => this.members,
    links: () => this.members,
    authMode: () => this.authMode,
    searchMembers: (responseMs) => this.searchMembers(responseMs),
    operability: () => ({ ok: true }),
    nodeInfo: () => ({ name: 'n1', leaderName: 'n1', clusterVersion: CLUSTER_VERSION_MAX }),
    inspect: (_options, look, done) => {
      if (this.readFailure !== undefined) return done(this.readFailure)
      this.#apply()
      return done({ found: look() })
    },
    write: ({ catalog }, _timeoutMs, done) => {
      this.committed = catalog
      this.#apply()
      done({ kind: 'catalog' })
    },
    askMachine: async (id, request) => {
      const { name } = this.members.find((member) => member.id === id)
      if (name === 'n1') return this.supervisor.handle(request)
      return request.call === 'addresses' ? { listen: await this.listenOf(name) } : null
    },
  }
}

async function settle() {
  do {
    const calls = [...current.fileCalls]
    current.fileCalls.clear()
    await Promise.allSettled(calls)
    await new Promise(setImmediate)
  } while (current.fileCalls.size > 0)
}
