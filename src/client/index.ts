// The public API of `quorate/client`.
/// <reference types="node" preserve="true" />
export { Client } from './client.ts'
export type { Shards } from './client.ts'
export type { ClientStores } from './cluster/client-stores.ts'
export type { ClientPorts } from './open-core.ts'
export { ClientError } from './errors/client-error.ts'
export type { ClientErrorCode } from './errors/client-error.ts'
export { Entry, GetResult } from './entries/entry.ts'
export type { Key } from './entries/keys.ts'
export type { Moment } from './options/moment.ts'
export type { DeleteResult, PutResult } from './connection/responses.ts'
export type { AddResult, DeleteRangeResult, RangeAnswer } from './keys/results.ts'
export type { Change, Difference, DiffResult, FoundMoment, PastKeys, RevertResult } from './history/history.ts'
export type { ClientEvents, ClientListener } from './cluster/connection-events.ts'
export type { Page } from './keys/pages.ts'
export type { Scan } from './keys/scan.ts'
export { op, when } from './transactions/txn-steps.ts'
export type { Comparison, EntryComparison, TxnPutOptions, TxnRangeOptions, TxnStep } from './transactions/txn-steps.ts'
export type { CommitOptions, ResultsOf, Txn, TxnOutcome } from './transactions/txn.ts'
export type { Transaction, TransactionOptions } from './transactions/transaction.ts'
export type { Watcher, WatchOptions } from './watches/watch.ts'
export type { WatchEvent } from './watches/change-feed.ts'
export type { RecoveryState } from './connection/supervisor.ts'
export type { Mirror, MirrorChange, MirrorOptions, MirrorUpdate } from './watches/mirror.ts'
export type { Lease, LeaseOptions } from './coordination/lease.ts'
export type { LeaseInfo } from './coordination/lease-info.ts'
export type { Leader, Lock, LockInfo } from './coordination/lock.ts'
export type { LockOptions } from './coordination/lock-queue.ts'
export type { RunOnceOptions } from './coordination/run-once.ts'
export type { CampaignOptions, Election, ObserveOptions } from './coordination/election.ts'
export type { Leadership } from './coordination/leadership.ts'
export type { Candidacy, LeadOptions } from './coordination/candidacy.ts'
export type { Registration, RegistrationOptions, UpdatableRegistration } from './coordination/registration.ts'
export type { Counter } from './keys/counter.ts'
export type { Hold, LineOptions } from './coordination/wait-queue.ts'
export type { ReadWriteLock } from './coordination/read-write-lock.ts'
export type { Semaphore } from './coordination/semaphore.ts'
export type { Settings, SettingsOptions } from './settings/settings.ts'
export type { SettingChanges, SettingValues } from './settings/setting-values.ts'
export type { SchemaOutput, StandardSchema } from './entries/schema.ts'
export type {
  AddOptions,
  CallOptions,
  ClientOptions,
  CounterOptions,
  CountOptions,
  DeletedRange,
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
  ShutdownOptions,
  StoreOptions,
  TouchOptions,
  TtlChange,
  WriteConditions,
} from './options/options.ts'
export type {
  Account,
  AuthMode,
  ClientAuth,
  ClusterRight,
  Grant,
  NewTokenOptions,
  PermissionChange,
  Role,
} from './cluster/client-auth.ts'
export type { TlsClientOptions } from './options/options.ts'
export { Cancellation, TransportError } from './connection/transport.ts'
export type {
  ClientClock,
  RequestProgress,
  Transport,
  TransportFailure,
  TransportRequest,
  TransportResponse,
  TransportStream,
} from './connection/transport.ts'
export type { Outcome } from '../api/errors.ts'
export type { Compare, CompareOperator } from '../api/commands.ts'
export type { MissingRight, NewToken, Permissions, Self, TokenInfo } from '../api/json/accounts.ts'
export type { LeaseSummary, LockPlace } from '../api/json/coordination.ts'
export type { MembersAnswer } from '../api/json/members.ts'
export type { MemberPurgeStatus, PreviousCopy, PurgeResult, PurgeStatus } from '../api/json/purge.ts'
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
export type { ClusterStatus, MemberStatus, NodeRole, NodeStatus, VersionInfo } from '../api/json/status.ts'
