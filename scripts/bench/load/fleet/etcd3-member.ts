// A member of a fleet with the npm package etcd3. The package renews leases and resumes watches. As an application
// would, this file registers again after a lost lease, and reloads the prefix after a cancelled watch.
import { setTimeout as pause } from 'node:timers/promises'
import { etcd3Connector, rangeOf, type Etcd3, type Etcd3Entry } from '../etcd3.ts'
import { TTL_SECONDS } from '../workloads/store-client.ts'
import type { MemberOptions, StartMember } from './member.ts'

const RETRY_MS_MAX = 2_000

/** Settles when the registration or the mirror is lost. Reports in between whether it works. */
type Task = (report: (isUp: boolean) => void) => Promise<unknown>

export function etcd3Members({ module, endpoints, ca, mirroredPrefix }: MemberOptions): StartMember {
  const connect = etcd3Connector(module, endpoints, ca)
  return (key, onPut) => {
    const client = connect()
    const onEntry = (entry: Etcd3Entry): void => onPut(entry.key.toString(), entry.value.toString())
    const tasks = [supervise(registration(client, key)), supervise(mirror(client, mirroredPrefix, onEntry))]
    return { ready: Promise.all(tasks.map(({ ready }) => ready)), isHealthy: () => tasks.every(({ isUp }) => isUp()) }
  }
}

/** Restarts a task whenever it ends, with full jitter. */
function supervise(task: Task): { readonly ready: Promise<void>; readonly isUp: () => boolean } {
  let isUp = false
  const loop = async (onUp: () => void): Promise<never> => {
    const report = (state: boolean): void => {
      isUp = state
      if (state) onUp()
    }
    for (;;) {
      // Errors are expected during a fault. Their effect is what the benchmark measures.
      await Promise.allSettled([task(report)])
      report(false)
      await pause(Math.random() * RETRY_MS_MAX)
    }
  }
  return { ready: new Promise((resolve) => void loop(resolve)), isUp: () => isUp }
}

const registration =
  (client: Etcd3, key: string): Task =>
  async (report) => {
    const lease = client.lease(TTL_SECONDS)
    const lost = new Promise((resolve) => lease.on('lost', resolve))
    try {
      await lease.grant()
      await lease.put(key).value('address')
      report(true)
      await lost
    } finally {
      lease.release()
    }
  }

const mirror =
  (client: Etcd3, prefix: string, onEntry: (entry: Etcd3Entry) => void): Task =>
  async (report) => {
    const { header, kvs } = await client.kv.range(rangeOf(prefix))
    for (const entry of kvs) onEntry(entry)
    const watcher = client
      .watch()
      .prefix(prefix)
      .startRevision(Number(header.revision) + 1)
      .watcher()
    watcher.on('put', onEntry)
    watcher.on('connected', () => report(true))
    watcher.on('disconnected', () => report(false))
    await new Promise((resolve) => watcher.on('error', resolve))
  }
