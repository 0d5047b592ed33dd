// A simple, slow reference model of the state machine. It keeps a complete map for every revision, copies everything
// before each command, and restores the copy after a rejection. The real state machine must return exactly the same
// results.
import type {
  Command,
  LockKind,
  DedupId,
  AddCommand,
  PutCommand,
  TouchCommand,
  TxnCommand,
  TxnOperation,
} from '../../src/api/commands.ts'
import type { CommandResult, KeyEntry, TxnOperationResult } from '../../src/api/command-results.ts'
import type { RejectionReason } from '../../src/api/rejections.ts'
import { SINCE } from '../../src/api/replay-rules.ts'
import { encodeResult } from '../../src/api/codec/result-codec.ts'
import { unreachable } from '../../src/lib/assert.ts'
import { singleKeyOf } from '../../src/api/ranges.ts'
import { findIn, getIn, keysIn } from './model-reads.ts'
import { privateLeaseId } from '../../src/kv/execution/key-commands.ts'
import { timerId } from '../../src/kv/tables/timer-rows.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import {
  asText,
  history,
  holds,
  initialState,
  isMet,
  leaseIn,
  lockOf,
  namedKeys,
  Rejection,
  versionOf,
  without,
  type Entries,
  type ModelLease,
  type ModelQueueEntry,
  type State,
} from './model-state.ts'

export class Model {
  /** Indexed by revision. */
  readonly #retained: Entries[] = [new Map(), new Map()]
  state: State = initialState()
  #index = 0
  #nowMs = 0
  #privateLeases = 0
  /** A rejected transaction uses up its numbers too. */
  #lastTimer = 0
  #versionBeforeEntry = 1
  #isInTxn = false
  #subs = 0
  /** The timers that were overdue when the current command began, by id. */
  #overdue: ReadonlySet<string> = new Set()
  readonly #decided = new Map<TxnCommand, boolean>()

  get revision(): number {
    return this.state.revision
  }

  get compactRevision(): number {
    return this.state.compactRevision
  }

  get live(): Entries {
    return this.state.live
  }

  /** The leases that are on disk. */
  get timers(): ReadonlyMap<string, { key: string; ttlMs: number; expiresAtMs: number }> {
    const timers = new Map<string, { key: string; ttlMs: number; expiresAtMs: number }>()
    for (const [id, { isTimer, ttlMs, expiresAtMs }] of this.state.leases) {
      const keys = isTimer === true ? [...this.live.values()].filter(({ lease }) => lease === id) : []
      if (keys.length === 1) timers.set(id, { key: keys[0]!.key, ttlMs, expiresAtMs })
    }
    return timers
  }

  /** The keys that exist at this cluster time, which are the live ones that are not overdue. */
  visibleAt(nowMs: number): Entries {
    const overdue = this.#overdueAt(nowMs)
    return new Map([...this.live].filter(([, { lease }]) => !overdue.has(lease)))
  }

  #overdueAt(nowMs: number): ReadonlySet<string> {
    if (this.state.version < 11) return new Set()
    return new Set([...this.timers].filter(([, { expiresAtMs }]) => expiresAtMs <= nowMs).map(([id]) => id))
  }

  /** What the current command sees, with the remaining TTLs. */
  get #visible(): Entries {
    const entries = [...this.live.values()].filter(({ lease }) => !this.#overdue.has(lease))
    return new Map(entries.map((entry) => [entry.key, { ...entry, ttlMs: this.#remainingMs(entry) }]))
  }

  #remainingMs(entry: KeyEntry | undefined): number | undefined {
    const lease = this.state.version < 11 ? undefined : this.state.leases.get(entry?.lease ?? '')
    return lease && Math.max(0, lease.expiresAtMs - this.#nowMs)
  }

  at(revision: number): Entries {
    return this.#retained[revision]!
  }

  entry(commands: readonly Command[], clusterTimeMs = 0): CommandResult[] {
    this.#index += 1
    this.#nowMs = Math.max(this.#nowMs, clusterTimeMs)
    this.#privateLeases = 0
    this.#versionBeforeEntry = this.state.version
    return commands.map((command) => this.execute(command))
  }

  execute(command: Command): CommandResult {
    return 'dedup' in command && command.dedup ? this.#dedup(command, command.dedup) : this.#run(command)
  }

  /** The result of a read-only transaction in an earlier state. */
  readIn(state: State, txn: TxnCommand, bytesMax: number, nowMs = this.#nowMs): CommandResult {
    const current = this.state
    this.state = { ...state }
    const result = this.#run(txn, bytesMax, nowMs)
    this.state = current
    return result
  }

  #run(command: Command, bytesMax = Infinity, readAtMs?: number): CommandResult {
    let before = { ...this.state }
    try {
      this.#checkAllowed(command)
      this.#overdue = this.#overdueAt(readAtMs ?? this.#nowMs)
      if (readAtMs === undefined) this.#expireNamedKeys(command)
      before = { ...this.state }
      const result = this.#perform(command)
      if (encodeResult(result).length > bytesMax) throw new Rejection('result-too-large')
      return result
    } catch (error) {
      if (!(error instanceof Rejection)) throw error
      this.state = before
      this.#isInTxn = false
      const isOfCompaction = command.op === 'compact' && error.reason !== 'upgrade-pending'
      const revision = isOfCompaction ? this.compactRevision : this.revision
      return { kind: 'refused', revision, reason: error.reason, ...(error.counter && { counter: error.counter }) }
    }
  }

  #dedup(command: Command, dedup: DedupId): CommandResult {
    const { revision } = this
    const refused = (reason: RejectionReason): CommandResult => ({ kind: 'refused', revision, reason })
    if (dedup.kind === 'key') {
      const known = this.state.idempotency.get(dedup.key)
      if (known !== undefined && known.expiresAtMs > this.#nowMs) {
        if (known.fingerprint !== dedup.fingerprint) return refused('idempotency-mismatch')
        return { kind: 'replayed', revision, result: known.result }
      }
      const result = this.#run(command, KV_LIMITS.resultBytesMax)
      const expiresAtMs = this.#nowMs + KV_LIMITS.idempotencyMs
      const { fingerprint } = dedup
      this.state.idempotency = new Map(this.state.idempotency).set(dedup.key, { fingerprint, expiresAtMs, result })
      return result
    }
    const session = this.state.sessions.get(dedup.session)
    if (session === undefined) return refused('session-gone')
    const acknowledgedBelow = Math.max(session.acknowledgedBelow, dedup.acknowledgedBelow)
    const results = new Map([...session.results].filter(([sequence]) => sequence >= acknowledgedBelow))
    const used = { ...session, expiresAtMs: this.#nowMs + session.ttlMs, acknowledgedBelow, results }
    this.state.sessions = new Map(this.state.sessions).set(dedup.session, used)
    if (dedup.sequence < acknowledgedBelow) return refused('sequence-forgotten')
    const known = results.get(dedup.sequence)
    if (known !== undefined) return { kind: 'replayed', revision, result: known }
    const result = this.#run(command, KV_LIMITS.resultBytesMax)
    results.set(dedup.sequence, result)
    return result
  }

  #expireNamedKeys(command: Command): void {
    if (command.op === 'touch' && command.newTtlMs === undefined) return
    this.#inOneRevision(() => {
      for (const key of namedKeys(command)) {
        const lease = this.live.get(key)?.lease ?? ''
        if (this.#overdue.has(lease)) this.#change(key, undefined, lease)
      }
    })
  }

  #checkAllowed(command: Command): void {
    if (this.state.version < versionOf(command)) throw new Rejection('upgrade-pending')
    if ('fence' in command && command.fence !== undefined) {
      const { lock, token } = command.fence
      const kinds: LockKind[] = this.state.version >= SINCE.electionFences ? ['lock', 'election'] : ['lock']
      if (kinds.every((kind) => this.#queue(kind, lock)[0]?.token !== token)) throw new Rejection('fenced')
    }
  }

  #perform(command: Command): CommandResult {
    switch (command.op) {
      case 'put':
      case 'delete':
      case 'append':
      case 'touch':
      case 'add': {
        const currentRevision = this.#visible.get(command.key)?.modRevision ?? 0
        if (!isMet(command.condition, currentRevision))
          return { kind: 'precondition-failed', revision: this.revision, currentRevision }
        return this.#operation(command) as CommandResult
      }
      case 'delete-range':
      case 'txn':
        return this.#inOneRevision(() => this.#operation(command)) as CommandResult
      case 'compact':
        history.compact(this.state, command)
        return { kind: 'compacted', revision: this.compactRevision }
      case 'purge':
        return history.purge(this.state, command.purgedKey, this.#index)
      case 'advance-revision':
        for (let skipped = this.revision + 1; skipped <= command.revision; skipped++)
          this.#retained[skipped] = this.at(this.revision)
        this.state.revision = Math.max(this.revision, command.revision)
        return { kind: 'advanced', revision: this.revision }
      case 'auth':
      case 'catalog':
        throw new Error('permissions and stores are not in this model')
      case 'begin-life':
      case 'expire':
      case 'expire-timers':
      case 'lease-claim':
      case 'lease-grant':
      case 'lease-keep-alive':
      case 'lease-revoke':
      case 'lock':
      case 'proclaim':
      case 'raise-version':
      case 'session-close':
      case 'session-keep-alive':
      case 'session-open':
      case 'unlock':
      default:
        return this.#coordination(command)
    }
  }

  // -------------------------------------------------------------------------------------------------------------- keys

  #inOneRevision<T>(perform: () => T): T {
    this.#isInTxn = true
    this.#subs = 0
    this.#decided.clear()
    const result = perform()
    this.#isInTxn = false
    return result
  }

  #operation(operation: TxnOperation): TxnOperationResult {
    switch (operation.op) {
      case 'put':
        return this.#put(operation)
      case 'delete': {
        const previous = this.live.get(operation.key)
        if (previous) this.#change(operation.key, undefined)
        const count = previous ? 1 : 0
        return {
          kind: 'deleted',
          revision: this.revision,
          count,
          previous: operation.wantsPrevious ? previous : undefined,
        }
      }
      case 'delete-range': {
        const keys = keysIn(this.#visible, operation.range)
        for (const key of keys) this.#change(key, undefined)
        return { kind: 'deleted', revision: this.revision, count: keys.length, previous: undefined }
      }
      case 'add':
        return this.#add(operation)
      case 'touch':
        return this.#touch(operation)
      case 'append': {
        const current = this.live.get(operation.key)
        const value = Buffer.concat([current?.value ?? Buffer.alloc(0), operation.value])
        this.#change(operation.key, { value, contentType: current?.contentType ?? '', lease: current?.lease ?? '' })
        return { kind: 'put', revision: this.revision, isCreated: current === undefined, previous: undefined }
      }
      case 'get':
        // Only the count of a range includes overdue keys.
        return getIn(
          operation.countOnly && singleKeyOf(operation.range) === undefined ? this.live : this.#visible,
          this.revision,
          operation,
        )
      case 'find':
        return findIn(this.#visible, this.revision, operation)
      case 'revise': {
        const current = this.live.get(operation.key)
        if (current === undefined) throw new Rejection('key-missing')
        const { newValue, newLease, wantsPrevious } = operation
        if (newLease !== undefined && newLease !== '') this.#lease(newLease)
        const kept = newValue === undefined ? current : { value: newValue, contentType: '' }
        this.#change(operation.key, { ...kept, lease: newLease ?? current.lease })
        return { kind: 'put', revision: this.revision, isCreated: false, previous: wantsPrevious ? current : undefined }
      }
      case 'txn': {
        if (!this.#decided.has(operation)) this.#decide(operation)
        const succeeded = this.#decided.get(operation)!
        const results = (succeeded ? operation.success : operation.failure).map((inner) => this.#operation(inner))
        return { kind: 'txn', revision: this.revision, succeeded, results }
      }
      default:
        return unreachable(operation)
    }
  }

  /** All comparisons, including those of nested transactions, see the state before the outermost transaction. */
  #decide(txn: TxnCommand): void {
    const succeeded = txn.compares.every((compare) => holds(compare, this.#visible))
    this.#decided.set(txn, succeeded)
    for (const inner of succeeded ? txn.success : txn.failure) if (inner.op === 'txn') this.#decide(inner)
  }

  #put(command: PutCommand): TxnOperationResult {
    const { key, value, contentType, ttlMs } = command
    let lease = command.lease ?? ''
    if (lease !== '') this.#lease(lease)
    if (command.keepsTtl === true) {
      if (!this.live.has(key)) throw new Rejection('key-missing')
      lease = this.live.get(key)!.lease
    } else if (ttlMs !== undefined && this.#isTimerTtl(ttlMs)) lease = this.#newTtl(ttlMs)
    else if (ttlMs !== undefined) {
      lease = this.live.get(key)?.lease ?? ''
      const held = this.state.leases.get(lease)
      const isShared = [...this.live.values()].some((entry) => entry.lease === lease && entry.key !== key)
      const isChanged = this.state.version >= 8 && asText(this.live.get(key)?.value ?? '') !== asText(value)
      const isSame = held?.isPrivate === true && held.ttlMs === ttlMs && !isChanged
      if (this.#versionBeforeEntry < 7 || !isSame || isShared) lease = this.#newTtl(ttlMs)
      else this.#setExpiry(lease, this.#nowMs + ttlMs)
    }
    const previous = this.live.get(key)
    this.#change(key, { value, contentType, lease })
    const isCreated = previous === undefined
    return { kind: 'put', revision: this.revision, isCreated, previous: command.wantsPrevious ? previous : undefined }
  }

  #isTimerTtl = (ttlMs: number): boolean => this.#versionBeforeEntry >= 10 && ttlMs > KV_LIMITS.memoryTtlMsMax

  /** Creates a private lease, and returns its id. */
  #newTtl(ttlMs: number): string {
    const isTimer = this.#isTimerTtl(ttlMs)
    let id: string
    do id = isTimer ? timerId(++this.#lastTimer) : privateLeaseId(this.#index, this.#privateLeases++)
    while (this.state.leases.has(id))
    const lease = { ttlMs, expiresAtMs: this.#nowMs + ttlMs, isPrivate: true, ...(isTimer && { isTimer }) }
    this.state.leases = new Map(this.state.leases).set(id, lease)
    return id
  }

  #add({ key, by, min, max, ttlMs }: AddCommand): TxnOperationResult {
    const current = this.live.get(key)
    const stored = current === undefined ? '0' : asText(current.value)
    const text = this.state.version >= 8 ? (/^(.*)\r?\n$/.exec(stored)?.[1] ?? stored) : stored
    if (!/^-?\d{1,19}$/.test(text) || BigInt.asIntN(64, BigInt(text)).toString() !== text)
      throw new Rejection('not-a-number')
    const value = BigInt(text) + by
    if ((min !== undefined && value < min) || (max !== undefined && value > max))
      throw new Rejection('out-of-bounds', { key, value: BigInt(text), ttlMs: this.#remainingMs(current) })
    if (BigInt.asIntN(64, value) !== value) throw new Rejection('not-a-number')
    const lease = current?.lease ?? (ttlMs === undefined ? '' : this.#newTtl(ttlMs))
    this.#change(key, { value: Buffer.from(String(value)), contentType: current?.contentType ?? '', lease })
    return { kind: 'added', revision: this.revision, value, ttlMs: this.#remainingMs(this.live.get(key)) }
  }

  #touch({ key, newTtlMs }: TouchCommand): TxnOperationResult {
    const current = this.#visible.has(key) ? this.live.get(key) : undefined
    if (current === undefined) return { kind: 'touched', revision: this.revision, isFound: false }
    if (newTtlMs === undefined && current.lease !== '') {
      const { isPrivate, ttlMs } = this.#lease(current.lease)
      const isShared = [...this.live.values()].some((other) => other !== current && other.lease === current.lease)
      if (!isPrivate || isShared) throw new Rejection('shared-lease')
      this.#setExpiry(current.lease, this.#nowMs + ttlMs)
    } else if (newTtlMs !== undefined && (newTtlMs < Infinity || current.lease !== ''))
      this.#change(key, { ...current, lease: newTtlMs < Infinity ? this.#newTtl(newTtlMs) : '' })
    return { kind: 'touched', revision: this.revision, isFound: true }
  }

  /** `ended` is the lease whose removal deletes the key. */
  #change(key: string, content: Pick<KeyEntry, 'value' | 'contentType' | 'lease'> | undefined, ended = ''): void {
    const sub = this.#isInTxn ? this.#subs++ : 0
    if (sub === 0) this.state.revision += 1
    const { revision } = this
    const current = this.live.get(key)
    const live = new Map(this.live)
    if (content === undefined) live.delete(key)
    else {
      const createRevision = current?.createRevision ?? revision
      live.set(key, { key, ...content, createRevision, modRevision: revision, version: (current?.version ?? 0) + 1 })
    }
    this.state.live = live
    this.#retained[revision] = live
    const endedLease = this.state.version >= SINCE.history ? ended : ''
    this.state.changes = [...this.state.changes, { key, revision, sub, entry: live.get(key), ended: endedLease }]
    const { lease } = current ?? { lease: '' }
    const isLeft = lease !== '' && [...live.values()].every((entry) => entry.lease !== lease)
    if (isLeft && this.state.leases.get(lease)?.isPrivate === true)
      this.state.leases = without(this.state.leases, lease)
  }

  // ------------------------------------------------------------------------------------------------------ coordination

  #coordination(
    command: Exclude<
      Command,
      {
        op:
          | 'put'
          | 'delete'
          | 'delete-range'
          | 'add'
          | 'append'
          | 'touch'
          | 'txn'
          | 'compact'
          | 'purge'
          | 'advance-revision'
          | 'auth'
          | 'catalog'
      }
    >,
  ): CommandResult {
    const { revision, state } = this
    switch (command.op) {
      case 'lease-grant': {
        const { lease, ttlMs } = command
        this.#grant(lease, ttlMs, ttlMs)
        return { kind: 'lease', revision, lease, ttlMs }
      }
      case 'lease-keep-alive': {
        this.#keepAlive(command.lease)
        return { kind: 'lease', revision, lease: command.lease, ttlMs: this.#lease(command.lease).ttlMs }
      }
      case 'lease-claim':
        return this.#claim(command.lease)
      case 'lease-revoke': {
        this.#lease(command.lease)
        const count = this.#end(command.lease)
        return { kind: 'lease-revoked', revision: this.revision, count }
      }
      case 'session-open':
      case 'session-keep-alive': {
        const { session } = command
        const known = state.sessions.get(session)
        if (known === undefined && command.op === 'session-keep-alive') throw new Rejection('session-gone')
        const ttlMs = command.op === 'session-open' ? command.ttlMs : known!.ttlMs
        const fields = { acknowledgedBelow: 0, results: new Map(), ...known, ttlMs, expiresAtMs: this.#nowMs + ttlMs }
        state.sessions = new Map(state.sessions).set(session, fields)
        return { kind: 'session', revision, session, ttlMs }
      }
      case 'raise-version':
        state.version = Math.max(state.version, command.version)
        return { kind: 'raised', revision, version: state.version }
      case 'begin-life':
        return this.#beginLife(command)
      case 'session-close':
        if (!state.sessions.has(command.session)) throw new Rejection('session-gone')
        state.sessions = without(state.sessions, command.session)
        return { kind: 'session-closed', revision }
      case 'expire':
        return this.#expire(command.leases, command.sessions)
      case 'expire-timers':
        return this.#expireTimers(command.leases)
      case 'lock':
      case 'proclaim':
      case 'unlock':
      default:
        return this.#lockCommand(command)
    }
  }

  #lockCommand(command: Extract<Command, { op: 'lock' | 'unlock' | 'proclaim' }>): CommandResult {
    const { revision, state } = this
    const queue = this.#queue(command.op === 'proclaim' ? 'election' : command.kind, command.name)
    if (command.op === 'lock') {
      const { lease, owner, value, ttlMs, waitMs } = command
      if (state.leases.has(lease)) throw new Rejection('lease-exists')
      const isHeld = queue.length === 0
      if (!isHeld && waitMs === 0) throw new Rejection('locked')
      this.#grant(lease, ttlMs, isHeld ? ttlMs : waitMs + ttlMs)
      const token = ++state.lastToken
      const isRenewed = waitMs === 1 && this.#versionBeforeEntry >= 7
      const silentAtMs = isRenewed && !isHeld && command.mustClaim === true ? this.#nowMs + 15_001 : undefined
      state.places = [
        ...state.places,
        { token, lock: lockOf(command.kind, command.name), lease, owner, value, isRenewed, silentAtMs },
      ]
      return { kind: 'lock', revision, token, lease, isHeld }
    }
    const lock = lockOf(command.op === 'proclaim' ? 'election' : command.kind, command.name)
    const place = [...queue, ...state.passedOver].find((other) => other.token === command.token && other.lock === lock)
    if (place === undefined) throw new Rejection('token-not-found')
    if (command.op === 'unlock') {
      if (command.onlyWaiting === true && place === queue[0]) throw new Rejection('held')
      this.#end(place.lease)
      return { kind: 'unlocked', revision: this.revision, wasHeld: place === queue[0] }
    }
    if (place !== queue[0]) throw new Rejection('fenced')
    state.places = state.places.map((other) =>
      other === place ? Object.assign({}, place, { value: command.value }) : other,
    )
    return { kind: 'proclaimed', revision }
  }

  #beginLife(command: Extract<Command, { op: 'begin-life' }>): CommandResult {
    for (const [id, { ttlMs }] of [...this.state.leases].sort(([a], [b]) => (a < b ? -1 : 1)))
      if ([...this.state.places, ...this.state.passedOver].some((place) => place.lease === id)) this.#end(id)
      else if (this.#versionBeforeEntry < 11 || !this.timers.has(id)) this.#setExpiry(id, this.#nowMs + ttlMs)
    if (this.#versionBeforeEntry >= 10) this.#lastTimer = Math.max(this.#lastTimer, Math.floor(command.token / 8))
    history.leap(this.state, command)
    this.#retained[this.revision] = this.live
    return { kind: 'compacted', revision: this.revision }
  }

  #expire(leases: readonly string[], sessions: readonly string[]): CommandResult {
    let count = 0
    for (const id of leases) {
      const lease = this.state.leases.get(id)
      if (lease === undefined || lease.expiresAtMs > this.#nowMs || this.timers.has(id)) continue
      this.#end(id)
      count++
    }
    for (const id of leases) {
      const place = this.state.places.find(({ lease }) => lease === id)
      if (place !== undefined && place === this.#holder(place.lock) && this.#isSilent(place)) this.#handOver(place.lock)
    }
    for (const id of sessions) {
      const session = this.state.sessions.get(id)
      if (session === undefined || session.expiresAtMs > this.#nowMs) continue
      this.state.sessions = without(this.state.sessions, id)
      count++
    }
    return { kind: 'expired', revision: this.revision, count }
  }

  #expireTimers(ids: readonly string[]): CommandResult {
    const { timers } = this
    const due = [...new Set(ids)].filter((id) => (timers.get(id)?.expiresAtMs ?? Infinity) <= this.#nowMs)
    this.#inOneRevision(() => due.forEach((id) => this.#change(timers.get(id)!.key, undefined, id)))
    return { kind: 'expired', revision: this.revision, count: due.length }
  }

  #queue(kind: LockKind, name: string): ModelQueueEntry[] {
    return this.state.places.filter(({ lock }) => lock === lockOf(kind, name))
  }

  #keepAlive(id: string): void {
    const { state } = this
    const lease = this.#lease(id)
    this.#setExpiry(id, Math.max(lease.expiresAtMs, this.#nowMs + lease.ttlMs))
    const returning = state.passedOver.find((place) => place.lease === id)
    state.passedOver = state.passedOver.filter((place) => place !== returning)
    if (returning !== undefined) state.places = [...state.places, { ...returning, token: ++state.lastToken }]
    const silentAtMs = state.places.find((place) => place.lease === id)?.silentAtMs
    if (silentAtMs !== undefined) this.#setSilence(id, Math.max(silentAtMs, this.#nowMs + 15_000))
  }

  #claim(lease: string): CommandResult {
    this.#keepAlive(lease)
    const place = this.state.places.find((other) => other.lease === lease)
    if (place === undefined) throw new Rejection('token-not-found')
    const isHeld = place === this.#holder(place.lock)
    if (isHeld) this.#setSilence(lease, undefined)
    return { kind: 'lock', revision: this.revision, token: place.token, lease, isHeld }
  }

  #handOver(lock: string): void {
    const next = this.#holder(lock)
    if (next === undefined) return
    if (!next.isRenewed) this.#setExpiry(next.lease, this.#nowMs + this.#lease(next.lease).ttlMs)
    if (!this.#isSilent(next)) return
    this.state.places = this.state.places.filter((place) => place !== next)
    this.state.passedOver = [...this.state.passedOver, next]
    this.#handOver(lock)
  }

  #holder = (lock: string): ModelQueueEntry | undefined => this.state.places.find((place) => place.lock === lock)
  #isSilent = ({ silentAtMs = Infinity }: ModelQueueEntry): boolean => silentAtMs <= this.#nowMs
  #setSilence = (id: string, silentAtMs: number | undefined): void =>
    void (this.state.places = this.state.places.map((place) =>
      place.lease === id ? Object.assign({}, place, { silentAtMs }) : place,
    ))
  #lease = (id: string): ModelLease => leaseIn(this.state, this.#overdue.has(id) ? '' : id)
  #setExpiry = (id: string, expiresAtMs: number): void =>
    void (this.state.leases = new Map(this.state.leases).set(id, { ...leaseIn(this.state, id), expiresAtMs }))

  #grant(id: string, ttlMs: number, livesMs: number): void {
    if (this.state.leases.has(id)) throw new Rejection('lease-exists')
    const lease = { ttlMs, expiresAtMs: this.#nowMs + livesMs, isPrivate: false }
    this.state.leases = new Map(this.state.leases).set(id, lease)
  }

  #end(id: string): number {
    const keys = [...this.live.values()].filter(({ lease }) => lease === id).map(({ key }) => key)
    this.#inOneRevision(() => keys.sort().forEach((key) => this.#change(key, undefined, id)))
    this.state.leases = without(this.state.leases, id)
    this.state.passedOver = this.state.passedOver.filter(({ lease }) => lease !== id)
    const place = this.state.places.find(({ lease }) => lease === id)
    if (!place) return keys.length
    const wasFirst = this.state.places.find(({ lock }) => lock === place.lock) === place
    this.state.places = this.state.places.filter((other) => other !== place)
    if (wasFirst) this.#handOver(place.lock)
    return keys.length
  }
}
