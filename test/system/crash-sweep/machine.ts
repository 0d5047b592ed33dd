// One member on simulated hardware. It runs the production node, log, state and small files on a disk that can lose
// power at any operation, and then restarts from whatever the disk kept.
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import type { CommandResult } from '../../../src/api/command-results.ts'
import { NO_CONDITION, type PutCommand } from '../../../src/api/commands.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { hashToHex } from '../../../src/lib/hash.ts'
import { recordHash, rowHash } from '../../../src/kv/digest.ts'
import { initialMeta } from '../../../src/kv/index.ts'
import type {
  Clock,
  IncarnationRegistry,
  Logger,
  MemberInfo,
  PeerTransport,
  RaftStorage,
  StateStorage,
} from '../../../src/node/ports.ts'
import type { QuorateNode } from '../../../src/node/quorate-node.ts'
import { openAmnesiaFlag } from '../../../src/storage/amnesia-flag.ts'
import { createIncarnations, openIncarnations } from '../../../src/storage/incarnation-registry.ts'
import { SimulatedFileSystem, type DiskFault, type Survival } from '../../../src/testing/simulated-file-system.ts'
import { openStateStorage } from '../../../src/storage/state-db/index.ts'
import { MemoryStore } from '../../../src/testing/memory-engine.ts'
import { ConcurrencyLimiter } from '../../../src/lib/concurrency-limiter.ts'
import { replaceSmallFile } from '../../../src/storage/small-file.ts'
import { openStarts } from '../../../src/storage/start-registry.ts'
import { openRaftLog } from '../../../src/storage/wal/open-raft-log.ts'
import type { MemoryNetwork } from '../../../src/testing/memory-network.ts'
import { openSimulatedNode } from '../../../src/testing/open-node.ts'
import { randomBytes } from '../simulation/disk.ts'
import { LogMirror } from '../simulation/log-mirror.ts'

const nothing = (): void => {}
const quiet: Logger = { debug: nothing, info: nothing, warn: nothing, error: nothing }

/** Small enough that a short scenario rotates segments, compacts, and leaves followers behind. */
const SEGMENT_BYTES = 8 * 1024
const CACHE_BYTES = 64 * 1024
/** 2026-12-01. */
const WALL_MS = 1_796_083_200_000
const RETENTION = { retainBytes: 4_000, retainEntries: 4 }
/** More than any scenario creates. */
const TIMERS_MAX = 100

export interface MachineOptions {
  readonly self: MemberInfo
  readonly members: readonly MemberInfo[]
  readonly clock: Clock
  readonly network: MemoryNetwork
}

/** A clock that stops when its process loses power. */
class LifeClock implements Clock {
  readonly #clock: Clock
  isOver = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  now(): number {
    return this.#clock.now()
  }

  after(delayMs: number, callback: () => void): { cancel(): void } {
    return this.#clock.after(delayMs, () => {
      if (!this.isOver) callback()
    })
  }

  soon(callback: () => void): void {
    this.#clock.soon(() => {
      if (!this.isOver) callback()
    })
  }
}

interface Life {
  readonly clock: LifeClock
  readonly transport: PeerTransport
  readonly states: StateStorage
  readonly node: QuorateNode
}

export class Machine {
  readonly #options: MachineOptions
  #disk: SimulatedFileSystem
  #store: MemoryStore
  #life: Life | undefined
  #boots = 0
  /** Counts file and state database operations together. */
  operations = 0
  /** The operation at which power fails, and whether a database batch in progress still completes. */
  powerOffAt = Infinity
  isBatchKept = false
  isOff = false
  failure: Error | undefined
  /** The number of snapshots installed. */
  installs = 0
  /** The number of log entries that were overwritten. */
  superseded = 0
  readonly #logger: Logger = {
    ...quiet,
    info: (_, message) => {
      if (message.startsWith('installed a snapshot')) this.installs++
    },
  }

  constructor(options: MachineOptions) {
    this.#options = options
    this.#disk = new SimulatedFileSystem({ fault: () => this.#fault() })
    this.#store = this.#newStore()
  }

  get name(): string {
    return this.#options.self.name
  }

  get node(): QuorateNode | undefined {
    return this.isOff ? undefined : this.#life?.node
  }

  /** The state after the last applied entry. */
  get state(): { readonly index: number; readonly digest: string } | undefined {
    const meta = this.isOff ? undefined : this.#life?.states.current.meta
    if (meta === undefined) return undefined
    const { live, history } = meta.digest
    const parts = [meta.revision, meta.compactRevision, meta.liveKeys, hashToHex(live), hashToHex(history)]
    return { index: meta.index, digest: parts.join('/') }
  }

  /** The keys of the timers that the leader would find in the index of expiries. */
  async timerKeys(): Promise<readonly (string | undefined)[]> {
    const { timers } = this.#life!.states.current
    const indexed = await timers.first(TIMERS_MAX)
    return (await timers.read(indexed.map(({ number }) => number))).map((timer) => timer?.key)
  }

  /** The values that each key has had, in order. A deletion shows as `expired` or `deleted`. */
  async histories(): Promise<ReadonlyMap<string, readonly string[]>> {
    const page = await this.#life!.states.current.changesFrom(2, { recordsMax: 1_000, bytesMax: 1e9 })
    const histories = new Map<string, string[]>()
    for (const { key, value, lease } of page!.records) {
      const deletion = lease === '' ? 'deleted' : 'expired'
      histories.getOrInsert(key, []).push(value === undefined ? deletion : Buffer.from(value).toString())
    }
    return histories
  }

  /** Starts the node from the disk's content. Rejects if the node fails to start or power fails during startup. */
  async start(): Promise<void> {
    const { self, members, network } = this.#options
    const clock = new LifeClock(this.#options.clock)
    const boot = ++this.#boots
    const registry = await this.#registry()
    const prng = new Prng(`${self.name}/${boot}`)
    const { states, log } = await this.#openStorage(clock, prng)
    const amnesia = await openAmnesiaFlag(this.#disk, '/group/amnesia')
    const starts = await openStarts(this.#disk, '/group/starts', (bytes) => randomBytes(prng, bytes))
    const { id, name } = self
    const release = { version: '0.0.0', clusterVersionMax: CLUSTER_VERSION_MAX, foundedVersion: CLUSTER_VERSION_MAX }
    const hello = { id, name, boot, incarnation: registry.own, url: '', start: starts.own, ...release }
    const transport = network.transport(hello)
    const notes = new ConcurrencyLimiter(1)
    const node = await openSimulatedNode(
      {
        self,
        members,
        boot,
        electionTimeoutMs: 200,
        logRetention: RETENTION,
        upgrade: { mode: 'manual', foundedVersion: CLUSTER_VERSION_MAX },
      },
      {
        clock,
        wallMs: () => WALL_MS + clock.now(),
        prng: prng.fork('node'),
        log: this.#watched(log),
        states,
        transport,
        registry,
        starts,
        amnesia,
        memberStore: {
          remember: (known) => notes.run(() => replaceSmallFile(this.#disk, '/group/members', known)),
          markRemoved: () => Promise.resolve(),
        },
        logger: this.#logger,
      },
    )
    void node.failed.then((error) => (this.failure = this.isOff ? undefined : error))
    this.#life = { clock, transport, states, node }
    await node.start()
  }

  async #openStorage(clock: Clock, prng: Prng) {
    const { members } = this.#options
    const configuration = {
      members,
      confState: {
        voters: members.map(({ id }) => id),
        votersOutgoing: [],
        learners: [],
        learnersNext: [],
        autoLeave: false,
      },
    }
    const states = await openStateStorage({
      directory: '/group',
      fileSystem: this.#disk,
      store: this.#store,
      initial: { configuration, meta: initialMeta() },
      recordDigest: recordHash,
      rowDigest: rowHash,
      clock,
      logger: quiet,
      cacheBytesMax: CACHE_BYTES,
      batchDelayMs: 20,
      smallBatchDelayMs: 20,
      partitions: { bytesMax: 50_000, revisionsMax: 40, historyMin: 5 },
    })
    const log = await openRaftLog({
      fileSystem: this.#disk,
      directory: '/group/log',
      votePath: '/group/vote',
      keepFrom: states.current.meta.index + 1,
      memoryBytesMax: 0,
      segmentBytes: SEGMENT_BYTES,
      random: (bytes) => randomBytes(prng, bytes),
      logger: quiet,
    })
    return { states, log }
  }

  /** Counts truncated entries. */
  #watched(log: RaftStorage): RaftStorage {
    const mirror = new LogMirror()
    mirror.recover(log.recovered)
    const append = log.append.bind(log)
    log.append = async (write) => {
      await append(write)
      this.superseded += mirror.append(write)
    }
    return log
  }

  /**
   * Power-cycles the machine. `survival` decides which unsynced data the disk keeps. Power fails again after the given
   * number of operations.
   */
  async restart(survival: Survival, operations = Infinity): Promise<void> {
    this.#cut()
    this.powerOffAt = this.operations + operations
    this.isOff = false
    this.failure = undefined
    this.#disk = this.#disk.crash(survival, { fault: () => this.#fault() })
    this.#store = this.#newStore(this.#store)
    await this.start()
  }

  /** Shuts the process down gracefully and leaves the disk as it is. */
  async close(): Promise<void> {
    const life = this.#life
    this.#life = undefined
    if (life !== undefined && !this.isOff) await life.node.close(0)
    if (life !== undefined) life.clock.isOver = true
  }

  async #registry(): Promise<IncarnationRegistry> {
    const disk = this.#disk
    if ((await disk.stat('/group')) === undefined) await disk.makeDirectory('/group')
    await disk.syncDirectory('/')
    const path = '/group/incarnations'
    const random = (bytes: number): Uint8Array => new Uint8Array(bytes).fill(Number(this.name.slice(1)))
    if ((await disk.stat(path)) === undefined) await createIncarnations(disk, path, random)
    return await openIncarnations(disk, path)
  }

  #fault(): DiskFault | undefined {
    return this.#isLastOperation() ? { kind: 'power-off' } : undefined
  }

  #newStore(from?: MemoryStore): MemoryStore {
    const store: MemoryStore = new MemoryStore({
      ...(from === undefined ? {} : { from }),
      schedule: async (kind, work) => {
        await Promise.resolve()
        // The database of a previous process must not write any more.
        if (this.isOff || store !== this.#store) throw new Error('the power is off')
        const isLast = kind === 'write' && this.#isLastOperation()
        if (isLast && this.isBatchKept) work()
        if (isLast) throw new Error('the power is off')
        return work()
      },
    })
    return store
  }

  /** Counts an operation, and cuts the power at the chosen one. */
  #isLastOperation(): boolean {
    this.operations++
    if (this.operations !== this.powerOffAt) return false
    this.#cut()
    return true
  }

  #cut(): void {
    this.isOff = true
    this.#disk.powerOff()
    const life = this.#life
    this.#life = undefined
    if (life === undefined) return
    life.clock.isOver = true
    void life.transport.close()
  }
}

export type Outcome = CommandResult | QuorateError

export function put(
  node: QuorateNode,
  content: Pick<PutCommand, 'key' | 'value' | 'ttlMs'>,
  done: (outcome: Outcome) => void,
): void {
  node.write({ op: 'put', ...content, contentType: '', condition: NO_CONDITION, wantsPrevious: false }, 2_000, done)
}
