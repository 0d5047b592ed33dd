// The metrics of one node, and the means of its histograms.
import { parseMetrics, type PrometheusSample, type ScrapedMetrics } from '../../ui/model/metrics.ts'

const STARTED = 'process_start_time_seconds'
/** The minimum number of observations for which a mean is reported. */
const OBSERVATIONS_MIN = 10
/** Fewer are enough if they take this long in total, because slow operations are rare in a short interval. */
const SLOW = { observationsMin: 2, secondsMin: 0.5 }

export class MetricSamples {
  /** When the samples were taken, by `performance.now()`. */
  readonly atMs = performance.now()
  readonly #byName: ScrapedMetrics
  readonly #before: MetricSamples | undefined

  /** `before` holds earlier samples of the node. They are used only if it has not restarted since. */
  constructor(text: string, before?: MetricSamples) {
    this.#byName = parseMetrics(text)
    this.#before = before?.one(STARTED) === this.one(STARTED) ? before : undefined
  }

  all(name: string): readonly PrometheusSample[] {
    return this.#byName.get(name) ?? []
  }

  /** The value of a metric without labels. */
  one(name: string): number | undefined {
    return this.#byName.get(name)?.[0]?.value
  }

  /**
   * The mean of an unlabeled histogram since the earlier samples. With too few observations, it falls back to the mean
   * since the node started, and then to undefined.
   */
  mean(name: string): number | undefined {
    const [sum, count] = this.#totals(name)
    const [sumBefore, countBefore] = this.#before === undefined ? [0, 0] : this.#before.#totals(name)
    const [seconds, observations] = [sum - sumBefore, count - countBefore]
    const isSlow = this.#before !== undefined && observations >= SLOW.observationsMin && seconds >= SLOW.secondsMin
    if (isSlow || observations >= OBSERVATIONS_MIN) return seconds / observations
    return count < OBSERVATIONS_MIN ? undefined : sum / count
  }

  #totals(name: string): readonly [sum: number, count: number] {
    return [this.one(`${name}_sum`) ?? 0, this.one(`${name}_count`) ?? 0]
  }
}
