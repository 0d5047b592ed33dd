// Copies the changes of etcd as they are made, and looks how far behind it is. Each transaction of etcd is one here, or shares one with those
// after it.
import { setTimeout as pause } from 'node:timers/promises'
import { Bundle } from './bundle.ts'
import type { Place } from './place.ts'
import type { Delivery } from './revisions.ts'
import { Outdated } from './source.ts'
import type { EtcdSource, Moment } from './source.ts'
import { wantedOfChange } from './wanted.ts'
import type { Naming, Wanted } from './wanted.ts'

/** Milliseconds. */
const TIMES = {
  look: 1_000,
  /** A user that does not see all keys is never told that nothing is missing: a comparison finds out after so long without changes. */
  quiet: 5_000,
} as const

export interface Course {
  /** Everything up to this revision of etcd is here. */
  readonly revision: number
  /** The latest revision of etcd, a moment ago. */
  readonly latest: number
  /** Undefined: the user does not see all keys, and the revisions after `revision` may have changed others. */
  readonly behind: number | undefined
}

export interface FollowerPorts {
  readonly signal: AbortSignal
  readonly source: EtcdSource
  readonly place: Place
  readonly naming: Naming
  readonly onCourse: (course: Course) => Promise<void>
  /** A transaction of etcd was too large for one here. */
  readonly onDivided: (revision: number, keys: number) => Promise<void>
}

export class Follower {
  readonly #ports: FollowerPorts
  #moment: Moment
  /** The latest revision of etcd, a moment ago. */
  #latest: number
  #changedAtMs = performance.now()

  /** `moment`: the state of etcd that is here. */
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

  /** Runs until it fails or the signal fires. `pauseMs`: at least so long between the comparisons for a user that does not see all keys. */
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

  /** After `run` has ended: copies the remaining changes up to `revision`, through a new connection. */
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

  /** Until the last part is written, the position stays before the revision: after a break, all of it is written again. */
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
