// Tests how the metrics of a machine's stores are merged.
import { expect, it } from 'vitest'
import { mergeStoreMetrics } from '../../src/server/catalog/store-metrics.ts'

const text =
  '# HELP keys Keys\n# TYPE keys gauge\nkeys 1\n\n# TYPE wait histogram\nwait_bucket{le="a b"} 2\nwait_sum 3\n'

it('keeps each metric together, labels every sample, and reports a store that does not respond', () => {
  const scrapes = [
    { store: 'a', text },
    { store: 'b', text: undefined },
    { store: 'c.0', text },
  ]
  expect(mergeStoreMetrics(scrapes)).toBe(`# HELP up Whether the store's node responded
# TYPE up gauge
up{store="a"} 1
up{store="b"} 0
up{store="c.0"} 1
# HELP keys Keys
# TYPE keys gauge
keys{store="a"} 1
keys{store="c.0"} 1
# TYPE wait histogram
wait_bucket{store="a",le="a b"} 2
wait_sum{store="a"} 3
wait_bucket{store="c.0",le="a b"} 2
wait_sum{store="c.0"} 3
`)
})
