// The `identity` file records the cluster and node that own a data directory, and the initial members with their
// addresses. It is written last during initialisation, so its presence implies that all other files exist.
import type { LostCluster, MemberInfo } from '../node/ports.ts'
import type { NodeId } from '../raft/index.ts'
import { DAMAGE_ADVICE, DataDirectoryError } from './errors.ts'
import type { FileSystem } from './file-system.ts'
import { readSmallFile, replaceSmallFile } from './small-file.ts'

export interface DirectoryIdentity {
  /** 16 hex digits. */
  readonly clusterId: string
  readonly nodeId: NodeId
  readonly name: string
  /** Format of the directory: 2 if the member joined a running cluster, otherwise 1. */
  readonly formatVersion: number
  /** The initial members, including this node. The cluster id is derived from them. Never changes. */
  readonly founders: readonly MemberInfo[]
  /** The same members with their latest addresses. */
  readonly members: readonly MemberInfo[]
  /** The highest cluster version supported by the release that created the directory. Defaults to 1. */
  readonly foundedVersion?: number
  /**
   * Set if the node joined a running cluster, in which case its node id and cluster id are not derived from settings.
   */
  readonly joined?: { readonly isRejoining: boolean }
  /** When this node learned of its removal from the cluster, as Unix time in milliseconds. */
  readonly removedAtMs?: number
  /** Set if the node must not run again because its cluster was declared lost. */
  readonly removedBecause?: string
  /** The lost clusters that this cluster replaces, oldest first. */
  readonly lostClusters?: readonly LostCluster[]
}

/**
 * The identity that this process expects to find. `isSameCluster` returns true if a stored identity belongs to the same
 * cluster and only addresses have changed.
 */
export interface ExpectedIdentity extends DirectoryIdentity {
  isSameCluster(stored: DirectoryIdentity): boolean
}

export const writeIdentity = (fileSystem: FileSystem, path: string, identity: DirectoryIdentity): Promise<void> =>
  replaceSmallFile(fileSystem, path, identity)

/** Reads the identity and checks it against the expected one. Returns undefined if the file does not exist. */
export async function readIdentity(
  fileSystem: FileSystem,
  path: string,
  expected: ExpectedIdentity,
): Promise<DirectoryIdentity | undefined> {
  const content = await readSmallFile(fileSystem, path)
  if (content === undefined) return undefined
  const found = content as Partial<DirectoryIdentity>
  checkVersion(path, found.formatVersion, expected.formatVersion)
  if (!isIdentity(found)) {
    throw new DataDirectoryError('INCOMPLETE', `${path} has invalid content. ${DAMAGE_ADVICE}`)
  }
  const isMoved =
    found.joined !== undefined || (found.clusterId !== expected.clusterId && expected.isSameCluster(found))
  if (found.clusterId !== expected.clusterId && !isMoved) {
    throw new DataDirectoryError(
      'OTHER_CLUSTER',
      `${path} belongs to node ${found.name} of cluster ${found.clusterId}, but this is node ${expected.name} of cluster ` +
        `${expected.clusterId}. The cluster id is derived from --initial-cluster and --cluster-token ` +
        'at the first start. Use the same values (addresses may differ), or another --data-dir',
    )
  }
  if ((found.nodeId !== expected.nodeId && !isMoved) || found.name !== expected.name) {
    throw new DataDirectoryError(
      'OTHER_NODE',
      `${path} belongs to node ${found.name} (${found.nodeId}), but this is node ${expected.name} (${expected.nodeId}). ` +
        'Use the --name of that node, or another --data-dir',
    )
  }
  return found
}

function checkVersion(path: string, found: unknown, known: number): void {
  if (typeof found !== 'number' || (found >= 1 && found <= known)) return
  throw found > known
    ? new DataDirectoryError(
        'NEWER_FORMAT',
        `${path} has format ${found}, but this release supports formats up to ${known}. Use a newer release`,
      )
    : new DataDirectoryError(
        'OLDER_FORMAT',
        `${path} has format ${found}, but this release supports formats 1 to ${known}. Use the release that wrote it`,
      )
}

function isIdentity(value: Partial<DirectoryIdentity>): value is DirectoryIdentity {
  const texts: unknown[] = [value.clusterId, value.nodeId, value.name]
  return (
    texts.every((text) => typeof text === 'string' && text !== '') &&
    typeof value.formatVersion === 'number' &&
    areMembers(value.founders) &&
    areMembers(value.members)
  )
}

const areMembers = (value: unknown): boolean =>
  Array.isArray(value) &&
  value.every((member: Partial<MemberInfo>) =>
    [member.id, member.name, member.peer].every((text) => typeof text === 'string'),
  )
