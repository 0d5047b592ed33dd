// Checks the cluster version in the log. It never decreases, no write or membership change precedes the version that it
// needs, and an upgraded node proposes no client write below the minimum version.
import { CLUSTER_VERSION_MIN } from '../../../src/api/cluster-version.ts'
import { SINCE } from '../../../src/api/replay-rules.ts'
import { decodeEntry } from '../../../src/api/codec/command-codec.ts'
import type { GroupTag } from '../../../src/api/log-entries.ts'
import type { KvMeta } from '../../../src/kv/types.ts'
import type { LogEntry, LogIndex, Term } from '../../../src/raft/index.ts'
import { versionOf } from '../../kv/model-state.ts'
import type { Situations } from './situations.ts'
import type { World } from './world.ts'

export class VersionChecker {
  /** Called when a raise to the minimum version or above enters a log, and when the first node applies it. */
  onRaising: () => void = () => {}
  readonly #world: World
  readonly #situations: Situations
  /** The applied entries that raised the version, in log order. */
  readonly #raises = [{ index: 0, version: 1 }]
  /** The highest term of the entries in all logs. */
  #lastTerm: Term = 0

  constructor(world: World, situations: Situations) {
    this.#world = world
    this.#situations = situations
  }

  /** The version after the last entry that any node has applied. */
  get version(): number {
    return this.#before(Infinity)
  }

  /** Counts only applied raises, because a node must have applied a raise before it relies on it. */
  #before(index: LogIndex): number {
    return this.#raises.findLast((raise) => raise.index < index)!.version
  }

  /** Called when an entry is in a log for the first time. */
  onEntry({ index, term, kind, data }: LogEntry): void {
    this.#lastTerm = Math.max(this.#lastTerm, term)
    const version = this.#before(index)
    if (kind === 'configuration' && version < SINCE.membership)
      this.#world.violate(`entry ${index} of term ${term} changes members at cluster version ${version}`)
    if (kind !== 'normal') return
    for (const { tag, commands } of decodeEntry(data).groups) {
      if (commands.some((command) => command.op === 'raise-version' && command.version >= CLUSTER_VERSION_MIN))
        this.onRaising()
      if (!isOfClient(tag)) continue
      if (version < CLUSTER_VERSION_MIN) this.#situations.met('write-at-old-version')
      const needed = Math.max(...commands.map(versionOf))
      if (needed > version)
        this.#world.violate(`entry ${index} of term ${term} needs cluster version ${needed}, and follows ${version}`)
    }
  }

  /** Called when an upgraded node appends an entry. `isOwn` selects the groups that it has proposed or forwarded. */
  onUpgradedAppend(name: string, { index, kind, data }: LogEntry, isOwn: (tag: GroupTag) => boolean): void {
    const version = this.#before(index)
    if (kind !== 'normal' || version >= CLUSTER_VERSION_MIN) return
    if (decodeEntry(data).groups.some(({ tag }) => isOfClient(tag) && isOwn(tag)))
      this.#world.violate(`${name} is upgraded, and proposes a write in entry ${index} at cluster version ${version}`)
  }

  onFirstApplied(name: string, { index, term, clusterVersion }: KvMeta): void {
    if (clusterVersion < this.version)
      this.#world.violate(`${name} is at cluster version ${clusterVersion} after entry ${index}, below ${this.version}`)
    if (clusterVersion <= this.version) return
    this.#raises.push({ index, version: clusterVersion })
    this.#world.note('raised', name, index, clusterVersion)
    if (this.#lastTerm > term) this.#situations.met('raise-across-terms')
    if (clusterVersion >= CLUSTER_VERSION_MIN) this.onRaising()
  }
}

/** A leader's own commands, such as expiry, have the group number 0. */
const isOfClient = ({ number }: GroupTag): boolean => number > 0
