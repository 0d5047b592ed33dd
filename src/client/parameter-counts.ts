// The number of parameters of each public method, for the warning about surplus arguments. `close` is omitted because
// it serves as an event listener, and so are the methods of iterators, whose protocol allows an argument.
import { ClientAuth } from './cluster/client-auth.ts'
import { ClientStores } from './cluster/client-stores.ts'
import { ShardSet } from './cluster/shards.ts'
import { Election } from './coordination/election.ts'
import { Leadership } from './coordination/leadership.ts'
import { Lease } from './coordination/lease.ts'
import { Lock } from './coordination/lock.ts'
import { ReadWriteLock } from './coordination/read-write-lock.ts'
import { KeptRegistration } from './coordination/registration.ts'
import { Semaphore } from './coordination/semaphore.ts'
import { Hold } from './coordination/wait-queue.ts'
import { Entry } from './entries/entry.ts'
import { Counter } from './keys/counter.ts'
import { Settings } from './settings/settings.ts'
import { Transaction } from './transactions/transaction.ts'
import { Txn } from './transactions/txn.ts'
import { Mirror } from './watches/mirror.ts'
import { checkMethods } from './options/surplus-check.ts'
import { op } from './transactions/txn-steps.ts'

const CLIENT = {
  on: 2,
  once: 2,
  get: 2,
  getJson: 2,
  getMany: 2,
  put: 3,
  putJson: 3,
  delete: 2,
  add: 3,
  append: 3,
  list: 2,
  scan: 1,
  page: 1,
  count: 2,
  deleteRange: 1,
  history: 2,
  diff: 2,
  revert: 2,
  txn: 0,
  txnDocument: 2,
  transaction: 2,
  watch: 1,
  mirror: 2,
  settings: 3,
  lease: 1,
  keepRegistered: 3,
  leases: 1,
  leaseInfo: 2,
  keepLeaseAlive: 2,
  revokeLease: 2,
  lock: 2,
  withLock: 3,
  runOnce: 4,
  shutdown: 1,
  lockInfo: 2,
  election: 1,
  counter: 1,
  semaphore: 2,
  readWriteLock: 1,
  store: 2,
  shards: 2,
  status: 2,
  cluster: 1,
  metrics: 2,
  version: 2,
  transferLeadership: 2,
  finishUpgrade: 1,
  removeMembers: 2,
  promoteMembers: 2,
  demoteMembers: 2,
  replaceMember: 2,
  distrustMember: 2,
  cancelMemberChange: 1,
  compact: 2,
  purge: 2,
  purgeStatus: 1,
  advanceRevision: 2,
  backup: 1,
  off: 2,
}

/** Call it once, with the prototype of `Client`. */
export function warnOfSurplusArguments(client: Record<keyof typeof CLIENT, unknown>): void {
  checkMethods('client', client, CLIENT)
  checkMethods('op', op, {
    put: 3,
    putJson: 3,
    delete: 2,
    deleteRange: 1,
    add: 2,
    append: 2,
    get: 1,
    getJson: 2,
    range: 1,
    count: 1,
  })
  checkMethods('auth', ClientAuth.prototype, { init: 1, createToken: 2, change: 2, list: 2, self: 1 })
  checkMethods('stores', ClientStores.prototype, { list: 1, locate: 2, create: 2, move: 4, adopt: 2, drop: 2 })
  checkMethods('shards', ShardSet.prototype, { for: 1, indexOf: 1 })
  checkMethods('election', Election.prototype, { campaign: 2, lead: 3, leader: 1, observe: 1 })
  checkMethods('leadership', Leadership.prototype, { proclaim: 2, resign: 1 })
  checkMethods('lease', Lease.prototype, { revoke: 1 })
  checkMethods('lock', Lock.prototype, { release: 1 })
  checkMethods('readWriteLock', ReadWriteLock.prototype, { read: 1, write: 1 })
  checkMethods('registration', KeptRegistration.prototype, { update: 1 })
  checkMethods('semaphore', Semaphore.prototype, { acquire: 1 })
  checkMethods('hold', Hold.prototype, { release: 1 })
  checkMethods('entry', Entry.prototype, { text: 0, json: 0 })
  checkMethods('counter', Counter.prototype, { add: 2, value: 1 })
  checkMethods('settings', Settings.prototype, { set: 2, onChange: 1, refresh: 1 })
  checkMethods('tx', Transaction.prototype, { get: 1, getJson: 2, put: 3, putJson: 3, delete: 1, add: 2 })
  checkMethods('txn', Txn.prototype, { nested: 0, commit: 1 })
  checkMethods('mirror', Mirror.prototype, { get: 1, has: 1, keys: 0, values: 0, onChange: 1, refresh: 1 })
}
