// One service of the soak, in a process of its own. It checks everything that it reads, and exits at the first problem.
import { deepStrictEqual, strictEqual } from 'node:assert'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import type * as Quorate from '../../src/client/index.ts'
import { serveCommands } from '../bench/load/commands.ts'
import { etcd3Connector, type Etcd3Entry } from '../bench/load/etcd3.ts'
import { until } from '../bench/systems/system.ts'
import type { SoakCluster } from './cluster.ts'
import { CATALOG, ORDERS, READS, SERVICES, type Pace } from './pace.ts'

type ServiceOptions = SoakCluster['access'] & Readonly<Record<'name' | 'clientModule' | 'etcd3Module', string>>

export interface ServiceCommands {
  open(options: ServiceOptions): Promise<void>
  /** Resolves with whether this service is the leader. */
  step(pace: Pace): Promise<boolean>
}

/** These allow for a machine that is busy with other work. */
const TIMEOUT_MS = 60_000
const TTL_MS = 30_000

function fail(problem: unknown): never {
  console.error(String(problem))
  process.exit(1)
}

async function open(options: ServiceOptions): Promise<ServiceCommands['step']> {
  const { name, endpoints, ca, token } = options
  const { Client } = (await import(options.clientModule)) as typeof Quorate
  const client = new Client({ endpoints, tls: { ca }, token, name, timeoutMs: TIMEOUT_MS })
  const own = `shop/${name}/`
  const held = { ttlMs: TTL_MS, onProblem: fail }
  await client.put(`${own}catalog`, CATALOG)
  const settings = await client.settings(`${own}settings/`, { limit: 0 }, { onProblem: fail })
  const registration = client.keepRegistered(`shop/services/${name}`, '0', held)
  const [services, orders] = [client.mirror('shop/services/'), client.mirror(`${own}orders/`)]
  let isLeader = false
  const lead = ({ signal }: Quorate.Leadership): void => {
    isLeader = true
    signal.addEventListener('abort', () => fail(`the leadership was lost: ${String(signal.reason)}`))
  }
  client.election('shop/leader').lead(name, lead, held)
  const visits = await watchCounter(options, `${own}visits`)
  await Promise.all([registration.ready, services.ready, orders.ready])

  let round = 0
  const written = { limit: 0, visits: 0, orders: new Map<string, string>() }
  /** Each resolves with a key and the value that reads must now return. */
  const writes: readonly ((text: string) => Promise<readonly [string, string]>)[] = [
    (text) => settings.set({ limit: (written.limit = round) }).then(() => [`${own}settings/limit`, text]),
    (text) => registration.update(text).then(() => [`shop/services/${name}`, text]),
    () => client.add(`${own}visits`, 1).then(() => [`${own}visits`, String(++written.visits)]),
    (text) => client.put(`${own}logins/${text}`, text, { ttlMs: TTL_MS }).then(() => [`${own}logins/${text}`, text]),
    async (text) => {
      const [key, value] = [`${own}orders/${written.visits % ORDERS}`, text.padEnd(100)]
      await client.put(key, value)
      written.orders.set(key, value)
      return [key, value]
    },
  ]
  return async ({ roundsPerStep, roundMs }) => {
    const startMs = performance.now()
    for (let done = 1; done <= roundsPerStep; done++) {
      const [key, value] = await writes[++round % writes.length]!(String(round))
      const read = async (_: unknown, nth: number): Promise<void> =>
        strictEqual((await client.get(nth % 2 ? key : `${own}catalog`))?.text(), nth % 2 ? value : CATALOG)
      for (const length of READS) await Promise.all(Array.from({ length }, read))
      await pause(Math.max(0, startMs + done * roundMs - performance.now()))
    }
    // All services ask for the same slot, and exactly one runs it.
    const slot = round / roundsPerStep
    await client.runOnce('shop/report', slot, (fence) => client.add('shop/reports', 1, { fence }), held)
    strictEqual((await client.get('shop/reports'))?.text(), String(slot))
    await Promise.all([settings.refresh(), services.refresh(), orders.refresh()])
    deepStrictEqual([settings.values.limit, services.size], [written.limit, SERVICES])
    deepStrictEqual(new Map([...orders.values()].map((entry) => [entry.keyText, entry.text()])), written.orders)
    await until('the etcd watch', () => Promise.resolve(visits() === written.visits || undefined))
    return isLeader
  }
}

/** Follows a counter through the etcd API, which must report every value in order. */
async function watchCounter({ etcd3Module, endpoints, ca, token }: ServiceOptions, key: string): Promise<() => number> {
  // etcd3 logs in without its gRPC options, so it would send an IP address as the TLS server name.
  const hosts = endpoints.map((url) => url.replace('127.0.0.1', 'localhost'))
  const etcd = etcd3Connector(etcd3Module, hosts, ca, { username: 'shop', password: token })()
  const watcher = etcd.watch().key(key).watcher()
  let count = 0
  watcher.on('put', ({ value }: Etcd3Entry) => strictEqual(value.toString(), String(++count)))
  await once(watcher.on('error', fail), 'connected')
  return () => count
}

let step: ServiceCommands['step']
await serveCommands({
  open: async (options) => void (step = await open(options)),
  step: (pace) => step(pace),
} satisfies ServiceCommands)
