// Checks that waiters keep their positions. They join a lock, an election and a semaphore before the first fault, with
// a TTL that outlasts the run. The holder releases after the last fault, and the grants must follow in the same order.
import { ClientError, type Client, type LockOptions } from '../../../src/client/index.ts'
import type { Application } from './application.ts'
import type { World } from './world.ts'

const TTL_MS = 600_000
export const ORDERED = 'ordered'

/** Each function resolves, once it is granted, with a function that releases. */
const QUEUES: Record<string, (client: Client, options: LockOptions) => Promise<() => Promise<void>>> = {
  'lock order': (client, options) => client.lock(ORDERED, options).then((lock) => () => lock.release()),
  'campaign order': (client, options) =>
    client
      .election(ORDERED)
      .campaign('', options)
      .then((leadership) => () => leadership.resign()),
  'semaphore order': (client, options) =>
    client
      .semaphore(ORDERED, 1)
      .acquire(options)
      .then((hold) => () => hold.release()),
}

/** The first application becomes the holder. None of them may stop before the end of the run. */
export async function fillQueues(world: World, apps: readonly Application[]): Promise<void> {
  for (const [kind, acquire] of Object.entries(QUEUES)) {
    let grants = 0
    for (const [position, app] of apps.entries()) {
      let isGranted = false
      app.probes.set(kind, () => (isGranted ? undefined : `is still waiting at position ${position}`))
      if (position > 0) app.expectReport(kind)
      app.run(kind, async () => {
        const release = await acquire(app.client, { ...app.reporting(kind), ttlMs: TTL_MS, signal: app.signal })
        isGranted = true
        if (grants++ !== position)
          app.violate(`lost its ${kind}: it joined as ${position}, and was granted as ${grants - 1}`)
        await app.sleep(Infinity, world.calm)
        await app.sleep(100)
        while ((await app.attempt(kind, () => release().then(() => true))) === undefined) await app.sleep(250)
      })
      await world.cluster.settled()
      if (position === 0) await joinAndAbort(app, kind)
    }
  }
}

/** Adds a waiter that gives up during the faults. If its entry remains, it blocks everybody behind it. */
async function joinAndAbort(app: Application, kind: string): Promise<void> {
  const impatience = new AbortController()
  const options = { ...app.reporting(`aborted ${kind}`), ttlMs: TTL_MS, signal: impatience.signal }
  app.run(kind, async () => {
    await QUEUES[kind]!(app.client, options).then(
      () => app.violate(`was granted its ${kind} after an abort`),
      (error: unknown) => {
        if (!(error instanceof ClientError) || error.code !== 'ABORTED') throw error
      },
    )
  })
  void app.sleep(app.prng.below(20_000), app.world.calm).then(() => impatience.abort())
  await app.world.cluster.settled()
}
