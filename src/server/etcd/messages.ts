// The messages of etcd's v3 API that Quorate serves, from etcd's rpc.proto, kv.proto and auth.proto.
import {
  bool,
  bytes,
  enumeration,
  id,
  int,
  repeated,
  optional,
  message,
  nested,
  repeatedNested,
  uint32,
  text,
  type ProtoMessage,
  type Decoded,
} from './schema.ts'

export const ResponseHeader = message({ cluster_id: id(1), member_id: id(2), revision: int(3), raft_term: int(4) })
export type ResponseHeader = Decoded<typeof ResponseHeader>
const header = nested(1, () => ResponseHeader)

/** A response that has only a header. */
export const HeaderResponse = message({ header })

// ------------------------------------------------------------------------------------------------------------------ KV

export const KeyValue = message({
  key: bytes(1),
  create_revision: int(2),
  mod_revision: int(3),
  version: int(4),
  value: bytes(5),
  lease: id(6),
})
export type KeyValue = Decoded<typeof KeyValue>

export const SORT_ORDER = { none: 0, ascend: 1, descend: 2 } as const
export const SORT_TARGET = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const

export const RangeRequest = message({
  key: bytes(1),
  range_end: bytes(2),
  limit: int(3),
  revision: int(4),
  sort_order: enumeration(5, ['NONE', 'ASCEND', 'DESCEND']),
  sort_target: enumeration(6, ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE']),
  serializable: bool(7),
  keys_only: bool(8),
  count_only: bool(9),
  min_mod_revision: int(10),
  max_mod_revision: int(11),
  min_create_revision: int(12),
  max_create_revision: int(13),
})
export type RangeRequest = Decoded<typeof RangeRequest>
export const RangeResponse = message({ header, kvs: repeatedNested(2, () => KeyValue), more: bool(3), count: int(4) })
export type RangeResponse = Decoded<typeof RangeResponse>

export const RangeStreamResponse = message({ range_response: nested(1, () => RangeResponse) })
export type RangeStreamResponse = Decoded<typeof RangeStreamResponse>

export const PutRequest = message({
  key: bytes(1),
  value: bytes(2),
  lease: id(3),
  prev_kv: bool(4),
  ignore_value: bool(5),
  ignore_lease: bool(6),
})
export type PutRequest = Decoded<typeof PutRequest>
export const PutResponse = message({ header, prev_kv: nested(2, () => KeyValue) })
export type PutResponse = Decoded<typeof PutResponse>

export const DeleteRangeRequest = message({ key: bytes(1), range_end: bytes(2), prev_kv: bool(3) })
export type DeleteRangeRequest = Decoded<typeof DeleteRangeRequest>
export const DeleteRangeResponse = message({ header, deleted: int(2), prev_kvs: repeatedNested(3, () => KeyValue) })
export type DeleteRangeResponse = Decoded<typeof DeleteRangeResponse>

export const EtcdCompare = message({
  result: enumeration(1, ['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL']),
  target: enumeration(2, ['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE']),
  key: bytes(3),
  version: optional(int(4)),
  create_revision: optional(int(5)),
  mod_revision: optional(int(6)),
  value: optional(bytes(7)),
  lease: optional(id(8)),
  range_end: bytes(64),
})
export type EtcdCompare = Decoded<typeof EtcdCompare>

export interface TxnRequest {
  readonly compare: readonly EtcdCompare[]
  readonly success: readonly RequestOp[]
  readonly failure: readonly RequestOp[]
}
/** Exactly one field is set (a protobuf `oneof`). */
export interface RequestOp {
  readonly request_range: RangeRequest | undefined
  readonly request_put: PutRequest | undefined
  readonly request_delete_range: DeleteRangeRequest | undefined
  readonly request_txn: TxnRequest | undefined
}
export const TxnRequest: ProtoMessage<TxnRequest> = message({
  compare: repeatedNested(1, () => EtcdCompare),
  success: repeatedNested(2, () => RequestOp),
  failure: repeatedNested(3, () => RequestOp),
})
export const RequestOp: ProtoMessage<RequestOp> = message({
  request_range: nested(1, () => RangeRequest),
  request_put: nested(2, () => PutRequest),
  request_delete_range: nested(3, () => DeleteRangeRequest),
  request_txn: nested(4, () => TxnRequest),
})

export interface TxnResponse {
  readonly header: ResponseHeader | undefined
  readonly succeeded: boolean
  readonly responses: readonly ResponseOp[]
}
export interface ResponseOp {
  readonly response_range: RangeResponse | undefined
  readonly response_put: PutResponse | undefined
  readonly response_delete_range: DeleteRangeResponse | undefined
  readonly response_txn: TxnResponse | undefined
}
export const TxnResponse: ProtoMessage<TxnResponse> = message({
  header,
  succeeded: bool(2),
  responses: repeatedNested(3, () => ResponseOp),
})
export const ResponseOp: ProtoMessage<ResponseOp> = message({
  response_range: nested(1, () => RangeResponse),
  response_put: nested(2, () => PutResponse),
  response_delete_range: nested(3, () => DeleteRangeResponse),
  response_txn: nested(4, () => TxnResponse),
})

export const CompactionRequest = message({ revision: int(1), physical: bool(2) })

// --------------------------------------------------------------------------------------------------------------- watch

export const EVENT_TYPE = { put: 0, delete: 1 } as const
export const FILTER = { noPut: 0, noDelete: 1 } as const

export const EtcdEvent = message({
  type: enumeration(1, ['PUT', 'DELETE']),
  kv: nested(2, () => KeyValue),
  prev_kv: nested(3, () => KeyValue),
})
export type EtcdEvent = Decoded<typeof EtcdEvent>

export const WatchCreateRequest = message({
  key: bytes(1),
  range_end: bytes(2),
  start_revision: int(3),
  progress_notify: bool(4),
  filters: repeated(enumeration(5, ['NOPUT', 'NODELETE'])),
  prev_kv: bool(6),
  watch_id: int(7),
  fragment: bool(8),
})
export type WatchCreateRequest = Decoded<typeof WatchCreateRequest>
const WatchCancelRequest = message({ watch_id: int(1) })
const WatchProgressRequest = message({})
export const EtcdWatchRequest = message({
  create_request: nested(1, () => WatchCreateRequest),
  cancel_request: nested(2, () => WatchCancelRequest),
  progress_request: nested(3, () => WatchProgressRequest),
})
export type EtcdWatchRequest = Decoded<typeof EtcdWatchRequest>
export const WatchResponse = message({
  header,
  watch_id: int(2),
  created: bool(3),
  canceled: bool(4),
  compact_revision: int(5),
  cancel_reason: text(6),
  fragment: bool(7),
  events: repeatedNested(11, () => EtcdEvent),
})
export type WatchResponse = Decoded<typeof WatchResponse>

// -------------------------------------------------------------------------------------------------------------- leases

export const LeaseGrantRequest = message({ TTL: int(1), ID: id(2) })
export const LeaseGrantResponse = message({ header, ID: id(2), TTL: int(3), error: text(4) })
export const LeaseRequest = message({ ID: id(1) })
export type LeaseRequest = Decoded<typeof LeaseRequest>
export const LeaseKeepAliveResponse = message({ header, ID: id(2), TTL: int(3) })
export type LeaseKeepAliveResponse = Decoded<typeof LeaseKeepAliveResponse>
export const LeaseTimeToLiveRequest = message({ ID: id(1), keys: bool(2) })
export const LeaseTimeToLiveResponse = message({
  header,
  ID: id(2),
  TTL: int(3),
  grantedTTL: int(4),
  keys: repeated(bytes(5)),
})
export const LeaseLeasesRequest = message({})
export const LeaseLeasesResponse = message({ header, leases: repeatedNested(2, () => LeaseRequest) })

// ------------------------------------------------------------------------------------------------- locks and elections

export const LockRequest = message({ name: bytes(1), lease: id(2) })
export const LockResponse = message({ header, key: bytes(2) })
export type LockResponse = Decoded<typeof LockResponse>
export const UnlockRequest = message({ key: bytes(1) })
export type UnlockRequest = Decoded<typeof UnlockRequest>

export const LeaderKey = message({ name: bytes(1), key: bytes(2), rev: int(3), lease: id(4) })
export type LeaderKey = Decoded<typeof LeaderKey>
export const CampaignRequest = message({ name: bytes(1), lease: id(2), value: bytes(3) })
export type CampaignRequest = Decoded<typeof CampaignRequest>
export const CampaignResponse = message({ header, leader: nested(2, () => LeaderKey) })
export type CampaignResponse = Decoded<typeof CampaignResponse>
export const ProclaimRequest = message({ leader: nested(1, () => LeaderKey), value: bytes(2) })
export type ProclaimRequest = Decoded<typeof ProclaimRequest>
export const ResignRequest = message({ leader: nested(1, () => LeaderKey) })
export type ResignRequest = Decoded<typeof ResignRequest>
export const LeaderRequest = message({ name: bytes(1) })
export type LeaderRequest = Decoded<typeof LeaderRequest>
export const LeaderResponse = message({ header, kv: nested(2, () => KeyValue) })
export type LeaderResponse = Decoded<typeof LeaderResponse>

// ------------------------------------------------------------------------------------------------ cluster, maintenance

export const Member = message({
  ID: id(1),
  name: text(2),
  peerURLs: repeated(text(3)),
  clientURLs: repeated(text(4)),
  isLearner: bool(5),
})
export const MemberListRequest = message({ linearizable: bool(1) })
export const MemberRequest = message({ ID: id(1) })
export const MembersResponse = message({ header, members: repeatedNested(2, () => Member) })

export const StatusRequest = message({})
export const StatusResponse = message({
  header,
  version: text(2),
  dbSize: int(3),
  leader: id(4),
  raftIndex: int(5),
  raftTerm: int(6),
  raftAppliedIndex: int(7),
  errors: repeated(text(8)),
  dbSizeInUse: int(9),
  isLearner: bool(10),
})
export const AlarmRequest = message({
  action: enumeration(1, ['GET', 'ACTIVATE', 'DEACTIVATE']),
  memberID: id(2),
  alarm: enumeration(3, ['NONE', 'NOSPACE', 'CORRUPT']),
})
const AlarmMember = message({ memberID: id(1), alarm: enumeration(2, ['NONE', 'NOSPACE', 'CORRUPT']) })
export const AlarmResponse = message({ header, alarms: repeatedNested(2, () => AlarmMember) })
export const HashKVRequest = message({ revision: int(1) })
export const HashKVResponse = message({ header, hash: uint32(2), compact_revision: int(3), hash_revision: int(4) })
export const HashResponse = message({ header, hash: uint32(2) })
export const MoveLeaderRequest = message({ targetID: id(1) })

// --------------------------------------------------------------------------------------------------------------- users

export const AuthenticateRequest = message({ name: text(1), password: text(2) })
export const AuthenticateResponse = message({ header, token: text(2) })
export const AuthStatusResponse = message({ header, enabled: bool(2), authRevision: int(3) })
export const UserListResponse = message({ header, users: repeated(text(2)) })
export const RoleListResponse = message({ header, roles: repeated(text(2)) })
export const UserGetRequest = message({ name: text(1) })
export const UserGetResponse = message({ header, roles: repeated(text(2)) })
export const RoleGetRequest = message({ role: text(1) })
const Permission = message({
  permType: enumeration(1, ['READ', 'WRITE', 'READWRITE']),
  key: bytes(2),
  range_end: bytes(3),
})
export const RoleGetResponse = message({ header, perm: repeatedNested(2, () => Permission) })

/** The request type of methods that ignore their request: they take no fields, or always return an error. */
export const IgnoredRequest = message({})
