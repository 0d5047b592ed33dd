// The objects that an application keeps across a restore, and changes between the backup and the restore.
import { ClientError } from '../../../src/client/index.ts'
import type { Application } from './application.ts'

/** It outlasts the restore, so that expiry cannot do the client's work. */
const TTL_MS = 15_000

/** Runs before the backup, and resolves with what runs after it. */
type Survivor = (app: Application) => Promise<() => Promise<void>>

const optionsOf = (app: Application, kind: string) => ({ ...app.reporting(kind), ttlMs: TTL_MS, signal: app.signal })

/** Locks, leaderships and permits are lost, whether or not the backup has them. */
const grants: Survivor = async (app) => {
  const acquire = async (when: string): Promise<void> => {
    const name = `${app.name} ${when}`
    const kind = `grant from ${when} the backup`
    const held = [
      await app.client.lock(name, optionsOf(app, kind)),
      await app.client.election(name).campaign('', optionsOf(app, kind)),
      await app.client.readWriteLock(name).write(optionsOf(app, kind)),
      await app.client.semaphore(`permits of ${name}`, 1).acquire(optionsOf(app, kind)),
    ]
    // They are never released, so one that was taken again would leave a lease at the end of the run.
    app.probes.set(kind, () => (held.every(({ signal }) => signal.aborted) ? undefined : 'is not reported as lost'))
  }
  await acquire('before')
  return () => acquire('after')
}

/** The backup has the lease of the registration, but an earlier value. */
const updatedRegistration: Survivor = async (app) => {
  const [kind, key] = ['updated registration', `updated/${app.name}`]
  const registration = app.client.keepRegistered(key, 'old', optionsOf(app, kind))
  await registration.ready
  app.probes.set(kind, ({ values }) => (values.get(key) === 'new' ? undefined : `has the value ${values.get(key)}`))
  return () => registration.update('new')
}

/** In the backup, the key belongs to someone else. */
const displacedRegistration: Survivor = async (app) => {
  const [kind, key] = ['displaced registration', `displaced/${app.name}`]
  await app.client.put(key, 'other')
  return async () => {
    const registration = app.client.keepRegistered(key, app.name, optionsOf(app, kind))
    await registration.ready
    app.probes.set(kind, ({ values }) =>
      values.get(key) === 'other' && !registration.isRegistered ? undefined : 'has taken over the key',
    )
  }
}

/** The backup has the holder of a permit, but not the waiter behind it. */
const lateWaiter: Survivor = async (app) => {
  const kind = 'late waiter'
  const acquire = () => app.client.semaphore(`late/${app.name}`, 1).acquire(optionsOf(app, kind))
  const first = await acquire()
  app.probes.set(kind, () => 'is still waiting')
  app.run(kind, async () => {
    await app.sleep(Infinity, app.world.calm)
    await app.attempt(kind, () => first.release())
  })
  return () => {
    app.run(kind, async () => {
      const second = await acquire()
      app.probes.set(kind, () => undefined)
      await app.attempt(kind, () => second.release())
    })
    return app.sleep(100)
  }
}

const plainWatch: Survivor = async (app) => {
  const kind = 'plain watch'
  const watcher = app.client.watch({ ...app.reporting(kind), key: 'unchanged', initial: true, signal: app.signal })
  await watcher.next()
  app.probes.set(kind, () => 'has not ended with COMPACTED')
  app.run(kind, async () => {
    await watcher.next().catch((error: unknown) => {
      if (!(error instanceof ClientError) || error.code !== 'COMPACTED') throw error
      app.probes.set(kind, () => undefined)
    })
  })
  return () => Promise.resolve()
}

export const SURVIVORS = [grants, updatedRegistration, displacedRegistration, lateWaiter, plainWatch]
