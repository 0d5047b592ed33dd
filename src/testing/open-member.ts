// Starts one node of a test cluster: the real node code on an in-memory disk.
import { CLUSTER_VERSION_MAX } from '../api/cluster-version.ts'
import { randomId } from '../client/sessions/random-id.ts'
import { MemoryServer } from '../server/embed/memory-server.ts'
import { MainStore } from '../server/catalog/main-store.ts'
import { StoreAdmin, type StoreAdminOptions } from '../server/catalog/store-admin.ts'
import { recordHash, rowHash } from '../kv/digest.ts'
import { initialMeta } from '../kv/index.ts'
import { Prng } from '../lib/prng.ts'
import type {
  ClusterConfiguration,
  Logger,
  MemberInfo,
  PeerHello,
  PeerTransport,
  ProcessStart,
  StateStorage,
} from '../node/ports.ts'
import type { QuorateNode } from '../node/quorate-node.ts'
import { openStarts } from '../storage/start-registry.ts'
import { PARTITION_LIMITS } from '../storage/state-db/history/partition-rule.ts'
import { openStateDirectory } from '../storage/state-db/state-storage.ts'
import { VERSION } from '../version.ts'
import type { VirtualClock } from './virtual-clock.ts'
import type { ServingProcess } from './client-connection.ts'
import { portOf } from './client-network.ts'
import { ProcessClock, type MemberDisk } from './memory-member.ts'
import type { MemoryNetwork } from './memory-network.ts'
import { openMemoryRaftLog } from './memory-raft-log.ts'
import { testStoreId } from './test-stores.ts'
import { openSimulatedNode } from './open-node.ts'

const MiB = 1024 * 1024
/** The limits are small, because each start allocates part of the cache, and each log read scans all entries. */
const LIMITS = {
  cacheBytesMax: MiB / 4,
  indexSpareBytes: 64 * 1024,
  indexPageBytes: 4_000,
  tableBytesMax: 32 * MiB,
  batchBytes: 4 * MiB,
  batchDelayMs: 300,
  smallBatchDelayMs: 300,
  partitions: PARTITION_LIMITS,
}
const LOG_RETENTION = { retainBytes: 8 * MiB, retainEntries: 1_000 }
const HISTORY_RETENTION = { ageMs: 3_600_000, revisions: 1_000_000, bytes: 256 * MiB }

/** One run of a node, from start to crash. */
export interface MemberProcess extends ServingProcess {
  readonly node: QuorateNode
  /** Reads and changes the catalog. Used only on the nodes of `main`. */
  readonly main: MainStore
  readonly states: StateStorage
  readonly clock: ProcessClock
  /** Crashes the node, like `kill -9`. */
  kill(): void
}

export interface OpenMemberOptions extends Pick<StoreAdminOptions, 'store'> {
  readonly self: MemberInfo
  /** The initial members. */
  readonly members: readonly MemberInfo[]
  /** The node's client URL. */
  readonly url: string
  /** Unique for each start of any member. */
  readonly boot: number
  readonly seed: string
  readonly disk: MemberDisk
  readonly network: MemoryNetwork
  readonly clock: VirtualClock
  readonly logger: Logger
}

export async function openMember(options: OpenMemberOptions): Promise<MemberProcess> {
  const { self, members, url, boot, disk, network, clock: shared, logger } = options
  const clock = new ProcessClock({
    now: shared.now,
    after: (delayMs, callback) => shared.after(delayMs, callback, { isCoarse: true }),
    soon: shared.soon,
  })
  const states = await openStates(options, clock)
  const log = openMemoryRaftLog({ disk: disk.log })
  const { registry, amnesia, timeStore, memberStore } = disk
  const token = Buffer.from(boot.toString().padStart(8, '0'))
  const starts = await openStarts(disk.fileSystem, '/starts', () => token)
  const transport = network.transport(helloOf(options, starts.own))
  const node = await openSimulatedNode(
    {
      self,
      members: memberStore.members ?? members,
      boot,
      url,
      store: options.store?.name,
      storeId: options.store && testStoreId(options.store),
      version: VERSION,
      pid: process.pid,
      // Cluster time must follow the clock even when a test advances it by hours.
      timeStepMsMax: Infinity,
      logRetention: LOG_RETENTION,
      historyRetention: HISTORY_RETENTION,
      spaceReserveBytes: MiB,
      upgrade: { mode: 'auto', foundedVersion: CLUSTER_VERSION_MAX },
    },
    {
      clock,
      wallMs: shared.wallMs,
      suspendedMs: () => clock.suspendedMs,
      prng: new Prng(`${options.seed}/${self.name}/${boot}`),
      log,
      states,
      transport,
      registry,
      starts,
      amnesia,
      timeStore,
      memberStore,
      logger,
      disk,
    },
  )
  await node.start()
  const after = clock.after.bind(clock)
  const versions = { release: VERSION, node: process.version }
  const main = new MainStore(node, clock)
  const stores = new StoreAdmin(main, { port: portOf(url), store: options.store })
  const leaseIds = new Prng(`${options.seed}/${self.name}/${boot}/leases`)
  const newLeaseId = (): string => randomId(leaseIds)
  const server = new MemoryServer({ node, logger, after, wallMs: shared.wallMs, versions, stores, newLeaseId })
  const run = clock.run.bind(clock)
  return { node, main, server, states, clock, run, kill: () => kill(clock, server, transport, disk) }
}

const helloOf = ({ self, boot, disk, url }: OpenMemberOptions, start: ProcessStart): PeerHello => ({
  id: self.id,
  name: self.name,
  boot,
  incarnation: disk.registry.own,
  url,
  version: VERSION,
  start,
  clusterVersionMax: CLUSTER_VERSION_MAX,
  foundedVersion: CLUSTER_VERSION_MAX,
  peer: self.peer,
})

function kill(clock: ProcessClock, server: MemoryServer, transport: PeerTransport, disk: MemberDisk): void {
  clock.isDead = true
  server.kill()
  void transport.close()
  disk.crash()
}

export async function openStates(
  { disk, members, logger }: Pick<OpenMemberOptions, 'disk' | 'members' | 'logger'>,
  clock: ProcessClock,
): Promise<StateStorage> {
  const voters = members.map(({ id }) => id)
  const configuration: ClusterConfiguration = {
    members,
    confState: { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
  }
  if (!disk.hasDirectory) await disk.fileSystem.makeDirectory('/0')
  disk.hasDirectory = true
  return openStateDirectory({
    directory: '/0',
    fileSystem: disk.fileSystem,
    store: disk.store,
    initial: { configuration, meta: initialMeta() },
    recordDigest: recordHash,
    rowDigest: rowHash,
    limits: LIMITS,
    mayRepair: members.length > 1,
    clock,
    logger,
  })
}
