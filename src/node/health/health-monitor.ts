// Keeps the current verdict on a node's progress, and logs when it changes.
import type { Logger } from '../ports.ts'
import { ProgressMeter, type ProgressSources } from './progress-meter.ts'
import { decideStall, type Stall } from './stall.ts'

export class HealthMonitor {
  readonly #meter: ProgressMeter
  readonly #logger: Logger
  #stall: Stall | undefined

  constructor(sources: ProgressSources, logger: Logger) {
    this.#meter = new ProgressMeter(sources)
    this.#logger = logger
  }

  get stall(): Stall | undefined {
    return this.#stall
  }

  sweep(): void {
    const before = this.#stall
    const stall = decideStall(this.#meter.sample(), before !== undefined)
    this.#stall = stall
    if (before === undefined && stall !== undefined)
      this.#logger.warn({ cause: stall.cause }, `this node is not ready: ${stall.reason}`)
    else if (before !== undefined && stall === undefined) this.#logger.info({}, 'this node is no longer stalled')
  }
}
