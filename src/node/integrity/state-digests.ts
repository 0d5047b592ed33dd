// The digests that a member reports to the leader for the consistency check. They need no extra work, because every
// entry updates the digest.
import { Hasher64, hashToHex } from '../../lib/hash.ts'
import { DIGEST_VERSION } from '../../kv/index.ts'
import type { LogIndex, RaftNode } from '../../raft/index.ts'
import { encodeConfiguration } from '../configuration-codec.ts'
import type { ClusterConfiguration, StateStorage } from '../ports.ts'

type IndexedDigest = readonly [index: LogIndex, sum: string]

export interface StateDigests {
  /** Digests of different versions are not comparable. */
  readonly version: number
  /** The member has no state and is waiting for a snapshot. */
  readonly isWaiting: boolean
  /** The index of the snapshot that this state is based on, or 0 if the member applied every entry itself. */
  readonly receivedIndex: LogIndex
  /** The digests at the most recent checkpoints and at the last applied entry. */
  readonly states: readonly IndexedDigest[]
  /** The digest of the configuration at the last applied entry. */
  readonly configuration: IndexedDigest
}

export function stateDigests({ current, receivedIndex }: StateStorage, raft: Pick<RaftNode, 'standing'>): StateDigests {
  const { meta, checkpoints, configuration } = current
  const isWaiting = raft.standing === 'stateless'
  const states = isWaiting ? [] : [...checkpoints.filter(({ index }) => index < meta.index), meta]
  return {
    version: DIGEST_VERSION,
    isWaiting,
    receivedIndex,
    // Omit checkpoints from before the snapshot, because the snapshot's sender computed them.
    states: states
      .filter(({ index }) => index >= receivedIndex)
      .map(({ index, digest }) => [index, `${hashToHex(digest.live)}${hashToHex(digest.history)}`]),
    configuration: [isWaiting ? 0 : meta.index, digestOf(configuration)],
  }
}

/** Excludes addresses, because each initial member takes them from its own settings. */
function digestOf(configuration: ClusterConfiguration): string {
  const members = configuration.members.map(({ id, name }) => ({ id, name, peer: '' }))
  members.sort((a, b) => (a.id < b.id ? -1 : 1))
  return hashToHex(new Hasher64().bytes(encodeConfiguration({ ...configuration, members })).finish())
}

/** Validates a peer's response. Returns undefined if it is not comparable with this node's digests. */
export function parseStateDigests(response: unknown): StateDigests | undefined {
  const { version, isWaiting, receivedIndex, states, configuration } = (response ?? {}) as Partial<StateDigests>
  const isValid =
    version === DIGEST_VERSION &&
    typeof isWaiting === 'boolean' &&
    Number.isSafeInteger(receivedIndex) &&
    Array.isArray(states) &&
    [...(states as readonly unknown[]), configuration].every(isIndexedDigest)
  return isValid ? (response as StateDigests) : undefined
}

const isIndexedDigest = (value: unknown): value is IndexedDigest =>
  Array.isArray(value) && value.length === 2 && Number.isSafeInteger(value[0]) && typeof value[1] === 'string'
