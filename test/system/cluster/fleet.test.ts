// Many idle clients, each with a registration and a mirror, against real nodes: what they cost, and that they all
// survive the loss of the leader. `npm run bench` measures the same with thousands.
import { expect, it, onTestFinished } from 'vitest'
import { connectedPorts } from '../../../scripts/bench/measure.ts'
import { Client } from '../../../src/client/index.ts'
import { RealCluster } from '../../support/real-cluster.ts'
import { skipUnlessLinux } from '../../support/systems.ts'

const CLIENTS = 150

/** A problem is expected during the failover. The assertions check its effects. */
const onProblem = () => {}

const isHealthy = ({ mirror, registration }) =>
  mirror.get('config/mode')?.text() === 'new' && mirror.isCurrent && registration.isRegistered

it('a fleet is cheap while idle, and survives a killed leader', async (context) => {
  skipUnlessLinux(context)
  const cluster = await RealCluster.start({ flags: ['--election-timeout-ms', '2000'] })
  const clients = [new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })]
  onTestFinished(() => Promise.all(clients.map((client) => client.close())).then(() => cluster.close()))
  const [operator] = clients
  const members = []
  while (members.length < CLIENTS) {
    const client = new Client({ endpoints: cluster.urls })
    const mirror = client.mirror('config/', { onProblem, waitForCluster: true })
    const registration = client.keepRegistered(`services/${members.length}`, 'address', { onProblem })
    clients.push(client)
    members.push({ mirror, registration })
    await Promise.all([mirror.ready, registration.ready])
  }

  const connections = () => {
    const ports = connectedPorts([process.pid])
    return cluster.urls.map((url) => ports.filter((port) => port === Number(new URL(url).port)).length)
  }
  // The test's own requests use a few connections too.
  await expect.poll(() => connections().reduce((a, b) => a + b)).toBeLessThan(3 * CLIENTS + 10)
  expect(Math.max(...connections())).toBeLessThan(2 * CLIENTS)

  // A deleted key returns after the next renewal, so this waits for one renewal of every client.
  const registered = () => operator.count('services/')
  const { revision } = await operator.deleteRange({ prefix: 'services/' })
  const leader = await cluster.leader()
  await expect.poll(registered).toBe(CLIENTS)
  expect((await leader.status()).revision).toBe(revision + CLIENTS)

  await leader.stop('SIGKILL')
  const changed = await operator.put('config/mode', 'new')
  await expect.poll(() => members.filter(isHealthy).length).toBe(CLIENTS)
  // When this key has expired, so has every lease that was not renewed after the failover.
  await operator.put('timer', '', { ttlMs: 15_000 })
  await expect.poll(() => operator.get('timer'), { timeout: 120_000, interval: 500 }).toBeUndefined()
  let kept = 0
  for await (const entry of operator.list('services/')) if (entry.createRevision < changed.revision) kept++
  expect(kept).toBe(CLIENTS)
})
