// Generates the published page. Its own text describes only the method; every figure comes from the results.
import { markdownTable, titledTable, type BenchResults, type RunDescription } from '../report.ts'

/** Other pages link to these headings, so each appears even if its part has failed. */
const SECTIONS: Readonly<Record<string, string>> = {
  workloads: 'Workloads',
  idle: 'Idle cost',
  'sparse-writes': 'Memory after a mixed load',
  failover: 'Failover',
  isolation: 'Isolation',
  requests: 'Requests',
  listings: 'Listings, memory and restarts',
  'old-store': 'An old store',
}

const INTRODUCTION = `# Benchmarks

<!-- Generated from benchmarks.json by scripts/bench/publish. Do not edit. -->

This page compares Quorate with etcd, and its puts and gets also with NATS JetStream KV and ZooKeeper. All figures come from one run on one machine, whose results are in [benchmarks.json](benchmarks.json).

![Workloads, idle cost and failover of each store, as in the tables below](benchmarks.svg)`

const METHOD = `- **Shared cores.** Servers and clients run on the same machine, so rates reflect CPU time rather than network latency. A Quorate node runs its JavaScript on one core, so more cores should favour the other stores.
- **Figures.** A cell has the median, followed by the range. A ratio is Quorate's median divided by that of the store to its left. The speed of a shared machine drifts, and some rates rise or fall from round to round, so treat overlapping ranges as a tie. CPU time per operation covers all servers unless a table says otherwise. Private memory excludes mapped files.
- **Checks.** A round counts only if no request failed and the leader did not change. Each workload checks its own results. During warm-ups and failovers of Quorate and etcd, other clients record a history, which must be linearizable.
- **Warm-up.** Node.js and Java optimize only code that runs often, so every store completes the same minimum number of operations of a workload before its first round. A quiet cluster stays slower than that. The row for a cold cluster shows the difference: each of its rounds has new nodes and a new client.
- **Puts and gets.** Values have 128 bytes. Many callers share 10,240 keys, and a single caller uses 1,024. Quorate's client sends the concurrent calls of its callers in one request, whereas the other clients send a request for each call. Those clients connect to the leader, and each library has its own cluster. The gets of NATS KV and ZooKeeper do less work, because they are not linearizable: a deposed leader can return an old value. The NATS bucket disables direct gets, its default, with which any replica responds. etcd never compacts its history in these short runs.
- **Locks and transactions.** Each of etcd's clients keeps one lease for all its locks. The Go client is Debian's, and uses its \`concurrency\` package. The npm client's lock cannot wait, so the benchmark builds the same queue from transactions and watches.
- **Failover.** Writes go to the three nodes in turn, and time out after a second. The time without a successful write is that of the cluster. After a freeze, it mostly reflects the default election timeouts: 300 ms in Quorate, and 1,000 ms in etcd. A call that is already waiting for a frozen leader must also [try another node](../reference/connections.md#failover).
- **Isolation.** Latency counts from the time at which a call was due. etcd is driven by its Go client.
- **An old store.** Compare the reads after a restart together with the restart: etcd builds its index before it is ready, and Quorate [loads its index on demand](../reference/limits.md#deleted-keys).

To measure your own hardware, see \`scripts/bench/README.md\` in the repository.`

const FLEET = `## A fleet of clients

This run omits the trials with thousands of clients, because they are slow. \`npm run bench -- --only fleet\` runs them, and [Limits](../reference/limits.md#many-clients) has their results.`

const setupTable = ({ command, machine, software, settings }: RunDescription): string =>
  markdownTable({
    head: ['', ''],
    rows: [
      ['Command', `\`${command}\``],
      ['Machine', machine],
      [
        'Software',
        Object.values(software)
          .filter((name) => name !== undefined)
          .join('; '),
      ],
      ['Clusters', 'three nodes on loopback'],
      [
        'Rounds',
        `${settings} after a warm-up, alternating between the stores; each bulk job and the mixed load run once`,
      ],
    ],
  })

export function pageOf({ run, results }: BenchResults): string {
  const stores = run.systems.map((system) => `- ${system}`).join('\n')
  const blocks = [INTRODUCTION, '## Method', setupTable(run), METHOD, '## Stores and their guarantees', stores]
  for (const [name, heading] of Object.entries(SECTIONS)) {
    const result = results.find(({ part }) => part === name)?.result
    blocks.push(`## ${heading}`)
    if (result === undefined) blocks.push('This part was not measured.')
    else if ((result.failures ?? []).length > 0)
      blocks.push('**This part had failures**, which the results file lists.')
    for (const table of result?.tables ?? [])
      if (table.isDetail !== true && table.rows.length > 0) blocks.push(titledTable(table))
  }
  return `${[...blocks, FLEET].join('\n\n')}\n`
}
