// The load of try-alerts.sh: an application that mostly reads and renews leases, and writes only occasionally.
// Its arguments are the path of the built client and the ports of the nodes.
import { setTimeout as sleep } from 'node:timers/promises'

const [bundle, ...ports] = process.argv.slice(2)
const { Client } = await import(bundle)
const client = new Client({ endpoints: ports.map((port) => `http://127.0.0.1:${port}`), followAdvertised: false })

const reported = new Set()
/** Failures are expected, so each kind is printed only once. An error without a code is a bug in this file. */
function onProblem(error) {
  if (error.code === undefined) throw error
  if (!reported.has(error.code)) console.log(`  the application at port ${ports[0]} received ${error.code}`)
  reported.add(error.code)
}

async function every(pauseMs, task) {
  for (let round = 0; ; round++) {
    await task(round).catch(onProblem)
    await sleep(pauseMs)
  }
}

const sell = () => client.transaction(async (tx) => tx.putJson('sold', ((await tx.getJson('sold')) ?? 0) + 1))

client.keepRegistered('instances/a', 'up', { ttlMs: 5_000 })
client.mirror({ prefix: 'instances/', waitForCluster: true })
const lease = await client.lease({ ttlMs: 600_000, timeoutMs: 60_000 })
await Promise.all([
  every(20, (round) => client.get(`orders/${round % 50}`)),
  every(500, () => client.getMany(['orders/0', 'sold'])),
  every(2_000, () => client.transaction((tx) => tx.get('discount'))),
  // Stands for the renewals of a few hundred instances.
  every(10, () => client.keepLeaseAlive(lease.id)),
  every(5_000, (round) => client.put(`orders/${round % 50}`, 'paid')),
  every(30_000, () => Promise.all([sell(), sell()])),
  every(30_000, () => client.withLock('report', (lock) => client.put('report', 'sent', { fence: lock }))),
])
