// Replicates etcd's changes as they happen, and monitors the lag. Each etcd transaction is applied atomically if it
// fits, possibly together with later ones.
import { setTimeout as pause } from 'node:timers/promises'
import { Bundle } from './bundle.ts'
import type { Place } from './place.ts'
import type { Delivery } from './revisions.ts'
import { Outdated } from './source.ts'
import type { EtcdSource, Moment } from './source.ts'
import { wantedOfChange } from './wanted.ts'
import type { Naming, Wanted } from './wanted.ts'

/** Intervals in milliseconds. */
const TIMES = {
  look: 1_000,
  /**
   * A user who cannot see all keys cannot tell from revisions whether the copy is current. After this long without
   * changes, a full comparison decides.
   */
  quiet: 5_000,
} as const

export interface Course {
  /** All changes up to this etcd revision have been copied. */
  readonly revision: number
  /** The latest etcd revision at the last poll. */
  readonly latest: number
  /**
   * The lag in revisions. Undefined if the user cannot see all keys, because later revisions may affect only hidden
   * keys.
   */
  readonly behind: number | undefined
}

export interface FollowerPorts {
  readonly signal: AbortSignal
  readonly source: EtcdSource
  readonly place: Place
  readonly naming: Naming
  readonly onCourse: (course: Course) => Promise<void>
  /** Called when an etcd transaction is too large and has been split. */
  readonly onDivided: (revision: number, keys: number) => Promise<void>
}

export class Follower {
  readonly #ports: FollowerPorts
  #moment: Moment
  /** The latest etcd revision at the last poll. */
  #latest: number
  #changedAtMs = performance.now()

  /** `position` is the etcd state that has already been copied. */
  constructor(ports: FollowerPorts, moment: Moment) {
    this.#ports = ports
    this.#moment = moment
    this.#latest = moment.revision
  }

  get course(): Course {
    const { revision } = this.#moment
    const latest = Math.max(this.#latest, revision)
    const isKnown = latest === revision || this.#ports.source.seesAll
    return { revision, latest, behind: isKnown ? latest - revision : undefined }
  }

  /**
   * Runs until it fails or is aborted. `pauseMs` is the minimum interval between full comparisons for a user who cannot
   * see all keys.
   */
  async run(pauseMs: number): Promise<void> {
    const ended = new AbortController()
    const looks = this.#look(AbortSignal.any([this.#ports.signal, ended.signal]), Math.max(pauseMs, TIMES.quiet))
    const copies = this.#copy()
    try {
      await Promise.race([looks, copies])
    } finally {
      ended.abort()
      this.#ports.source.close()
      await Promise.allSettled([looks, copies])
    }
  }

  /** Copies the remaining changes up to `revision` over a new connection. Call it after `run` has ended. */
  async catchUp(source: EtcdSource, signal: AbortSignal, revision: number): Promise<void> {
    const rest = new Follower({ ...this.#ports, source, signal }, this.#moment)
    for await (const delivery of source.changes(this.#moment.revision)) {
      await rest.#take(delivery)
      this.#moment = rest.#moment
      if (this.#moment.revision >= revision) return
    }
  }

  async #copy(): Promise<never> {
    for await (const delivery of this.#ports.source.changes(this.#moment.revision)) await this.#take(delivery)
    throw new Error('the changes of etcd have no end')
  }

  async #look(signal: AbortSignal, quietMs: number): Promise<void> {
    const { source, place, onCourse } = this.#ports
    while (!signal.aborted) {
      this.#latest = (await source.now(0)).revision
      await onCourse(this.course)
      const isQuiet = performance.now() - this.#changedAtMs > quietMs
      if (place.hasLostKeys || (this.course.behind === undefined && isQuiet)) throw new Outdated()
      await pause(TIMES.look, undefined, { signal }).catch(() => {})
    }
  }

  async #take({ revisions, through }: Delivery): Promise<void> {
    const { naming, onDivided } = this.#ports
    const bundle = new Bundle()
    let last = this.#moment.revision
    for (const { revision, changes } of revisions) {
      const wanted = changes.flatMap((change) => wantedOfChange(change, naming) ?? [])
      if (!bundle.isEmpty && !bundle.hasRoomFor(wanted)) await this.#apply(bundle.take(), last)
      last = revision
      if (bundle.isEmpty && !bundle.hasRoomFor(wanted, true)) {
        await this.#divide(wanted)
        await onDivided(revision, wanted.length)
      } else for (const one of wanted) bundle.add(one)
    }
    await this.#apply(bundle.take(), through)
  }

  /**
   * The checkpoint stays before the revision until all parts are written, so an interrupted revision is replayed in
   * full.
   */
  async #divide(wanted: readonly Wanted[]): Promise<void> {
    const bundle = new Bundle()
    for (const one of wanted) {
      if (!bundle.isEmpty && !bundle.hasRoomFor([one])) await this.#ports.place.apply(bundle.take())
      bundle.add(one)
    }
    await this.#ports.place.apply(bundle.take())
  }

  async #apply(wanted: readonly Wanted[], revision: number): Promise<void> {
    this.#ports.signal.throwIfAborted()
    const moment = { ...this.#moment, revision }
    await this.#ports.place.apply(wanted, moment)
    this.#moment = moment
    if (wanted.length > 0) this.#changedAtMs = performance.now()
  }
}
