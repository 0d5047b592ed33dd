// A client of the library that many calls share. It makes the calls that the register history cannot describe, and
// checks their results against the model: reads of several keys, of the past and of stale state, and transactions.
import type { Transaction } from '../../../../src/client/index.ts'
import type { KeyEntry } from '../../../../src/api/command-results.ts'
import type { Client } from '../../../../src/client/client.ts'
import type { Entry } from '../../../../src/client/entries/entry.ts'
import { keyString } from '../../../../src/client/entries/keys.ts'
import { ClientError } from '../../../../src/client/errors/client-error.ts'
import { op } from '../../../../src/client/transactions/txn-steps.ts'
import type { Prng } from '../../../../src/lib/prng.ts'
import type { Entries } from '../../../kv/model-state.ts'
import { valueText } from '../../linearizability/models/quorate-types.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { LibraryClient, simulatedClient } from '../library-client.ts'
import type { SimulatedHttp } from '../simulated-http.ts'
import type { Caller, Workload } from '../workload.ts'
import { Holders, type HolderCall } from './holders.ts'
import type { Wave } from './wave.ts'

type SnapshotCall = 'getMany' | 'transaction' | 'stepwise transaction' | 'list' | 'count'
export type LibraryCall = SnapshotCall | HolderCall | 'past get' | 'stale get' | 'txn'

interface BurstClientOptions {
  readonly name: string
  readonly http: SimulatedHttp
  readonly hasSessions: boolean
  readonly readFrom: 'leader' | 'any'
}

interface BurstCall {
  readonly wave: Wave
  /** Draws a key. */
  readonly key: () => string
  readonly timeoutMs: number
}

/** Tells whether a state of the store explains the result of a read. */
type Explains = (state: Entries, isSame: (found: Entry | undefined, stored: KeyEntry | undefined) => boolean) => boolean

const PAST_REVISIONS_MAX = 50

export class BurstClient {
  readonly name: string
  readonly hasSessions: boolean
  /** Sends the requests of the basic workload through this client. */
  readonly caller: Caller
  readonly #cluster: SimulatedCluster
  readonly #workload: Workload
  readonly #prng: Prng
  readonly #client: Client
  readonly #holders: Holders

  constructor(
    cluster: SimulatedCluster,
    workload: Workload,
    prng: Prng,
    { name, http, hasSessions, readFrom }: BurstClientOptions,
  ) {
    this.name = name
    this.hasSessions = hasSessions
    this.#cluster = cluster
    this.#workload = workload
    this.#prng = prng
    const limits = prng.chance(1, 4) ? { inflightMax: 100, waitingMax: 100_000 } : {}
    this.#client = simulatedClient(cluster, prng, http, hasSessions, { readFrom, ...limits })
    this.caller = new LibraryClient(cluster, prng, this.#client)
    this.#holders = new Holders(cluster, prng, this.#client, { name, hasSessions })
  }

  /** Resolves with the error code if the call fails. */
  async call(kind: LibraryCall, call: BurstCall): Promise<string | undefined> {
    const { world, observer, situations } = this.#cluster
    const { revisionMax: floor, appliedMax: after } = observer
    try {
      if (kind === 'txn') await this.#txn(call)
      else if (kind === 'lock' || kind === 'permit' || kind === 'lease')
        await this.#holders.call(kind, call.wave, call.timeoutMs)
      else if (kind === 'past get' || kind === 'stale get') await this.#getAt(kind, call)
      else {
        const explains = await this.#snapshot(kind, call)
        this.#expectState(kind, floor, observer.revisionMax, after, explains)
        situations.met('snapshot-read')
      }
      world.note('reply', this.name, kind)
      return undefined
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      world.note('reply', this.name, kind, error.code)
      if (kind === 'txn' && !this.hasSessions && error.outcome === 'unknown') return undefined
      const mayBeCompacted = observer.oracle.model.compactRevision > floor - PAST_REVISIONS_MAX
      return error.code === 'COMPACTED' && mayBeCompacted ? undefined : error.code
    }
  }

  async #snapshot(kind: SnapshotCall, { key, timeoutMs }: BurstCall): Promise<Explains> {
    const client = this.#client
    if (kind === 'getMany' || kind === 'transaction') {
      const keys = Array.from({ length: this.#prng.pick([2, 12, 12, 100]) }, key)
      const entries = await (kind === 'getMany'
        ? client.getMany(keys, { timeoutMs })
        : client.transaction((tx) => Promise.all(keys.map((each) => tx.get(each))), { timeoutMs }))
      return (state, isSame) => keys.every((each, at) => isSame(entries[at], state.get(each)))
    }
    if (kind === 'stepwise transaction') {
      const keys = [key(), key(), key()]
      const read = async (tx: Transaction) => [await tx.get(keys[0]!), await tx.get(keys[1]!), await tx.get(keys[2]!)]
      const entries = await client.transaction(read, { timeoutMs })
      return (state, isSame) => keys.every((each, at) => isSame(entries[at], state.get(each)))
    }
    const prefix = key().slice(0, this.#prng.between(1, 2))
    const keysIn = (state: Entries): string[] => [...state.keys()].filter((each) => each.startsWith(prefix))
    if (kind === 'count') {
      const count = await client.count(prefix, { timeoutMs })
      return (state) => keysIn(state).length === count
    }
    const listed: Entry[] = []
    for await (const entry of client.list(prefix, { timeoutMs, pageSize: this.#prng.pick([40, 1_000]) }))
      listed.push(entry)
    const byKey = new Map(listed.map((entry) => [keyString(entry.key), entry]))
    return (state, isSame) => {
      const keys = keysIn(state).sort()
      return (
        keys.every((each) => isSame(byKey.get(each), state.get(each))) &&
        listed.map((entry) => entry.key).join() === keys.filter((each) => byKey.has(each)).join()
      )
    }
  }

  async #getAt(kind: 'past get' | 'stale get', { key: anyKey, timeoutMs }: BurstCall): Promise<void> {
    const { observer } = this.#cluster
    const key = anyKey()
    const isPast = kind === 'past get'
    const revision = Math.max(1, observer.revisionMax - (isPast ? this.#prng.below(PAST_REVISIONS_MAX) : 0))
    const options = isPast ? { revision } : ({ consistency: 'stale', minRevision: revision } as const)
    const after = revision < observer.revisionMax ? undefined : 0
    const entry = await this.#client.get(key, { ...options, timeoutMs })
    this.#expectState(kind, revision, isPast ? revision : observer.revisionMax, after, (state, isSame) =>
      isSame(entry, state.get(key)),
    )
  }

  async #txn({ wave, key, timeoutMs }: BurstCall): Promise<void> {
    const values = new Map(Array.from({ length: 3 }, () => [key(), this.#workload.value()]))
    const write = this.hasSessions ? wave.order(this.name, [...values.keys()]) : undefined
    const puts = [...values].map(([each, value]) => op.put(each, value))
    const { revision } = await this.#client
      .txn()
      .then(...puts)
      .commit({ timeoutMs })
    if (write !== undefined) write.revision = revision
    for (const value of values.values()) this.#cluster.observer.onAcknowledged(valueText(value), revision)
  }

  /** The read has seen the log entry `after`. That is undefined for a read of an earlier revision. */
  #expectState(kind: LibraryCall, first: number, last: number, after: number | undefined, explains: Explains): void {
    const { world, observer } = this.#cluster
    const { model, expired } = observer.oracle
    const read = after === undefined ? undefined : { after, revision: first }
    const isSame = (found: Entry | undefined, stored: KeyEntry | undefined): boolean => {
      if (stored === undefined) return found === undefined
      if (found === undefined) return expired.mayOmit(stored, read)
      const isStored = found.revision === stored.modRevision && Buffer.compare(found.value, stored.value) === 0
      return isStored && !expired.mustOmit(stored, read)
    }
    for (let revision = first; revision <= last; revision++) if (explains(model.at(revision), isSame)) return
    world.violate(`the result of a ${kind} by ${this.name} matches no revision from ${first} to ${last}`)
  }
}
