// Merges the metrics of the stores on one machine into one document in the Prometheus text format.

export interface StoreScrape {
  /** The store's name, which never needs escaping. */
  readonly store: string
  /** Undefined if the store's node is not running or does not respond. */
  readonly text: string | undefined
}

/** The lines of one metric. The format requires them to be adjacent, with each comment only once. */
interface MetricFamily {
  readonly comments: Set<string>
  readonly samples: string[]
}

/**
 * Adds the label `store` to every sample. It also reports `up` for each store, as Prometheus would for a separate
 * target, so that the same alert rules apply.
 */
export function mergeStoreMetrics(scrapes: readonly StoreScrape[]): string {
  const families = new Map<string, MetricFamily>()
  for (const { store, text } of scrapes) {
    const up = `# HELP up Whether the store's node responded\n# TYPE up gauge\nup ${text === undefined ? 0 : 1}`
    let family: MetricFamily | undefined
    for (const line of `${up}\n${text ?? ''}`.split('\n')) {
      const [, name] = /^# (?:HELP|TYPE) (\S+)/.exec(line) ?? []
      if (name !== undefined) {
        family = families.get(name) ?? { comments: new Set(), samples: [] }
        families.set(name, family)
        family.comments.add(line)
      } else if (line !== '') family!.samples.push(withStore(line, store))
    }
  }
  return [...families.values()].map(({ comments, samples }) => `${[...comments, ...samples].join('\n')}\n`).join('')
}

const withStore = (sample: string, store: string): string =>
  sample.replace(/[{ ]/, (first) => (first === '{' ? `{store="${store}",` : `{store="${store}"} `))
