// Generates the published page. Its own text describes only the method; every figure comes from the results,
// except for those in separate-runs.md.
import { readFileSync } from 'node:fs'
import { markdownTable, titledTable, type BenchResults, type RunDescription } from '../report.ts'

/** Other pages link to these headings, so each appears even if its part has failed. */
const SECTIONS: Readonly<Record<string, string>> = {
  workloads: 'Workloads',
  idle: 'Idle cost',
  'sparse-writes': 'Memory after a mixed load',
  failover: 'Failover',
  fleet: 'A fleet of clients',
  isolation: 'Isolation',
  requests: 'Requests',
  'large-values': 'Large values',
  listings: 'Listings, memory and restarts',
  'old-store': 'An old store',
  scaling: 'Scaling',
}

const INTRODUCTION = `# Benchmarks

<!-- Generated from benchmarks.json by scripts/bench/publish. Do not edit. -->

This page compares Quorate with etcd. Except for [a paced rollout](#a-paced-rollout), the [cost of maintenance](#cost-of-maintenance), [a store of 10 GiB](#a-store-of-10-gib) and [ten million keys with a TTL](#ten-million-keys-with-a-ttl), all figures come from one run on one machine, whose results are in [benchmarks.json](benchmarks.json).

![Workloads, idle cost and failover of Quorate and etcd, as in the tables below](benchmarks.svg)`

const METHOD = `- **Shared cores.** Servers and clients run on the same machine, so rates reflect CPU time rather than network latency. A Quorate node runs its JavaScript on one core, so more cores should favour etcd.
- **Figures.** A cell has the median, followed by the range. A ratio is Quorate's median divided by etcd's. The speed of a shared machine drifts, and some rates rise or fall from round to round, so treat overlapping ranges as a tie. CPU time per operation covers all servers unless a table says otherwise. Private memory excludes mapped files.
- **Checks.** A round counts only if no request failed and the leader did not change. During its warm-up and during failovers, other clients record a history, which must be linearizable.
- **Workloads.** Puts and gets use 10,240 keys with values of 128 bytes. Quorate's client sends the concurrent calls of its callers in one request, whereas etcd's clients send a request for each call. Each of etcd's two clients has its own cluster, connects to the leader, and keeps one lease for all its locks. A round of first loads has a fixed number of them, and is shorter than the others. The Go client uses its \`concurrency\` package. The npm client's lock cannot wait, so the benchmark builds the same queue from transactions and watches. etcd never compacts its history in these short runs.
- **Failover.** Writes go to the three nodes in turn, and count as errors if they fail or take over a second. The time without a successful write is that of the cluster. After a freeze, it mostly reflects the default election timeouts: 300 ms in Quorate, and 1,000 ms in etcd. A call that is already waiting for a frozen leader must also [try another node](../reference/connections.md#failover).
- **Fleet.** The nodes are restarted with SIGTERM, the leader first, and each as soon as the previous one is ready. The order of an [upgrade](../operations/upgrades.md), with the leader last, was not measured. A stopping etcd node first waits for its open streams, so its restarts take longer. A binary search among a few sizes finds the largest fleet that holds, and the next size is then tried with pauses between the nodes. If none failed, the limit is above the sizes that were tried. etcd's fleet uses the npm client, with a lease and a watch. Results near the limit vary, so leave a margin.
- **Isolation.** Latency counts from the time at which a call was due. etcd is driven by its Go client, and has no revert.
- **An old store.** Compare the reads after a restart together with the restart: etcd builds its index before it is ready, and Quorate [loads its index on demand](../reference/limits.md#deleted-keys).
- **Scaling.** Clusters with [shards](../operations/stores.md) and longer timeouts receive the same total rate, and their idle cost is subtracted. The projection assumes that writes are spread evenly, and that disks, network and clients are not the limit.

To measure your own hardware, see \`scripts/bench/README.md\` in the repository.`

const FLEET_NOTE = `The stores treat a TTL differently. By default, a new etcd leader restarts the TTL of every lease (\`Promote\` in its \`server/lease/lessor.go\`), so each change of leader gives slow clients more time, and also keeps dead clients registered for longer. Quorate's new leader [continues each TTL](../reference/guarantees.md#leases-and-time).`

const setupTable = ({ command, machine, software, settings }: RunDescription): string =>
  markdownTable({
    head: ['', ''],
    rows: [
      ['Command', `\`${command}\``],
      ['Machine', machine],
      ['Stores', `${software.quorate}; ${software.etcd ?? 'no etcd'}`],
      ['Clients', `Quorate's TypeScript client; ${software.etcd3 ?? 'none'} from npm; etcd's Go client from Debian`],
      [
        'Clusters',
        'three nodes on loopback, with default settings except that etcd has a larger quota, Quorate has no ballast file, and both log only warnings',
      ],
      ['Guarantees', 'both acknowledge a write once a majority has it on disk, and reads are linearizable'],
      [
        'Rounds',
        `${settings} after a warm-up, alternating between the stores; each fleet, each bulk job and the mixed load run once`,
      ],
    ],
  })

export function pageOf({ run, results }: BenchResults): string {
  const blocks = [INTRODUCTION, '## Method', setupTable(run), METHOD]
  for (const [name, heading] of Object.entries(SECTIONS)) {
    const result = results.find(({ part }) => part === name)?.result
    blocks.push(`## ${heading}`)
    if (result === undefined) blocks.push('This part was not measured.')
    else if ((result.failures ?? []).length > 0)
      blocks.push('**This part had failures**, which the results file lists.')
    if (name === 'fleet') blocks.push(FLEET_NOTE)
    for (const table of result?.tables ?? [])
      if (table.isDetail !== true && table.rows.length > 0) blocks.push(titledTable(table))
  }
  return [...blocks, readFileSync(new URL('separate-runs.md', import.meta.url), 'utf8')].join('\n\n')
}
