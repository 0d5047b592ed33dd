// A watch hub over an in-memory state. The test controls what is applied, what can be confirmed, and which state is
// current.
import type { QuorateError } from '../../src/api/errors.ts'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import type { Freshness, NodeWatchRequest } from '../../src/node/facade.ts'
import type { StateStore } from '../../src/node/ports.ts'
import { WatchHub, type WatchPort } from '../../src/node/watches/watch-hub.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { Reader } from '../support/watch-reader.ts'
import { FakeHistory, type FakeWrite } from './fake-history.ts'

export class WatchFixture implements WatchPort {
  readonly clock = new VirtualClock()
  state: FakeHistory
  confirmed = 0
  freshAtMs: number | undefined
  canServe = true
  readonly leasedKeys = new Set<string>()
  readonly coordination = { timerTotals: { count: 0 }, hasGrantedLease: (key: string) => this.leasedKeys.has(key) }
  rejection: QuorateError | undefined
  readonly failures: unknown[] = []
  readonly hub: WatchHub

  constructor(state = new FakeHistory()) {
    this.state = state
    this.hub = new WatchHub(this.clock, this, this)
  }

  confirm(_options: unknown, done: (outcome: Freshness | QuorateError) => void): void {
    this.confirmed++
    done(this.rejection ?? { revision: this.state.meta.revision, stalenessMs: undefined })
  }

  get store(): StateStore {
    return this.state.store
  }

  fail(error: unknown): void {
    this.failures.push(error)
  }

  watch(request: Partial<NodeWatchRequest> = {}): Reader {
    const reader = new Reader()
    const all: NodeWatchRequest = {
      range: ALL_KEYS,
      fromRevision: undefined,
      wantsInitial: false,
      wantsPrevious: false,
      only: undefined,
      timeoutMs: 5_000,
      ...request,
    }
    reader.handle = this.hub.watch(all, reader)
    return reader
  }

  async started(request: Partial<NodeWatchRequest> = {}): Promise<Reader> {
    const reader = this.watch(request)
    await this.clock.drain()
    return reader
  }

  change(...writes: FakeWrite[]): void {
    this.hub.onApplied(this.state.change(...writes))
  }

  advance(ms: number): void {
    for (let passed = 0; passed < ms; passed += 50) {
      this.clock.advance(50)
      this.hub.sweep()
    }
  }
}
