// Supervises one store on this machine: collects the facts, and executes the decisions in a loop.
import { STORES_VERSION } from '../../api/cluster-version.ts'
import { isLive } from '../../api/stores.ts'
import type { StoreRow } from '../../api/stores.ts'
import { unreachable } from '../../lib/assert.ts'
import type { ConcurrencyLimiter } from '../../lib/concurrency-limiter.ts'
import type { Logger } from '../../node/ports.ts'
import type { Address, NodeConfig } from '../config/index.ts'
import type { NodeNotice } from '../start-node.ts'
import type { CatalogView, RestoredStore } from './catalog-changes.ts'
import { Child } from './child.ts'
import type { ChildExit } from './child.ts'
import { childConfig } from './child-config.ts'
import { decide, relayMode } from './decide.ts'
import type { StoreFacts, SupervisorAction } from './decide.ts'
import type { MainStore } from './main-store.ts'
import { recordTarget, registerRestore, rejectionText } from './pending-restore.ts'
import { shift, shiftPeer } from './ports.ts'
import type { Relay } from './relay.ts'
import type { LocalStoreReport } from './reports.ts'
import * as files from './store-directory.ts'

/** The pause between steps, for a store that is changing and for an idle one. A change to the row ends it early. */
const BUSY_PAUSE_MS = 200
const IDLE_PAUSE_MS = 1_000
const CATALOG_TIMEOUT_MS = 2_000
const RESTART_DELAY_MS = { min: 250, max: 8_000 }
/** The cause of a permanent failure can also be repaired elsewhere, for example by stopping a node of the same name. */
const FAILED_DELAY_MS = 60_000
/** A child is restarted with new addresses only after this long without a leader, so that an election can finish. */
const LEADERLESS_MS = 5_000
/** A child counts as starting for at most this long, because it may be waiting for its cluster. */
const STARTING_MS_MAX = 10_000
/** A child that has run for this long resets the restart delay. */
const STABLE_MS = 10_000
/** Errors that a retry is expected to resolve. They are reported only if they persist for STABLE_MS. */
const TRANSIENT: ReadonlySet<unknown> = new Set([
  'NO_LEADER',
  'TIMEOUT',
  'LEADERSHIP_LOST',
  'NOT_READY',
  'NOT_CAUGHT_UP',
  'CHANGE_IN_PROGRESS',
  'SHUTTING_DOWN',
])

export interface RunnerContext {
  readonly config: NodeConfig
  readonly logger: Logger
  readonly relay: Relay
  /** The `quorate` executable, and its exit code for a permanent failure. */
  readonly program: { readonly path: string; readonly permanentFailure: number }
  /** Undefined while this machine's node of `main` is not running. */
  readonly main: () => MainStore | undefined
  /** The client addresses of `main` on these machines, as far as the relay may use them. */
  relayTargets(machines: readonly string[]): Promise<readonly Address[]>
  /** Whether a different store still holds the ports at this offset. */
  readonly isOffsetTaken: (id: string, offset: number) => boolean
  /** False while too many other children are starting. */
  readonly mayStart: () => boolean
  /** Serializes the completion of bootstraps, because concurrent changes to the catalog conflict with each other. */
  readonly bootstraps: ConcurrencyLimiter
}

export class StoreRunner {
  readonly #id: string
  readonly #context: RunnerContext
  #record: files.StoreRecord | undefined
  #row: StoreRow | undefined
  #child: Child | undefined
  /** The addresses at which the child looks for its peers. */
  #childJoin: readonly string[] = []
  #startingUntilMs = 0
  /** When the child last had a leader, or was not running. */
  #hadLeaderAtMs = 0
  /** The stamp of the directory on which the latest child has failed permanently. */
  #failedOn: string | undefined
  #isRestoring = false
  /** Whether a restore that is found in the directory has only just been written. */
  #isNew: boolean
  #restart = { atMs: 0, delayMs: RESTART_DELAY_MS.min }
  /** Why the child last exited, until it runs again. */
  #exitProblem: string | undefined
  #problem: string | undefined
  /** The first and the latest time of a series of transient errors. */
  #retrying: { readonly sinceMs: number; readonly atMs: number } | undefined
  #isStopping = false
  #wake = (): void => {}

  /** `isNew` is false if the directory already existed when the machine started. */
  constructor(id: string, context: RunnerContext, isNew: boolean) {
    this.#isNew = isNew
    this.#id = id
    this.#context = context
  }

  get isHosting(): boolean {
    return this.#child !== undefined
  }

  get isStarting(): boolean {
    return this.isHosting && performance.now() < this.#startingUntilMs
  }

  holds(offset: number): boolean {
    return this.#row?.offset === offset && (this.isHosting || this.#context.relay.holdsPort(this.#id))
  }

  /** Resolves when nothing is left of the store on this machine, or after `stop`. Never rejects. */
  async run(): Promise<void> {
    while (!this.#isStopping) {
      const woken = new Promise<void>((resolve) => (this.#wake = resolve))
      const problems: string[] = []
      const state = await this.#step(problems).catch((error: unknown) => this.#note(error, problems))
      this.#setProblem(problems[0])
      if (state === 'finished') return
      const timer = setTimeout(this.#wake, state === 'busy' ? BUSY_PAUSE_MS : IDLE_PAUSE_MS)
      await woken
      clearTimeout(timer)
    }
  }

  /** Takes the store's row from the catalog, unless this machine has already seen a newer one. */
  offer({ catalog, owner }: CatalogView): StoreRow | undefined {
    const row = catalog.stores.find((one) => one.id === this.#id && one.owner === owner)
    if (row !== undefined) this.#accept(row)
    return row
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    this.#wake()
    await this.#stopChild()
  }

  async notify(notice: NodeNotice): Promise<void> {
    await this.#child?.request({ kind: 'notify', notice })
  }

  async report(): Promise<LocalStoreReport | undefined> {
    // A restore must show as soon as its command has returned.
    if (this.#row === undefined) await this.#loadRecord([])
    const [record, child] = [this.#record, this.#child]
    const name = this.#name
    const isRelaying = this.#context.relay.has(this.#id)
    const isGone = this.#row !== undefined && !isLive(this.#row) && child === undefined && !isRelaying
    if (name === undefined || isGone) return undefined
    const rejected = this.#restored?.rejection === undefined ? undefined : this.#restored
    return {
      id: this.#id,
      name,
      record: record !== undefined && 'row' in record ? record.row : null,
      isRelaying,
      isRestoring: this.#isRestoring,
      isRejected: rejected !== undefined,
      pid: child?.pid ?? null,
      child: (await child?.report()) ?? null,
      problem:
        (rejected && rejectionText(this.#context.config.dataDir, rejected)) ??
        this.#exitProblem ??
        this.#problem ??
        null,
    }
  }

  get #restored(): RestoredStore | undefined {
    return this.#record !== undefined && 'restored' in this.#record ? this.#record.restored : undefined
  }

  get #name(): string | undefined {
    return (this.#row ?? this.#restored)?.name
  }

  #accept(row: StoreRow): void {
    if (this.#row?.owner === row.owner && this.#row.version >= row.version) return
    this.#row = row
    this.#wake()
  }

  async #step(problems: string[]): Promise<'busy' | 'idle' | 'finished'> {
    const { dataDir } = this.#context.config
    await this.#loadRecord(problems)
    if (this.#row === undefined) {
      if (this.#restored !== undefined) await this.#register(this.#restored)
      return (await files.hasFiles(dataDir, this.#id)) ? 'idle' : 'finished'
    }
    const facts = await this.#observe()
    const note = (error: unknown): undefined => this.#note(error, problems)
    // A full disk must not keep the store from running on the record that it has.
    if (facts.directory !== 'absent') await this.#saveRecord(facts.row).catch(note)
    await this.#updateRelay(facts).catch(note)
    let [row, actions] = [facts.row, decide(facts)]
    if (actions.some(({ kind }) => kind === 'confirm')) {
      const current = await this.#confirm(facts).catch(note)
      if (current !== undefined) [row, actions] = [current.row, decide(current)]
    }
    for (const action of actions) if (!this.#isStopping) await this.#execute(action, row).catch(note)
    if (!isLive(row) && !facts.hasFiles) return 'finished'
    const { child } = facts
    const isSettling = typeof child === 'object' && (child.report?.notReady !== null || row.phase === 'bootstrapping')
    return problems.length === 0 && (actions.length > 0 || isSettling || child === 'delayed') ? 'busy' : 'idle'
  }

  /**
   * A corrupt record is replaced if the catalog has the row. The record of a pending restore is read every time,
   * because an operator discards such a restore by deleting its directory.
   */
  async #loadRecord(problems: string[]): Promise<void> {
    const [main, { dataDir }] = [this.#context.main(), this.#context.config]
    const known = this.#record
    if (known === undefined || 'restored' in known) {
      const found = await files.readRecord(dataDir, this.#id).catch((error: unknown) => this.#note(error, problems))
      // A concurrent call may have stored a newer record.
      if (this.#record === known) this.#record = found
      if (this.#restored !== undefined) this.#isRestoring = this.#restored.rejection === undefined
      const recorded = this.#record !== undefined && 'row' in this.#record ? this.#record.row : undefined
      if (recorded !== undefined && (this.#row === undefined || this.#row.owner === recorded.owner))
        this.#accept(recorded)
    }
    if (main !== undefined) this.offer(main.local)
  }

  async #observe(): Promise<StoreFacts> {
    const { config, main, isOffsetTaken, mayStart } = this.#context
    const [id, child] = [this.#id, this.#child]
    const report = await child?.report()
    const isMember = report?.isMember === true
    if (isMember) this.#exitProblem = undefined
    if (report !== undefined && report !== null) this.#startingUntilMs = 0
    if (isMember && (report.cluster !== null || report.notReady === null)) this.#isRestoring = false
    const directory = isMember ? 'used' : await files.inspectStore(config.dataDir, id)
    const hasFiles = directory !== 'absent' || (await files.hasFiles(config.dataDir, id))
    if (this.#failedOn !== undefined && this.#failedOn !== (await files.directoryStamp(config.dataDir, id)))
      this.#forgetFailure()
    const row = this.#row!
    const isDelayed = performance.now() < this.#restart.atMs || isOffsetTaken(id, row.offset) || !mayStart()
    const stopped = !isDelayed ? 'stopped' : this.#failedOn === undefined ? 'delayed' : 'failed'
    if (child === undefined || report?.hasLeader === true) this.#hadLeaderAtMs = performance.now()
    const lacksAddresses =
      performance.now() - this.#hadLeaderAtMs >= LEADERLESS_MS &&
      this.#joinAddresses(row).some((address) => !this.#childJoin.includes(address))
    return {
      machine: config.name,
      row,
      confirmation: 'none',
      directory,
      hasFiles,
      child:
        child === undefined
          ? stopped
          : { report, hasRequestedLeadership: child.hasRequestedLeadership, lacksAddresses },
      mainVersion: main()?.local.owner === row.owner ? main()!.node.nodeInfo().clusterVersion : 0,
    }
  }

  async #confirm(facts: StoreFacts): Promise<StoreFacts | undefined> {
    const view = await this.#context.main()?.read(CATALOG_TIMEOUT_MS)
    if (view === undefined) return undefined
    const row = this.offer(view)
    return row === undefined ? { ...facts, confirmation: 'missing' } : { ...facts, row, confirmation: 'current' }
  }

  async #execute(action: SupervisorAction, row: StoreRow): Promise<void> {
    const { config, logger } = this.#context
    switch (action.kind) {
      case 'confirm':
        return
      case 'start':
        return this.#start(row, action.bootstraps)
      case 'stop':
        return this.#stopChild()
      case 'set-aside': {
        const path = await files.setAside(config.dataDir, this.#id)
        this.#forgetCopy()
        if (path === undefined) return
        return logger.info({ store: row.name }, `this copy of ${row.name} is no longer used: moved it to ${path}`)
      }
      case 'delete':
        await files.deleteStore(config.dataDir, this.#id)
        this.#forgetCopy()
        return logger.info({ store: row.name }, `${row.name} was dropped: deleted its data`)
      case 'mark-running':
        return this.#context.bootstraps.run(() => this.#markRunning())
      case 'lead':
        return this.#child?.requestLeadership(logger)
      case 'listen':
        await this.#context.relay.set(this.#id, undefined)
        return this.#child?.request({ kind: 'listen' })
      case 'promote':
      case 'remove':
      case 'raise-version':
        return this.#child?.request(action)
      default:
        return unreachable(action)
    }
  }

  async #start(row: StoreRow, bootstraps: boolean): Promise<void> {
    const { config, logger, program } = this.#context
    if (this.#record === undefined || 'restored' in this.#record) await this.#saveRecord(row)
    const stamp = await files.directoryStamp(config.dataDir, this.#id)
    // Other stores may have started, or taken the ports, since the facts were collected.
    const { name, offset } = row
    if (this.#isStopping || !this.#context.mayStart() || this.#context.isOffsetTaken(this.#id, offset)) return
    const setup = {
      config: childConfig(config, row, { bootstraps, join: this.#joinAddresses(row) }),
      store: { name, offset },
      initialVersion: Math.max(STORES_VERSION, this.#context.main()?.node.nodeInfo().clusterVersion ?? 0),
    }
    const [child, startedAtMs] = [new Child(program.path, setup), performance.now()]
    this.#child = child
    this.#failedOn = undefined
    this.#childJoin = setup.config.join
    this.#startingUntilMs = startedAtMs + STARTING_MS_MAX
    logger.info({ store: name, childPid: child.pid }, `${bootstraps ? 'bootstrapping' : 'starting'} the store ${name}`)
    void child.exited.then((exit) => child.isStopping || this.#onExit(exit, performance.now() - startedAtMs, stamp))
  }

  async #stopChild(): Promise<void> {
    // A dropped store needs no flush, and its leader would wait in vain for another node to take over.
    await this.#child?.stop(this.#row?.phase === 'dropped' ? 'SIGKILL' : 'SIGTERM')
    this.#child = undefined
  }

  #onExit({ code, description }: ChildExit, uptimeMs: number, stamp: string): void {
    const { config, logger, program } = this.#context
    const { min, max } = RESTART_DELAY_MS
    const delayMs = uptimeMs >= STABLE_MS ? min : this.#restart.delayMs
    this.#child = undefined
    this.#isRestoring = false
    const isPermanent = code === program.permanentFailure
    this.#failedOn = isPermanent ? stamp : undefined
    this.#restart = {
      atMs: performance.now() + (isPermanent ? FAILED_DELAY_MS : delayMs),
      delayMs: Math.min(max, 2 * delayMs),
    }
    const consequence = isPermanent
      ? `is retried once a minute. If the store's other machines have its data, move ${files.nodeDirectory(config.dataDir, this.#id)} away; the node then rejoins automatically`
      : 'is being restarted'
    this.#exitProblem = `the node ${description} and ${consequence}. See that machine's log for the reason.`
    const isExpected = this.#row?.machines.includes(config.name) === false
    if (!isExpected)
      logger.warn({ store: this.#name }, `the node of the store ${this.#name} ${description} and ${consequence}`)
    this.#wake()
  }

  #forgetCopy(): void {
    this.#record = undefined
    this.#forgetFailure()
    this.#wake()
  }

  #forgetFailure(): void {
    this.#failedOn = undefined
    this.#exitProblem = undefined
    this.#restart = { ...this.#restart, atMs: 0 }
  }

  /** Lists every machine, because the store may have moved since the row was read. The others refuse the connection. */
  #joinAddresses({ offset }: StoreRow): readonly string[] {
    const machines = this.#context.main()?.machines
    if (machines !== undefined) return [...new Set(machines.map(({ peer }) => shiftPeer(peer, offset)))].sort()
    return this.#record !== undefined && 'join' in this.#record ? this.#record.join : []
  }

  async #saveRecord(row: StoreRow): Promise<void> {
    const [record, restored] = [{ row, join: this.#joinAddresses(row) }, this.#restored]
    if (JSON.stringify(record) === JSON.stringify(this.#record)) return
    await files.writeRecord(this.#context.config.dataDir, this.#id, record)
    this.#record = record
    if (restored === undefined || !isLive(row)) return
    const { name: store, id, replaces } = restored
    this.#context.logger.warn({ store, id, replaces }, `the restore ${id} has replaced the contents of ${store}`)
  }

  async #updateRelay(facts: StoreFacts): Promise<void> {
    const { relay, config } = this.#context
    const { machines, offset } = facts.row
    const mode = relayMode(facts)
    if (mode === 'closed') return relay.set(this.#id, undefined)
    if (mode === 'unchanged') return
    const targets = (await this.#context.relayTargets(machines)).map((address) => shift(address, offset))
    // A machine that returns may briefly know both a store and its successor, which has the same port.
    if (this.#context.isOffsetTaken(this.#id, offset)) return
    await relay.set(this.#id, { listen: shift(config.listen, offset), targets })
  }

  async #markRunning(): Promise<void> {
    const main = this.#context.main()
    await main?.update(main.ownWriter, CATALOG_TIMEOUT_MS, (view) => {
      const row = this.offer(view)
      return row?.phase === 'bootstrapping' ? [{ ...row, phase: 'running' }] : []
    })
  }

  async #register(found: RestoredStore): Promise<void> {
    const [main, { dataDir }, isNew] = [this.#context.main(), this.#context.config, this.#isNew]
    if (found.rejection !== undefined) throw new Error(rejectionText(dataDir, found))
    this.#isNew = false
    if (main !== undefined)
      await registerRestore(main, this.#context, isNew ? await recordTarget(main, dataDir, found) : found)
  }

  #note(error: unknown, problems: string[]): undefined {
    const { message, code } = error as NodeJS.ErrnoException
    const atMs = performance.now()
    const isRepeated = this.#retrying !== undefined && atMs - this.#retrying.atMs < STABLE_MS
    const sinceMs = isRepeated ? this.#retrying!.sinceMs : atMs
    if (TRANSIENT.has(code)) this.#retrying = { sinceMs, atMs }
    if (!TRANSIENT.has(code)) problems.push(message)
    else if (atMs - sinceMs >= STABLE_MS) problems.push(`a step is being retried automatically. Last error: ${message}`)
    return undefined
  }

  /** A problem is not logged again if only its numbers change, such as the lag of a new member. */
  #setProblem(problem: string | undefined): void {
    const [before, now] = [this.#problem, problem].map((text) => text?.replace(/\d+/g, ''))
    if (now !== undefined && now !== before && !this.#isStopping)
      this.#context.logger.warn({ store: this.#name }, `store ${this.#name ?? this.#id}: ${problem}`)
    this.#problem = problem
  }
}
