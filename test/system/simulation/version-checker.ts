// Checks the cluster version in the log: it never decreases, and no entry needs a version before it is raised. A member
// of the older release receives the raise only if it had announced support for the version, or an operator excluded it.
import { MEMBERSHIP_VERSION } from '../../../src/api/cluster-version.ts'
import { decodeEntry } from '../../../src/api/codec/command-codec.ts'
import type { KvMeta } from '../../../src/kv/types.ts'
import type { LogEntry, EntryId, LogIndex, Term } from '../../../src/raft/index.ts'
import { hasAppend } from '../../kv/model-state.ts'
import type { Situations } from './situations.ts'
import type { World } from './world.ts'

/** Of the older release. */
const OLD_VERSION = 1
/** From this version on, values can be appended to. */
const APPEND_VERSION = 2

export class VersionChecker {
  /** States on their way from one node to another. */
  transfers = 0
  /** Another one has begun. */
  onTransfer: () => void = () => {}
  /** The first node has applied the raise. */
  onRaised: () => void = () => {}
  /** After the last entry that any node has applied. */
  version = OLD_VERSION
  /** Somebody has asked for the raise. */
  isOrdered = false
  readonly #world: World
  readonly #situations: Situations
  #raise: EntryId | undefined
  /** Of the entries in all logs. */
  #lastTerm: Term = 0
  /** Members that may meet the raise although they run the older release, by name. */
  readonly #warned = new Set<string>()
  /** Members that have applied the raise. */
  readonly #raised = new Set<string>()

  constructor(world: World, situations: Situations) {
    this.#world = world
    this.#situations = situations
  }

  /** As of an entry that some node has applied. */
  at(index: LogIndex): number {
    return this.#raise !== undefined && index >= this.#raise.index ? this.version : OLD_VERSION
  }

  /**
   * An entry is in a log for the first time. The raise that matters is applied before a leader proposes what needs it.
   */
  onEntry({ index, term, kind, data }: LogEntry): void {
    this.#lastTerm = Math.max(this.#lastTerm, term)
    if (kind === 'configuration' && this.at(index - 1) < MEMBERSHIP_VERSION)
      this.#world.violate(`entry ${index} of term ${term} changes members, and no raise before it is applied`)
    if (kind !== 'normal' || this.at(index - 1) >= APPEND_VERSION) return
    const isNewer = decodeEntry(data).groups.some(({ commands }) => commands.some(hasAppend))
    if (isNewer)
      this.#world.violate(`entry ${index} of term ${term} appends to a value, and no raise before it is applied`)
  }

  onFirstApplied(name: string, { index, term, clusterVersion }: KvMeta): void {
    if (clusterVersion < this.version)
      this.#world.violate(`${name} is at cluster version ${clusterVersion} after entry ${index}, below ${this.version}`)
    if (clusterVersion <= this.version) return
    this.version = clusterVersion
    this.#raise = { index, term }
    this.#world.note('raised', name, index, clusterVersion)
    this.#situations.met('version-raised')
    if (!this.isOrdered) this.#situations.met('raise-by-itself')
    this.onRaised()
    if (this.transfers > 0) this.#situations.met('raise-during-transfer')
    if (this.#lastTerm > term) this.#situations.met('raise-across-terms')
  }

  onApplied(name: string, index: LogIndex): void {
    if (index !== this.#raise?.index) return
    if (this.#raised.has(name)) this.#situations.met('raise-replayed')
    this.#raised.add(name)
  }

  /** The member says in its hello that it supports the next version, or an operator says that it is gone. */
  onWarned(name: string): void {
    this.#warned.add(name)
  }

  /** A member of the older release stops at what it does not know. */
  onTooNew(name: string): void {
    this.#situations.met('old-release-stopped')
    if (!this.#warned.has(name))
      this.#world.violate(
        `${name} has only run the older release, and the cluster version was raised without asking it`,
      )
  }
}
