// The objects that follow the store: watches, mirrors, settings, observers, unstorage watches and connection events.
import { quorateDriver } from '../../../src/client/adapters/unstorage.ts'
import { ClientError, type Entry, type WatchEvent, type Watcher } from '../../../src/client/index.ts'
import { ListenerError, type Application } from './application.ts'
import { currentClaim } from './auditor.ts'
import { DATA, ELECTION, TICK, differenceFrom } from './referee.ts'

/** Once it has listed the entries, a watch may end only with COMPACTED. */
function watch(app: Application): void {
  const entries = new Map<string, Entry>()
  const apply = (event: Exclude<WatchEvent, { kind: 'sync' }>): void => {
    if (event.kind === 'put') entries.set(event.keyText, event.entry)
    else entries.delete(event.keyText)
  }
  const list = async (watcher: Watcher): Promise<boolean> => {
    for (;;) {
      const { value: event } = await watcher.next()
      if (event === undefined || event.kind === 'sync') return event !== undefined
      apply(event)
    }
  }
  app.probes.set('watch', (state) => differenceFrom(state, DATA, entries))
  app.loop('watch', async () => {
    const options = { ...app.reporting('watch'), signal: app.signal }
    const watcher = app.client.watch({ ...options, prefix: DATA, initial: true, prev: true })
    app.onClose(() => watcher.close())
    entries.clear()
    try {
      if ((await app.attempt('watch', () => list(watcher))) !== true) return
      app.expectReport('watch')
      for await (const event of watcher) {
        if (event.kind === 'sync' || event.previous?.revision !== entries.get(event.keyText)?.revision)
          app.violate(`missed or repeated a change before revision ${event.revision}`)
        else apply(event)
      }
      if (app.isRunning) app.violate('saw its watch end without an error')
    } catch (error) {
      if (!(error instanceof ClientError) || error.code !== 'COMPACTED') throw error
      app.outageProbes.delete('watch')
    }
  })
}

/** Returns a listener that sometimes throws or rejects. Its object must continue. */
const faultyListener = (app: Application) => (): Promise<never> | undefined => {
  if (!app.prng.chance(1, 20)) return undefined
  if (app.prng.chance(1, 2)) throw new ListenerError('a listener failed')
  return Promise.reject(new ListenerError('an async listener failed'))
}

function mirror(app: Application): void {
  const waitForCluster = app.prng.chance(1, 2)
  app.probes.set('mirror', () => 'is not ready')
  app.loop('mirror', async () => {
    const copy = app.client.mirror(DATA, {
      ...app.reporting('mirror'),
      ...(waitForCluster && { waitForCluster }),
      signal: app.signal,
    })
    app.onClose(() => copy.close())
    copy.onChange(faultyListener(app))
    const load = () => copy.ready.then(() => true)
    if ((await (waitForCluster ? load() : app.attempt('mirror', load))) === undefined) return
    app.probes.set('mirror', (state) => (copy.isCurrent ? differenceFrom(state, DATA, copy) : `is ${copy.state}`))
    app.claims.set(
      'mirror',
      currentClaim(copy, () => Number(copy.get(TICK)?.text() ?? 0)),
    )
    app.expectReport('mirror', () => copy.isCurrent)
    await copy.ended
    if (app.isRunning) app.violate('saw its mirror end')
  })
}

function settings(app: Application): void {
  const fallbackToDefaults = app.prng.chance(1, 2)
  const options = { ...app.reporting('settings'), fallbackToDefaults, ignoreUnknownKeys: true, signal: app.signal }
  const open = () => app.client.settings(DATA, { tick: 0 }, options)
  app.probes.set('settings', () => 'is not open')
  app.loop('settings', async () => {
    const live = await (fallbackToDefaults ? open() : app.attempt('settings', open))
    if (live === undefined) return
    app.onClose(() => live.close())
    app.claims.set(
      'settings',
      currentClaim(live, () => live.values.tick),
    )
    app.expectReport('settings', () => live.isCurrent)
    live.onChange(faultyListener(app))
    app.probes.set('settings', ({ values }) => {
      if (!live.isCurrent) return 'is not current'
      return String(live.values.tick) === values.get(TICK) ? undefined : `is at tick ${live.values.tick}`
    })
    await app.sleep(Infinity)
  })
}

/** Once it has yielded, an observer ends only with its application, and it never returns to an earlier leader. */
function observer(app: Application): void {
  app.probes.set('observer', () => 'has not yielded')
  app.loop('observer', async () => {
    const leaders = app.client.election(ELECTION).observe({ ...app.reporting('observer'), signal: app.signal })
    let highest = 0
    for (let next = await app.attempt('observer', () => leaders.next()); next; next = await leaders.next()) {
      if (next.done) return app.isRunning ? app.violate('saw its observer end') : undefined
      const token = next.value?.token
      if (token !== undefined && token < highest) app.violate(`observed token ${token} after ${highest}`)
      app.expectReport('observer')
      highest = token ?? highest
      app.probes.set('observer', ({ electionToken }) =>
        token === electionToken ? undefined : `shows token ${token} instead of ${electionToken}`,
      )
    }
  })
}

function unstorage(app: Application): void {
  const onError = app.reporting('unstorage').onProblem
  const driver = quorateDriver({ client: app.client, prefix: DATA, onError })
  let notifiedAtMs = -1
  const listener = (_event: string, key: string): void => {
    if (DATA + key === TICK) notifiedAtMs = app.world.nowMs
  }
  app.probes.set('unstorage', ({ changedAtMs }) => (notifiedAtMs >= changedAtMs ? undefined : 'missed the last change'))
  app.loop('unstorage', async () => {
    const unwatch = await app.attempt('unstorage', () => driver.watch(listener))
    if (unwatch === undefined) return
    app.expectReport('unstorage')
    await app.sleep(Infinity)
    // The driver takes no signal. A closed client must end the watch without this call.
    if (app.signal.aborted) await unwatch()
  })
}

function events(app: Application): void {
  const told = { isConnected: false, leaderName: undefined as string | undefined }
  app.client
    .on('connect', () => (told.isConnected = true))
    .on('disconnect', () => (told.isConnected = false))
    .on('leader', ({ name }) => (told.leaderName = name))
  app.outageProbes.set('events', () => told.leaderName && `still names the leader ${told.leaderName}`)
  app.probes.set('events', ({ leaderName }) =>
    told.isConnected && told.leaderName === leaderName ? undefined : `reported ${JSON.stringify(told)} last`,
  )
}

export const FOLLOWERS = [watch, mirror, settings, observer, unstorage, events]
