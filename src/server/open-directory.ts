// Opens the data directory at startup: initializes a new one, or applies changed addresses to an existing one.
import { randomBytes } from 'node:crypto'
import type { JoinTarget } from './bootstrap.ts'
import { clusterId, memberId, type InitialMember, type NodeConfig } from './config/index.ts'
import type { ClusterConfiguration, Logger, MemberInfo } from '../node/ports.ts'
import { openDataDirectory, type DataDirectory } from '../storage/data-directory.ts'

type NewIdentity = Parameters<typeof openDataDirectory>[0]['identity']

/** Creates or validates the data directory. Member addresses may change after the first start, but names may not. */
export async function openDirectory(
  config: NodeConfig,
  target: JoinTarget | undefined,
  logger: Logger,
  mustExist = false,
): Promise<DataDirectory> {
  const { clusterToken } = config
  const directory = await openDataDirectory({
    path: config.dataDir,
    identity: target === undefined ? initialMemberIdentity(config) : joiningIdentity(config, target),
    isSameCluster: (remembered) => clusterId(clusterToken, remembered.founders) === remembered.clusterId,
    mustExist,
    ballastBytes: config.ballastBytes,
    logger,
  })
  await updateAddresses(config, directory, logger).catch(async (error: unknown) => {
    await directory.close()
    throw error
  })
  return directory
}

/**
 * Applies address changes from --initial-cluster. That flag normally keeps its original value, so only entries that
 * differ from the initial members count as changes.
 */
async function updateAddresses({ initialCluster }: NodeConfig, directory: DataDirectory, logger: Logger) {
  const { members, founders, joined } = directory.identity
  const isInitial = ({ name, peer }: InitialMember): boolean =>
    founders.some((initialMemberIdentity) => initialMemberIdentity.name === name && initialMemberIdentity.peer === peer)
  const given = new Map(initialCluster.filter((entry) => !isInitial(entry)).map(({ name, peer }) => [name, peer]))
  const moved = members.map((member) => ({ ...member, peer: given.get(member.name) ?? member.peer }))
  if (moved.some(({ peer }, at) => peer !== members[at]?.peer)) {
    logger.info({ members: moved }, 'the addresses of members have changed')
    await directory.updateMembers(moved)
  }
  if (joined !== undefined || initialCluster.length === 0) return
  const names = new Set(members.map(({ name }) => name))
  const unknown = [...given.keys()].filter((name) => !names.has(name))
  const missing = founders.filter(({ name }) => names.has(name) && initialCluster.every((entry) => entry.name !== name))
  if (unknown.length + missing.length > 0) {
    logger.warn(
      { strangers: unknown, missing: missing.map(({ name }) => name) },
      '--initial-cluster does not add or remove members after the cluster is bootstrapped; only its addresses are used. See quorate member --help',
    )
  }
}

function initialMemberIdentity({ clusterToken, initialCluster, name }: NodeConfig): NewIdentity {
  const cluster = clusterId(clusterToken, initialCluster)
  const members = initialCluster.map((member) => ({ ...member, id: memberId(cluster, member.name) }))
  return { clusterId: cluster, nodeId: memberId(cluster, name), name, members }
}

/**
 * A joining member gets a fresh id, so it cannot cast a second vote on behalf of an earlier member with the same name.
 */
function joiningIdentity({ name }: NodeConfig, target: JoinTarget): NewIdentity {
  const { isRejoining, ...cluster } = target
  return { ...cluster, nodeId: randomBytes(8).toString('hex'), name, joined: { isRejoining } }
}

export function bootstrapConfiguration(members: readonly MemberInfo[]): ClusterConfiguration {
  const voters = members.map((member) => member.id).sort()
  return { members, confState: { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false } }
}
