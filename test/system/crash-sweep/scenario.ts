// A short scenario on one or three machines, which records the outcome that each client saw. Each write uses its own
// key, so the state after a crash can be checked: an acknowledged key must exist, a rejected one must not, and one with
// an unknown outcome may. Every other key has a timer that outlasts the scenario, and a few more keys must expire.
// Only the keys of ttl-cases.ts are written twice.
import type { CommandResult, KeyEntry } from '../../../src/api/command-results.ts'
import type { ClientCommand } from '../../../src/api/commands.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { assert } from '../../../src/lib/assert.ts'
import type { NodeReadResult } from '../../../src/node/facade.ts'
import type { Survival } from '../../../src/testing/simulated-file-system.ts'
import { MemoryNetwork } from '../../../src/testing/memory-network.ts'
import { holdExpiry } from '../../support/held-expiry.ts'
import { VirtualClock } from '../../support/virtual-clock.ts'
import { Machine, put, type Outcome } from './machine.ts'
import {
  LONG_TTL_MS,
  MEMORY_TTL_MS_MAX,
  putOf,
  REFERENCE_KEY,
  SHORT_TTL_MS,
  stateBefore,
  TTL_CASES,
  type KeyState,
  type TtlCase,
} from './ttl-cases.ts'

const STEP_MS = 4
/** Large enough that a few of them fill a segment. */
const VALUE_BYTES = 1_500
const EXPIRE_WITHIN_MS = 1_000

const isRefused = (outcome: Outcome): boolean => outcome instanceof QuorateError && outcome.outcome === 'not-applied'

const isResult = (outcome: Outcome | undefined): outcome is CommandResult =>
  outcome !== undefined && !(outcome instanceof QuorateError)

const textOf = ({ history, expiry }: KeyState): string => `[${history}] with the expiry ${expiry}`

const NEVER_WRITTEN: KeyState = { history: '', expiry: 'none' }

function compareExpiry(expiresAtMs: number | undefined, firstMs = 0): KeyState['expiry'] {
  if (expiresAtMs === undefined) return 'none'
  if (expiresAtMs === firstMs) return 'same'
  return expiresAtMs > firstMs ? 'later' : 'earlier'
}

export class Scenario {
  readonly machines: readonly Machine[]
  /** The number of acknowledged writes of keys that must expire. */
  expiringWrites = 0
  readonly #clock = new VirtualClock()
  readonly #network: MemoryNetwork
  readonly #ids = new Map<string, string>()
  readonly #outcomes = new Map<string, Outcome | undefined>()
  /** The keys that must expire, and those that must keep their timer. */
  readonly #expiring: string[] = []
  readonly #timed = new Set<string>()
  /** The outcomes of the transaction that creates the keys of the TTL cases, and of the commands that were sent. */
  #ttlSetup: Outcome | undefined
  readonly #ttlOutcomes = new Map<TtlCase, Outcome | undefined>()
  #isHalted = false
  #keys = 0

  constructor(size: number) {
    const clock = this.#clock
    this.#network = new MemoryNetwork({
      schedule: (delivery) => void clock.after(1, () => delivery.deliver()),
      after: (delayMs, callback) => clock.after(delayMs, callback),
    })
    const members = Array.from({ length: size }, (_, at) => {
      const id = (at + 1).toString(16).padStart(16, '0')
      this.#ids.set(`n${at + 1}`, id)
      return { id, name: `n${at + 1}`, peer: `127.0.0.1:${at + 1}` }
    })
    this.machines = members.map((self) => new Machine({ self, members, clock, network: this.#network }))
  }

  machine(name: string): Machine {
    return this.machines.find((machine) => machine.name === name)!
  }

  get leader(): Machine | undefined {
    return this.machines.find(
      ({ node }) => node?.status().role === 'leader' && node.nodeInfo().leaderName !== undefined,
    )
  }

  /** The rest of the scenario is skipped once the machine under test has lost power. */
  haltWhenOff(machine: Machine): void {
    this.#watched = machine
  }
  #watched: Machine | undefined

  /** Advances time until the condition holds. Returns false on a power failure or timeout. */
  async until(claim: () => boolean, withinMs = 20_000): Promise<boolean> {
    const endMs = this.#clock.now() + withinMs
    while (!claim()) {
      if (this.#watched?.isOff === true || this.#isHalted) return false
      const failed = this.machines.find(({ failure }) => failure !== undefined)
      if (failed !== undefined) throw new Error(`${failed.name} stopped itself`, { cause: failed.failure })
      if (this.#clock.now() >= endMs) return false
      this.#clock.advance(STEP_MS)
      for (let turn = 0; turn < 2; turn++) {
        await new Promise((resolve) => setImmediate(resolve))
        this.#clock.settle()
      }
    }
    return true
  }

  async pass(ms: number): Promise<void> {
    const endMs = this.#clock.now() + ms
    await this.until(() => this.#clock.now() >= endMs)
  }

  /** Starts a machine. Rejects if the node fails to start for any reason other than a power failure. */
  async start(machine: Machine): Promise<void> {
    await this.settled(machine.start(), machine)
  }

  async settled(work: Promise<void>, machine: Machine): Promise<void> {
    let state: 'busy' | 'done' | { error: unknown } = 'busy'
    work.then(
      () => (state = 'done'),
      (error: unknown) => (state = { error }),
    )
    await this.until(() => state !== 'busy')
    const end = state as 'busy' | 'done' | { error: unknown }
    if (typeof end === 'object' && !machine.isOff) throw end.error
  }

  /** Writes through a node and waits a limited time for the result. */
  async write(machine: Machine | undefined, count = 1, withinMs = 3_000): Promise<void> {
    const keys = Array.from({ length: count }, () => `key${++this.#keys}`)
    for (const key of keys) {
      const { node } = machine ?? {}
      if (node === undefined) return
      this.#outcomes.set(key, undefined)
      const ttl = this.#outcomes.size % 2 === 0 ? {} : { ttlMs: LONG_TTL_MS }
      if (ttl.ttlMs !== undefined) this.#timed.add(key)
      put(node, { key, value: Buffer.alloc(VALUE_BYTES, key), ...ttl }, (outcome) => this.#outcomes.set(key, outcome))
      await this.until(() => this.#outcomes.get(key) !== undefined, withinMs)
    }
  }

  /** Writes one key with a lease in memory and one with a timer, without waiting. Both expire within a few writes. */
  writeExpiring(machine: Machine | undefined): void {
    const { node } = machine ?? {}
    if (node === undefined) return
    for (const ttlMs of [MEMORY_TTL_MS_MAX, SHORT_TTL_MS]) {
      const key = `expiring${this.#expiring.length}`
      this.#expiring.push(key)
      put(node, { key, value: Buffer.from(key), ttlMs }, (outcome) => {
        if (!(outcome instanceof QuorateError) && outcome.kind === 'put') this.expiringWrites++
      })
    }
  }

  /** Sends the commands of the TTL cases in one turn, while the leader is behind with its deletions. */
  async writeTtlCases(machine: Machine | undefined): Promise<void> {
    const send = (command: ClientCommand, done: (outcome: Outcome) => void): void =>
      machine?.node?.write(command, 2_000, done)
    if (machine?.node === undefined) return
    const release = holdExpiry()
    const success = TTL_CASES.map(({ key, ttlMs }) => putOf(key, '5', { ttlMs }))
    send({ op: 'txn', compares: [], success, failure: [] }, (outcome) => (this.#ttlSetup = outcome))
    await this.until(() => this.#ttlSetup !== undefined, 3_000)
    await this.pass(SHORT_TTL_MS)
    const areOverdue = isResult(this.#ttlSetup) && this.#watched?.isOff !== true
    for (const each of areOverdue ? TTL_CASES : []) {
      this.#ttlOutcomes.set(each, undefined)
      send(each.command, (outcome) => this.#ttlOutcomes.set(each, outcome))
    }
    await this.until(() => this.#ttlOutcomes.values().every((outcome) => outcome !== undefined), 3_000)
    release()
  }

  /** The number of TTL cases whose command has a result. */
  get ttlResults(): number {
    return [...this.#ttlOutcomes.values()].filter(isResult).length
  }

  /** Transfers leadership to a machine unless it is already the leader. */
  async makeLeader(machine: Machine): Promise<void> {
    const { leader } = this
    if (leader !== undefined && leader !== machine)
      await this.settled(leader.node!.transferLeadership(machine.name), leader)
    await this.until(() => this.leader === machine)
  }

  isolate(machine: Machine, isUp = false): void {
    for (const other of this.machines) {
      if (other === machine) continue
      this.#network.setLink(this.#ids.get(machine.name)!, this.#ids.get(other.name)!, isUp)
    }
  }

  /**
   * Restores power and cuts it again after the given number of recovery operations. Returns false if recovery needed
   * fewer.
   */
  async crashAgain(machine: Machine, survival: Survival, operations: number): Promise<boolean> {
    this.#watched = machine
    await this.settled(machine.restart(survival, operations), machine)
    await this.until(() => machine.isOff, 100)
    return machine.isOff
  }

  /**
   * Restores power. The node must start, the cluster must elect a leader and accept writes, and all guarantees must
   * hold.
   */
  async recoverAndCheck(machine: Machine, survival: Survival): Promise<void> {
    this.#watched = undefined
    await this.settled(machine.restart(survival), machine)
    for (const other of this.machines) {
      if (other.node === undefined) await this.start(other)
      this.isolate(other, true)
    }
    await this.until(() => this.machines.every(({ node }) => node?.nodeInfo().leaderName !== undefined))
    assert(await this.#writesAgain(), 'no write succeeds after the crash')
    for (const each of this.machines) {
      for (const key of this.#expiring) await this.#checkExpiry(each, key)
      const timed = await this.#checkTtlCases(each)
      for (const key of this.#outcomes.keys())
        if ((await this.#checkKey(each, key))?.expiresAtMs !== undefined) timed.push(key)
      await this.#checkTimers(each, timed)
    }
    await this.#checkStates()
  }

  /** A read omits an overdue key, so only the history shows that it has been deleted. */
  async #checkExpiry(machine: Machine, key: string): Promise<void> {
    await this.#read(machine, key)
    const history = (await this.#historyAfterExpiry(machine, key)).join(' ')
    assert(history === '' || history === `${key} expired`, `${machine.name} has the history [${history}] for ${key}`)
    assert((await this.#read(machine, key)) === undefined, `${machine.name} still has ${key}, which has expired`)
  }

  /** Waits a limited time for the change that follows the key's first value. */
  async #historyAfterExpiry(machine: Machine, key: string): Promise<readonly string[]> {
    for (const endMs = this.#clock.now() + EXPIRE_WITHIN_MS; ; await this.pass(MEMORY_TTL_MS_MAX)) {
      const history = await this.#historyOf(machine, key)
      if (history.length !== 1 || this.#clock.now() >= endMs) return history
    }
  }

  async #historyOf(machine: Machine, key: string): Promise<readonly string[]> {
    let history: readonly string[] = []
    const reading = machine.histories().then((histories) => void (history = histories.get(key) ?? []))
    await this.settled(reading, machine)
    return history
  }

  /** Returns the keys of the cases that have a timer. */
  async #checkTtlCases(machine: Machine): Promise<string[]> {
    const firstExpiryMs = (await this.#read(machine, REFERENCE_KEY))?.expiresAtMs
    assert(
      firstExpiryMs !== undefined || !isResult(this.#ttlSetup),
      `${machine.name} has lost ${REFERENCE_KEY} or its TTL`,
    )
    const timed: string[] = []
    for (const each of TTL_CASES) {
      const { key, ttlMs } = each
      const history = await (ttlMs === SHORT_TTL_MS
        ? this.#historyAfterExpiry(machine, key)
        : this.#historyOf(machine, key))
      const expiresAtMs = (await this.#read(machine, key))?.expiresAtMs
      const found = textOf({ history: history.join(' '), expiry: compareExpiry(expiresAtMs, firstExpiryMs) })
      const allowed = (firstExpiryMs === undefined ? [NEVER_WRITTEN] : this.#allowedStates(each)).map(textOf)
      assert(allowed.includes(found), `${machine.name} has ${key} as ${found}, not as ${allowed.join(' or ')}`)
      if (expiresAtMs !== undefined) timed.push(key)
    }
    return timed
  }

  #allowedStates(each: TtlCase): readonly KeyState[] {
    const outcome = this.#ttlOutcomes.get(each)
    if (!this.#ttlOutcomes.has(each) || isRefused(outcome!)) return [stateBefore(each)]
    if (!isResult(outcome)) return [stateBefore(each), each.after]
    const result = outcome.kind === 'refused' ? outcome.reason : outcome.kind
    assert(result === each.result, `the command for ${each.key} has the result ${result}, not ${each.result}`)
    return [each.after]
  }

  /** A key whose timer is missing from the index would never expire, and a timer without a key would stop the node. */
  async #checkTimers(machine: Machine, timed: readonly string[]): Promise<void> {
    let indexed = 'nothing'
    const reading = machine.timerKeys().then((keys) => void (indexed = keys.map(String).sort().join()))
    await this.settled(reading, machine)
    const expected = timed.toSorted().join()
    assert(indexed === expected, `${machine.name} has timers for ${indexed} instead of ${expected}`)
  }

  /** Replicas that have applied the same entries must have the same state. */
  async #checkStates(): Promise<void> {
    const states = (): string[] =>
      this.machines.map(({ state }) => (state === undefined ? 'none' : String(state.index)))
    const isLevel = await this.until(() => new Set(states()).size === 1)
    assert(isLevel, `the members do not reach the same entry: ${states().join(', ')}`)
    const digests = this.machines.map(({ name, state }) => `${name} ${state?.digest}`)
    const isEqual = new Set(this.machines.map(({ state }) => state?.digest)).size === 1
    assert(isEqual, `the states after entry ${states()[0]} differ: ${digests.join(', ')}`)
  }

  async close(): Promise<void> {
    this.#watched = undefined
    const closing = Promise.all(this.machines.map((machine) => machine.close()))
    let isClosed = false
    const end = (): void => void (isClosed = true)
    closing.then(end, end)
    await this.until(() => isClosed)
    this.#isHalted = true
  }

  async #writesAgain(): Promise<boolean> {
    for (let tries = 0; tries < 5; tries++) {
      const before = this.#keys
      await this.write(this.leader)
      if (this.#keys > before && this.#isAcknowledged(`key${this.#keys}`)) return true
      await this.pass(100)
    }
    return false
  }

  #isAcknowledged(key: string): boolean {
    return isResult(this.#outcomes.get(key))
  }

  async #read({ node, name }: Machine, key: string): Promise<KeyEntry | undefined> {
    const options = {
      consistency: 'linearizable',
      maxStaleMs: undefined,
      minRevision: undefined,
      timeoutMs: 5_000,
    } as const
    const outcomes: (NodeReadResult | QuorateError)[] = []
    node!.unrestricted.read(key, options, (outcome) => outcomes.push(outcome))
    await this.until(() => outcomes.length > 0)
    const [outcome] = outcomes
    if (outcome === undefined || outcome instanceof QuorateError)
      throw new Error(`${name} cannot read ${key}: ${outcome?.message ?? 'no response'}`)
    return outcome.entry
  }

  async #checkKey(machine: Machine, key: string): Promise<KeyEntry | undefined> {
    const { name } = machine
    const entry = await this.#read(machine, key)
    const found = entry === undefined ? 'absent' : Buffer.from(entry.value).toString().slice(0, 40)
    const whole = Buffer.alloc(VALUE_BYTES, key).toString().slice(0, 40)
    const outcome = this.#outcomes.get(key)
    const said = outcome === undefined ? 'nothing' : outcome instanceof QuorateError ? outcome.outcome : outcome.kind
    const allowed = this.#isAcknowledged(key) ? [whole] : isRefused(outcome!) ? ['absent'] : ['absent', whole]
    assert(allowed.includes(found), `${name} reads ${key}: ${found}, although its writer was told: ${said}`)
    if (entry === undefined) return undefined
    const isRight = this.#timed.has(key) ? (entry.expiresAtMs ?? 0) >= LONG_TTL_MS : entry.lease === ''
    assert(isRight, `${name} reads ${key} with the lease "${entry.lease}" and the expiry ${entry.expiresAtMs}`)
    return entry
  }
}
