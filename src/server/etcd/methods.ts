// The table of etcd's RPC methods, with their message types, handlers and gateway paths.
import * as auth from './auth.ts'
import * as cluster from './cluster.ts'
import type { RpcContext, StreamHandler, StreamWriter } from './context.ts'
import * as elections from './elections.ts'
import * as health from './health.ts'
import { KeepAliveStream } from './keep-alive.ts'
import * as leases from './leases.ts'
import * as m from './messages.ts'
import { range } from './range.ts'
import { rangeStream } from './range-stream.ts'
import type { Encodable, ProtoMessage } from './schema.ts'
import { unsupported } from './status.ts'
import { deleteRange, txn } from './txn.ts'
import { EtcdWatchStream } from './watch-stream.ts'
import { compact, put } from './writes.ts'

interface Messages {
  readonly request: ProtoMessage<object>
  readonly response: ProtoMessage<object>
  /** The gateway paths of the method, relative to `/v3/`. */
  readonly paths: readonly string[]
  /** The metrics count every other method as a read. */
  readonly isWrite?: boolean
}

export interface UnaryMethod extends Messages {
  /** May throw or reject. */
  readonly handle: (context: RpcContext, request: object) => Promise<Encodable<object>>
  /** The method is served without a leader even if the caller requires one. */
  readonly ignoresHasLeader?: boolean
}

export interface StreamMethod extends Messages {
  readonly open: (writer: StreamWriter<object>) => StreamHandler<object>
  /** The method has one request and one response, but may block for a long time. */
  readonly isSingle: boolean
  /** The method ends once it has responded to all requests. */
  readonly isFinite?: boolean
  /** The method may use the streams that a connection reserves for lease renewals. */
  readonly isKeepAlive?: boolean
  /** The method only waits for changes, so it must leave connections for other calls. */
  readonly isWatch?: boolean
  /** The call continues for as long as the client likes, so it must end when the client's certificate expires. */
  readonly isOpenEnded?: boolean
}

export type RpcMethod = UnaryMethod | StreamMethod

type Handler<Q, A> = (context: RpcContext, request: Q) => Encodable<A> | Promise<Encodable<A>>

const unary = <Q extends object, A extends object>(
  paths: string,
  request: ProtoMessage<Q>,
  response: ProtoMessage<A>,
  handler: Handler<Q, A>,
): UnaryMethod => ({
  request,
  response,
  paths: paths.split(' ').filter((path) => path !== ''),
  // An async function would wrap the handler's promise in another one, which costs three more microtasks.
  handle: (context, message) => Promise.resolve(handler(context, message as Q)),
})

const stream = <Q extends object, A extends object>(
  path: string,
  request: ProtoMessage<Q>,
  response: ProtoMessage<A>,
  open: (writer: StreamWriter<A>) => StreamHandler<Q>,
): StreamMethod => ({ request, response, paths: [path], open, isSingle: false })

const blocking: typeof stream = (...parts) => ({ ...stream(...parts), isSingle: true })

const writing = (method: RpcMethod): RpcMethod => ({ ...method, isWrite: true })

/** A method that always fails with UNIMPLEMENTED and names the alternative in Quorate. */
const unimplemented = (path: string, message: string): UnaryMethod =>
  unary(path, m.IgnoredRequest, m.IgnoredRequest, () => {
    throw unsupported(message)
  })

const JOINING = 'MemberAdd is not supported. Start the new node with --join and the address of a member.'
const ACCOUNTS =
  'Users and roles are read-only in the etcd API. Change them with quorate auth, and use a token as the password.'

const KV: Readonly<Record<string, RpcMethod>> = {
  Range: unary('kv/range', m.RangeRequest, m.RangeResponse, range),
  RangeStream: { ...stream('', m.RangeRequest, m.RangeStreamResponse, rangeStream), paths: [] },
  Put: writing(unary('kv/put', m.PutRequest, m.PutResponse, put)),
  DeleteRange: writing(unary('kv/deleterange', m.DeleteRangeRequest, m.DeleteRangeResponse, deleteRange)),
  Txn: writing(unary('kv/txn', m.TxnRequest, m.TxnResponse, txn)),
  Compact: writing(unary('kv/compaction', m.CompactionRequest, m.HeaderResponse, compact)),
}

const LEASE: Readonly<Record<string, RpcMethod>> = {
  LeaseGrant: writing(unary('lease/grant', m.LeaseGrantRequest, m.LeaseGrantResponse, leases.grant)),
  LeaseRevoke: writing(unary('lease/revoke kv/lease/revoke', m.LeaseRequest, m.HeaderResponse, leases.revoke)),
  LeaseKeepAlive: {
    ...stream('lease/keepalive', m.LeaseRequest, m.LeaseKeepAliveResponse, (writer) => new KeepAliveStream(writer)),
    isFinite: true,
    isKeepAlive: true,
    isOpenEnded: true,
    isWrite: true,
  },
  LeaseTimeToLive: unary(
    'lease/timetolive kv/lease/timetolive',
    m.LeaseTimeToLiveRequest,
    m.LeaseTimeToLiveResponse,
    leases.timeToLive,
  ),
  LeaseLeases: unary('lease/leases kv/lease/leases', m.LeaseLeasesRequest, m.LeaseLeasesResponse, leases.leases),
}

const CLUSTER: Readonly<Record<string, RpcMethod>> = {
  MemberList: unary('cluster/member/list', m.MemberListRequest, m.MembersResponse, cluster.members),
  MemberRemove: writing(
    unary('cluster/member/remove', m.MemberRequest, m.MembersResponse, cluster.changeMember('remove')),
  ),
  MemberPromote: writing(
    unary('cluster/member/promote', m.MemberRequest, m.MembersResponse, cluster.changeMember('promote')),
  ),
  MemberAdd: unimplemented('cluster/member/add', JOINING),
  MemberUpdate: unimplemented(
    'cluster/member/update',
    'MemberUpdate is not supported. Restart the member with its new --peer-advertise.',
  ),
}

const MAINTENANCE: Readonly<Record<string, RpcMethod>> = {
  Status: unary('maintenance/status', m.StatusRequest, m.StatusResponse, cluster.status),
  Alarm: unary('maintenance/alarm', m.AlarmRequest, m.AlarmResponse, cluster.alarm),
  Defragment: unary('maintenance/defragment', m.IgnoredRequest, m.HeaderResponse, cluster.defragment),
  Hash: unary('', m.IgnoredRequest, m.HashResponse, cluster.hash),
  HashKV: unary('maintenance/hash', m.HashKVRequest, m.HashKVResponse, cluster.hashKV),
  MoveLeader: writing(
    unary('maintenance/transfer-leadership', m.MoveLeaderRequest, m.HeaderResponse, cluster.moveLeader),
  ),
  Snapshot: unimplemented(
    'maintenance/snapshot',
    'Snapshot is not supported. Use quorate backup to back up a running cluster.',
  ),
  Downgrade: unimplemented(
    'maintenance/downgrade',
    'Downgrade is not supported. Nodes can be rolled back until the upgrade is finished; see quorate upgrade status.',
  ),
}

const AUTH: Readonly<Record<string, RpcMethod>> = {
  // When the Go client reopens a watch stream, it authenticates with that stream's `hasleader` metadata, and a "no
  // leader" error would close all of its watches. Unlike etcd, a restarted node accepts connections before it knows the
  // leader, so this method ignores `hasleader`. The watch stream itself waits for a leader.
  Authenticate: {
    ...unary('auth/authenticate', m.AuthenticateRequest, m.AuthenticateResponse, auth.authenticate),
    ignoresHasLeader: true,
  },
  AuthStatus: unary('auth/status', m.IgnoredRequest, m.AuthStatusResponse, auth.authStatus),
  UserList: unary('auth/user/list', m.IgnoredRequest, m.UserListResponse, auth.users),
  UserGet: unary('auth/user/get', m.UserGetRequest, m.UserGetResponse, auth.user),
  RoleList: unary('auth/role/list', m.IgnoredRequest, m.RoleListResponse, auth.roles),
  RoleGet: unary('auth/role/get', m.RoleGetRequest, m.RoleGetResponse, auth.role),
  AuthEnable: unimplemented('auth/enable', ACCOUNTS),
  AuthDisable: unimplemented('auth/disable', ACCOUNTS),
  UserAdd: unimplemented('auth/user/add', ACCOUNTS),
  UserDelete: unimplemented('auth/user/delete', ACCOUNTS),
  UserChangePassword: unimplemented('auth/user/changepw', ACCOUNTS),
  UserGrantRole: unimplemented('auth/user/grant', ACCOUNTS),
  UserRevokeRole: unimplemented('auth/user/revoke', ACCOUNTS),
  RoleAdd: unimplemented('auth/role/add', ACCOUNTS),
  RoleDelete: unimplemented('auth/role/delete', ACCOUNTS),
  RoleGrantPermission: unimplemented('auth/role/grant', ACCOUNTS),
  RoleRevokePermission: unimplemented('auth/role/revoke', ACCOUNTS),
}

/** Methods by service name. */
const SERVICES: Readonly<Record<string, Readonly<Record<string, RpcMethod>>>> = {
  'etcdserverpb.KV': KV,
  'etcdserverpb.Watch': {
    Watch: {
      ...stream('watch', m.EtcdWatchRequest, m.WatchResponse, (writer) => new EtcdWatchStream(writer)),
      isWatch: true,
      isOpenEnded: true,
    },
  },
  'etcdserverpb.Lease': LEASE,
  'etcdserverpb.Cluster': CLUSTER,
  'etcdserverpb.Maintenance': MAINTENANCE,
  'etcdserverpb.Auth': AUTH,
  'grpc.health.v1.Health': {
    Check: unary('', health.HealthRequest, health.HealthResponse, health.check),
    Watch: { ...stream('', health.HealthRequest, health.HealthResponse, health.watch), paths: [] },
  },
  'v3lockpb.Lock': {
    Lock: writing(blocking('lock/lock', m.LockRequest, m.LockResponse, elections.lock)),
    Unlock: writing(unary('lock/unlock', m.UnlockRequest, m.HeaderResponse, elections.unlock)),
  },
  'v3electionpb.Election': {
    Campaign: writing(blocking('election/campaign', m.CampaignRequest, m.CampaignResponse, elections.campaign)),
    Proclaim: writing(unary('election/proclaim', m.ProclaimRequest, m.HeaderResponse, elections.proclaim)),
    Leader: unary('election/leader', m.LeaderRequest, m.LeaderResponse, elections.leader),
    Observe: {
      ...stream('election/observe', m.LeaderRequest, m.LeaderResponse, elections.observe),
      isWatch: true,
      isOpenEnded: true,
    },
    Resign: writing(unary('election/resign', m.ResignRequest, m.HeaderResponse, elections.resign)),
  },
}

/** Methods by gRPC path, such as `/etcdserverpb.KV/Range`. */
export const METHODS: ReadonlyMap<string, RpcMethod> = new Map(
  Object.entries(SERVICES).flatMap(([service, methods]) =>
    Object.entries(methods).map(([name, method]): [string, RpcMethod] => [`/${service}/${name}`, method]),
  ),
)
