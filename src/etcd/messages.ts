// The messages of etcd's v3 API that Quorate serves, from etcd's rpc.proto, kv.proto and auth.proto.
import { bool, bytes, choice, id, int, list, maybe, message, part, parts, small, text } from './schema.ts'
import type { Message, Of } from './schema.ts'

export const Header = message({ cluster_id: id(1), member_id: id(2), revision: int(3), raft_term: int(4) })
export type Header = Of<typeof Header>
const header = part(1, () => Header)

/** A response that has only a header. */
export const Done = message({ header })

// -------------------------------------------------------------------------------------------------------------------
// KV

export const KeyValue = message({
  key: bytes(1),
  create_revision: int(2),
  mod_revision: int(3),
  version: int(4),
  value: bytes(5),
  lease: id(6),
})
export type KeyValue = Of<typeof KeyValue>

export const SORT_ORDER = { none: 0, ascend: 1, descend: 2 } as const
export const SORT_TARGET = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const

export const RangeRequest = message({
  key: bytes(1),
  range_end: bytes(2),
  limit: int(3),
  revision: int(4),
  sort_order: choice(5, ['NONE', 'ASCEND', 'DESCEND']),
  sort_target: choice(6, ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE']),
  serializable: bool(7),
  keys_only: bool(8),
  count_only: bool(9),
  min_mod_revision: int(10),
  max_mod_revision: int(11),
  min_create_revision: int(12),
  max_create_revision: int(13),
})
export type RangeRequest = Of<typeof RangeRequest>
export const RangeResponse = message({ header, kvs: parts(2, () => KeyValue), more: bool(3), count: int(4) })
export type RangeResponse = Of<typeof RangeResponse>

export const RangeStreamResponse = message({ range_response: part(1, () => RangeResponse) })
export type RangeStreamResponse = Of<typeof RangeStreamResponse>

export const PutRequest = message({
  key: bytes(1),
  value: bytes(2),
  lease: id(3),
  prev_kv: bool(4),
  ignore_value: bool(5),
  ignore_lease: bool(6),
})
export type PutRequest = Of<typeof PutRequest>
export const PutResponse = message({ header, prev_kv: part(2, () => KeyValue) })
export type PutResponse = Of<typeof PutResponse>

export const DeleteRangeRequest = message({ key: bytes(1), range_end: bytes(2), prev_kv: bool(3) })
export type DeleteRangeRequest = Of<typeof DeleteRangeRequest>
export const DeleteRangeResponse = message({ header, deleted: int(2), prev_kvs: parts(3, () => KeyValue) })
export type DeleteRangeResponse = Of<typeof DeleteRangeResponse>

export const Compare = message({
  result: choice(1, ['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL']),
  target: choice(2, ['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE']),
  key: bytes(3),
  version: maybe(int(4)),
  create_revision: maybe(int(5)),
  mod_revision: maybe(int(6)),
  value: maybe(bytes(7)),
  lease: maybe(id(8)),
  range_end: bytes(64),
})
export type Compare = Of<typeof Compare>

export interface TxnRequest {
  readonly compare: readonly Compare[]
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
export const TxnRequest: Message<TxnRequest> = message({
  compare: parts(1, () => Compare),
  success: parts(2, () => RequestOp),
  failure: parts(3, () => RequestOp),
})
export const RequestOp: Message<RequestOp> = message({
  request_range: part(1, () => RangeRequest),
  request_put: part(2, () => PutRequest),
  request_delete_range: part(3, () => DeleteRangeRequest),
  request_txn: part(4, () => TxnRequest),
})

export interface TxnResponse {
  readonly header: Header | undefined
  readonly succeeded: boolean
  readonly responses: readonly ResponseOp[]
}
export interface ResponseOp {
  readonly response_range: RangeResponse | undefined
  readonly response_put: PutResponse | undefined
  readonly response_delete_range: DeleteRangeResponse | undefined
  readonly response_txn: TxnResponse | undefined
}
export const TxnResponse: Message<TxnResponse> = message({
  header,
  succeeded: bool(2),
  responses: parts(3, () => ResponseOp),
})
export const ResponseOp: Message<ResponseOp> = message({
  response_range: part(1, () => RangeResponse),
  response_put: part(2, () => PutResponse),
  response_delete_range: part(3, () => DeleteRangeResponse),
  response_txn: part(4, () => TxnResponse),
})

export const CompactionRequest = message({ revision: int(1), physical: bool(2) })

// ----------------------------------------------------------------------------------------------------------------
// watch

export const EVENT_TYPE = { put: 0, delete: 1 } as const
export const FILTER = { noPut: 0, noDelete: 1 } as const

export const Event = message({
  type: choice(1, ['PUT', 'DELETE']),
  kv: part(2, () => KeyValue),
  prev_kv: part(3, () => KeyValue),
})
export type Event = Of<typeof Event>

export const WatchCreateRequest = message({
  key: bytes(1),
  range_end: bytes(2),
  start_revision: int(3),
  progress_notify: bool(4),
  filters: list(choice(5, ['NOPUT', 'NODELETE'])),
  prev_kv: bool(6),
  watch_id: int(7),
  fragment: bool(8),
})
export type WatchCreateRequest = Of<typeof WatchCreateRequest>
const WatchCancelRequest = message({ watch_id: int(1) })
const WatchProgressRequest = message({})
export const WatchRequest = message({
  create_request: part(1, () => WatchCreateRequest),
  cancel_request: part(2, () => WatchCancelRequest),
  progress_request: part(3, () => WatchProgressRequest),
})
export type WatchRequest = Of<typeof WatchRequest>
export const WatchResponse = message({
  header,
  watch_id: int(2),
  created: bool(3),
  canceled: bool(4),
  compact_revision: int(5),
  cancel_reason: text(6),
  fragment: bool(7),
  events: parts(11, () => Event),
})
export type WatchResponse = Of<typeof WatchResponse>

// ---------------------------------------------------------------------------------------------------------------
// leases

export const LeaseGrantRequest = message({ TTL: int(1), ID: id(2) })
export const LeaseGrantResponse = message({ header, ID: id(2), TTL: int(3), error: text(4) })
export const LeaseRequest = message({ ID: id(1) })
export type LeaseRequest = Of<typeof LeaseRequest>
export const LeaseKeepAliveResponse = message({ header, ID: id(2), TTL: int(3) })
export type LeaseKeepAliveResponse = Of<typeof LeaseKeepAliveResponse>
export const LeaseTimeToLiveRequest = message({ ID: id(1), keys: bool(2) })
export const LeaseTimeToLiveResponse = message({
  header,
  ID: id(2),
  TTL: int(3),
  grantedTTL: int(4),
  keys: list(bytes(5)),
})
export const LeaseLeasesRequest = message({})
export const LeaseLeasesResponse = message({ header, leases: parts(2, () => LeaseRequest) })

// -------------------------------------------------------------------------------------------------- locks and
// elections

export const LockRequest = message({ name: bytes(1), lease: id(2) })
export const LockResponse = message({ header, key: bytes(2) })
export type LockResponse = Of<typeof LockResponse>
export const UnlockRequest = message({ key: bytes(1) })
export type UnlockRequest = Of<typeof UnlockRequest>

export const LeaderKey = message({ name: bytes(1), key: bytes(2), rev: int(3), lease: id(4) })
export type LeaderKey = Of<typeof LeaderKey>
export const CampaignRequest = message({ name: bytes(1), lease: id(2), value: bytes(3) })
export type CampaignRequest = Of<typeof CampaignRequest>
export const CampaignResponse = message({ header, leader: part(2, () => LeaderKey) })
export type CampaignResponse = Of<typeof CampaignResponse>
export const ProclaimRequest = message({ leader: part(1, () => LeaderKey), value: bytes(2) })
export type ProclaimRequest = Of<typeof ProclaimRequest>
export const ResignRequest = message({ leader: part(1, () => LeaderKey) })
export type ResignRequest = Of<typeof ResignRequest>
export const LeaderRequest = message({ name: bytes(1) })
export type LeaderRequest = Of<typeof LeaderRequest>
export const LeaderResponse = message({ header, kv: part(2, () => KeyValue) })
export type LeaderResponse = Of<typeof LeaderResponse>

// ------------------------------------------------------------------------------------------------ cluster, maintenance

export const Member = message({
  ID: id(1),
  name: text(2),
  peerURLs: list(text(3)),
  clientURLs: list(text(4)),
  isLearner: bool(5),
})
export const MemberListRequest = message({ linearizable: bool(1) })
export const MemberRequest = message({ ID: id(1) })
export const MembersResponse = message({ header, members: parts(2, () => Member) })

export const StatusRequest = message({})
export const StatusResponse = message({
  header,
  version: text(2),
  dbSize: int(3),
  leader: id(4),
  raftIndex: int(5),
  raftTerm: int(6),
  raftAppliedIndex: int(7),
  errors: list(text(8)),
  dbSizeInUse: int(9),
  isLearner: bool(10),
})
export const AlarmRequest = message({
  action: choice(1, ['GET', 'ACTIVATE', 'DEACTIVATE']),
  memberID: id(2),
  alarm: choice(3, ['NONE', 'NOSPACE', 'CORRUPT']),
})
const AlarmMember = message({ memberID: id(1), alarm: choice(2, ['NONE', 'NOSPACE', 'CORRUPT']) })
export const AlarmResponse = message({ header, alarms: parts(2, () => AlarmMember) })
export const HashKVRequest = message({ revision: int(1) })
export const HashKVResponse = message({ header, hash: small(2), compact_revision: int(3), hash_revision: int(4) })
export const HashResponse = message({ header, hash: small(2) })
export const MoveLeaderRequest = message({ targetID: id(1) })

// ----------------------------------------------------------------------------------------------------------------
// users

export const AuthenticateRequest = message({ name: text(1), password: text(2) })
export const AuthenticateResponse = message({ header, token: text(2) })
export const AuthStatusResponse = message({ header, enabled: bool(2), authRevision: int(3) })
export const UserListResponse = message({ header, users: list(text(2)) })
export const RoleListResponse = message({ header, roles: list(text(2)) })
export const UserGetRequest = message({ name: text(1) })
export const UserGetResponse = message({ header, roles: list(text(2)) })
export const RoleGetRequest = message({ role: text(1) })
const Permission = message({ permType: choice(1, ['READ', 'WRITE', 'READWRITE']), key: bytes(2), range_end: bytes(3) })
export const RoleGetResponse = message({ header, perm: parts(2, () => Permission) })

/** The request type of methods that have no fields or are not implemented. */
export const Anything = message({})
