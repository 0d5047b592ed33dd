// Sets up a simulated node: its state database, and the options that the seed selects.
import { recordHash, rowHash } from '../../../src/kv/digest.ts'
import { initialMeta } from '../../../src/kv/index.ts'
import type { ClusterConfiguration, Logger, MemberInfo, StateStorage } from '../../../src/node/ports.ts'
import type { NodeOptions } from '../../../src/node/quorate-node.ts'
import { openStateStorage } from '../../../src/storage/state-db/index.ts'
import type { Disk } from './disk.ts'
import type { Host } from './host.ts'
import { UNFINISHED_VERSION, type Swarm } from './swarm.ts'

/** `founders`: empty for a member that joins, whose state comes from the leader. */
export function openStates(
  { node }: Swarm,
  disk: Disk,
  clock: Host['clock'],
  founders: readonly MemberInfo[],
  logger: Logger,
): Promise<StateStorage> {
  const voters = founders.map(({ id }) => id).sort()
  const configuration: ClusterConfiguration = {
    members: founders,
    confState: { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
  }
  const { batchBytes, batchDelayMs, tableBytesMax, cacheBytesMax } = node
  return openStateStorage({
    directory: '/0',
    initial: { configuration, meta: initialMeta() },
    recordDigest: recordHash,
    rowDigest: rowHash,
    clock,
    logger,
    fileSystem: disk.files,
    store: disk.store,
    batchBytes,
    batchDelayMs,
    // Seeds with short delays keep them, so that their logs are compacted often.
    smallBatchDelayMs: batchDelayMs < 100 ? batchDelayMs : 10 * batchDelayMs,
    tableBytesMax,
    cacheBytesMax,
    // With a small cache, the index evicts and loads its pages all the time.
    indexSpareBytes: 0,
    indexPageBytes: 200,
    partitions: { bytesMax: 50_000, revisionsMax: 40, historyMin: 5 },
  })
}

type Identity = Pick<NodeOptions, 'self' | 'members' | 'joined' | 'seedAddresses' | 'boot' | 'pid'>

/** Every other member keeps more of its log. */
export function nodeOptions(
  { node, upgrade, members, leaderRanks }: Swarm,
  index: number,
  identity: Identity,
  foundedVersion: number,
): NodeOptions {
  const { heartbeatMs, electionTimeoutMs, retainBytes, retainEntries, retainFactor, historyRevisions } = node
  const { appendBytesMax, inflightMessagesMax, watcherLagBytesMax, watchWindowRevisionsMax } = node
  const factor = index % 2 === 0 ? 1 : retainFactor
  const { stableMs, lostMs } = members
  return {
    ...identity,
    clusterId: '00000000000000aa',
    url: `http://${identity.self.name}`,
    version: '0.0.0',
    leaderRank: leaderRanks?.[index],
    heartbeatMs,
    electionTimeoutMs,
    membership: { stableMs, lostMs },
    replication: { appendBytesMax, inflightMessagesMax },
    watching: { watcherLagBytesMax, watchWindowRevisionsMax },
    logRetention: { retainBytes: factor * retainBytes, retainEntries: factor * retainEntries },
    historyRetention: { ageMs: 3_600_000, revisions: historyRevisions, bytes: 1e9 },
    spaceReserveBytes: 1_000_000,
    upgrade: {
      mode: upgrade.mode,
      foundedVersion,
      ...(upgrade.isUnfinished && { initialVersion: UNFINISHED_VERSION }),
    },
  }
}
