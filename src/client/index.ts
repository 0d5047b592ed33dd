// The public API of `quorate/client`.
/// <reference types="node" preserve="true" />
export { Client } from './client.ts'
export type { Shards } from './client.ts'
export type { ClientStores } from './features/client-stores.ts'
export type { ClientPorts } from './open-core.ts'
export { ClientError } from './values/client-error.ts'
export type { ClientErrorCode } from './values/client-error.ts'
export { Entry, GetResult } from './values/entry.ts'
export type { Key } from './values/keys.ts'
export type { Moment } from './values/moment.ts'
export type { DeleteResult, PutResult } from './network/responses.ts'
export type { AddResult, DeleteRangeResult, RangeAnswer } from './features/results.ts'
export type { Change, Difference, DiffResult, FoundMoment, PastKeys, RevertResult } from './features/history.ts'
export type { ClientEvents, ClientListener } from './features/connection-events.ts'
export type { Page } from './features/listing.ts'
export type { Scan } from './features/scan.ts'
export type { VersionInfo } from './network/admin-responses.ts'
export { op, when } from './features/txn-steps.ts'
export type { Comparison, TxnPutOptions, TxnRangeOptions, TxnStep } from './features/txn-steps.ts'
export type { CommitOptions, ResultsOf, Txn, TxnOutcome } from './features/txn.ts'
export type { Transaction, TransactionOptions } from './features/transaction.ts'
export type { Watcher, WatchOptions } from './features/watch.ts'
export type { WatchEvent } from './features/change-feed.ts'
export type { RecoveryState } from './network/supervisor.ts'
export type { Mirror, MirrorChange, MirrorOptions } from './features/mirror.ts'
export type { Lease, LeaseOptions } from './features/lease.ts'
export type { LeaseInfo, LeaseSummary } from './features/lease-info.ts'
export type { Leader, Lock, LockInfo, LockPlace } from './features/lock.ts'
export type { LockOptions } from './features/lock-queue.ts'
export type { CampaignOptions, Election, ObserveOptions } from './features/election.ts'
export type { Leadership } from './features/leadership.ts'
export type { Candidacy, LeadOptions } from './features/candidacy.ts'
export type { Registration, RegistrationOptions } from './recipes/registration.ts'
export type { Counter } from './recipes/counter.ts'
export type { Hold, LineOptions } from './recipes/wait-queue.ts'
export type { ReadWriteLock } from './recipes/read-write-lock.ts'
export type { Semaphore } from './recipes/semaphore.ts'
export type { Settings, SettingsOptions } from './recipes/settings.ts'
export type { SettingChanges, SettingValues } from './recipes/setting-values.ts'
export type { SchemaOutput, StandardSchema } from './values/schema.ts'
export type {
  AddOptions,
  CallOptions,
  ClientOptions,
  CountOptions,
  DeleteOptions,
  DeleteRangeOptions,
  DiffOptions,
  FenceOption,
  FinishUpgradeOptions,
  GetJsonOptions,
  GetManyOptions,
  GetOptions,
  HistoryOptions,
  Lifetime,
  ListOptions,
  NotedOptions,
  PageOptions,
  PutJsonOptions,
  PutOptions,
  RangeOptions,
  ReadOptions,
  RecoveryOptions,
  ReplaceMemberOptions,
  RevertOptions,
  ScanOptions,
  StoreOptions,
  WriteConditions,
} from './values/options.ts'
export type {
  Account,
  AuthMode,
  ClientAuth,
  ClusterRight,
  Grant,
  MissingRight,
  NewToken,
  NewTokenOptions,
  PermissionChange,
  Permissions,
  Role,
  Self,
  TokenInfo,
} from './features/client-auth.ts'
export type { TlsClientOptions } from './values/options.ts'
export { Cancellation, TransportError } from './network/transport.ts'
export type {
  ClientClock,
  Transport,
  TransportFailure,
  TransportRequest,
  TransportResponse,
  TransportStream,
} from './network/transport.ts'
export type { Outcome } from '../api/errors.ts'
export type { Compare, CompareOperator } from '../api/commands.ts'
export type { MembersAnswer } from '../api/json/members.ts'
export type { MemberPurgeStatus, PreviousCopy, PurgeStatus } from '../api/json/purge.ts'
export type {
  CreatedStore,
  CreateStoreOptions,
  MachineStatus,
  ShardsLocation,
  StoreHealth,
  StoreList,
  StoreLocation,
  StoreStatus,
} from '../api/json/stores.ts'
export type { PurgeResult } from './features/purge.ts'
export type { ClusterStatus, MemberStatus, NodeRole, NodeStatus } from '../api/json/status.ts'
