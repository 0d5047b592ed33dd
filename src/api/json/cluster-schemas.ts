// JSON schemas for nodes and members. A test compares them with the TypeScript types in status.ts and members.ts.
import { Type } from 'typebox'
import { MEMBER_NAME } from './members.ts'
import { closed, count, literals, orNull } from './schema-parts.ts'

const nodeName = (description: string) => Type.String({ pattern: MEMBER_NAME.source, description })
const NodeName = nodeName('The name of a node')
const Id = Type.String({ pattern: '^[0-9a-f]{16}$', description: '16 hexadecimal digits' })
const change = Type.Optional(Type.String({ description: 'Describes the voter change in progress, if there is one' }))
const Role = literals('leader', 'follower', 'candidate', 'pre-candidate', 'learner')

export const StatusAnswer = Type.Object(
  {
    name: NodeName,
    id: Id,
    clusterId: Type.String(),
    role: Role,
    term: count('The current term'),
    leader: orNull(Type.Object({ name: NodeName, url: Type.String() }, closed)),
    commitIndex: count('The highest log index known to be committed'),
    appliedIndex: count('The highest log index that the node has applied'),
    revision: count('The revision of the store on this node'),
    logBytes: count('Size of the log on disk in bytes'),
    dbBytes: count('Size of the state on disk in bytes'),
    pid: count('Process id'),
    version: Type.String(),
    uptimeMs: count('Milliseconds since the node started'),
    backup: Type.Optional(
      Type.Object(
        {
          baseAgeMs: orNull(count('Age of the latest base backup in milliseconds')),
          logAgeMs: orNull(count('All writes older than this many milliseconds are backed up')),
        },
        { ...closed, description: 'Only on the node that writes the scheduled backups' },
      ),
    ),
    change,
  },
  closed,
)

export const MemberAnswer = Type.Object(
  {
    name: NodeName,
    id: Id,
    url: orNull(Type.String()),
    peer: Type.String({ description: 'The peer address, as host:port' }),
    kind: literals('voter', 'learner'),
    role: orNull(Role),
    matchIndex: orNull(count('The highest index up to which its log matches that of the leader')),
    lagEntries: orNull(count('Number of entries that it has not stored yet')),
    snapshotBytes: Type.Optional(count('Bytes sent so far, while the leader is sending it a snapshot')),
    reachable: orNull(Type.Boolean()),
    version: orNull(Type.String()),
    supports: orNull(count('The highest cluster version that its release supports')),
    waitsFor: orNull(
      Type.String({ description: 'Why a learner is not a voter, or which member will replace a lost voter' }),
    ),
    standby: orNull(Type.Boolean({ description: 'It has caught up, and is promoted when needed or on request' })),
  },
  closed,
)

export const ClusterAnswer = Type.Object(
  {
    clusterId: Type.String(),
    clusterVersion: count('Determines which operations are available'),
    term: count('The current term'),
    tolerance: orNull(count('Number of additional voters that can fail without losing quorum')),
    comparedIndex: orNull(count('The last log index at which a majority had the same state')),
    difference: orNull(Type.String({ description: 'Describes the mismatch if the members have different states' })),
    change,
    bootstrapping: Type.Optional(Type.Boolean({ description: 'Present only while a new cluster raises its version' })),
    members: Type.Array(MemberAnswer),
  },
  closed,
)

export const MembersAnswer = Type.Object(
  {
    voters: count('Number of voters'),
    tolerance: count('Number of additional voters that can fail without losing quorum'),
  },
  closed,
)

export const ReplaceMemberRequest = Type.Object(
  { by: Type.Optional(nodeName('The name of the new member; by default that of the lost one')) },
  closed,
)

export const TransferRequest = Type.Object({ to: Type.Optional(nodeName('The name of a voter')) }, closed)

export const RaiseVersionRequest = Type.Object(
  {
    to: Type.Optional(
      Type.Integer({ minimum: 1, description: 'Defaults to the highest version that the leader supports' }),
    ),
    without: Type.Optional(Type.Array(nodeName('A member'), { description: 'Members that are permanently gone' })),
  },
  closed,
)

export const RaiseVersionAnswer = Type.Object({ clusterVersion: count('The resulting cluster version') }, closed)

export const HealthAnswer = Type.Object(
  {
    ok: Type.Boolean(),
    checks: Type.Record(Type.String(), Type.String(), {
      description: 'The failed checks, or all checks with `verbose`',
    }),
    stores: Type.Optional(
      Type.Array(Type.Object({ name: Type.String(), offset: count('Added to the port of this node') }, closed), {
        description: 'With `verbose`, the additional stores on this machine. They do not affect `ok`',
      }),
    ),
  },
  closed,
)

const release = {
  version: Type.String(),
  node: Type.String({ description: 'The Node.js version' }),
  api: Type.Literal(1),
}
const life = Type.String({
  description: 'The cluster instance id, which distinguishes clusters bootstrapped with the same settings',
})
const identity = { name: NodeName, clusterId: Type.String(), life: orNull(life) }

const asEtcd = Type.Optional(Type.String({ description: 'The release of etcd whose API this node serves' }))

export const VersionAnswer = Type.Object({ ...release, ...identity, etcdserver: asEtcd, etcdcluster: asEtcd }, closed)
export const EtcdHealthAnswer = Type.Object({ health: literals('true', 'false') }, closed)

export const RootAnswer = Type.Object(
  { name: Type.String(), version: Type.String(), links: Type.Record(Type.String(), Type.String()) },
  closed,
)
