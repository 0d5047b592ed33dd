// Reports the leader's slow entries that contain writes from other members. Those members can report only that they
// waited for the leader. The log index links their slow-request reports to the leader's report.
import type { EntryBatch } from '../../api/log-entries.ts'
import type { LogIndex, NodeId } from '../../raft/index.ts'
import type { EntryTimes } from '../driver/driver-metrics.ts'
import type { Clock, EntryObserver } from '../ports.ts'
import { WriteTiming } from './write-timing.ts'

export class SlowEntryReporter {
  readonly #clock: Clock
  readonly #self: NodeId
  readonly #observer: EntryObserver
  readonly #nameOf: (member: NodeId) => string

  constructor(clock: Clock, self: NodeId, observer: EntryObserver, nameOf: (member: NodeId) => string) {
    this.#clock = clock
    this.#self = self
    this.#observer = observer
    this.#nameOf = nameOf
  }

  onApplied(index: LogIndex, batch: EntryBatch | undefined, times: EntryTimes): void {
    const { proposal } = times
    if (proposal === undefined || batch === undefined) return
    const endedAtMs = this.#clock.now()
    if (endedAtMs - proposal.openedAtMs < this.#observer.slowMs) return
    const others = new Set(batch.groups.map(({ tag }) => tag.member).filter((member) => member !== this.#self))
    if (others.size === 0) return
    const timing = new WriteTiming(index, true, proposal.atMs, times, endedAtMs)
    const members = [...others].map(this.#nameOf)
    this.#observer.reportEntry({ index, members, startedAtMs: proposal.openedAtMs, endedAtMs, stages: timing.stages() })
  }
}
