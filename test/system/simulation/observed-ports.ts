// Wraps the ports of a simulated node, to report each call to the observer and to count situations.
import type { Logger, RaftStorage, StateStorage, StateStore, TimeStore } from '../../../src/node/ports.ts'
import type { EntryId, LogEntry } from '../../../src/raft/index.ts'
import type { Backlog } from './backlog.ts'
import type { Disk } from './disk.ts'
import type { Host } from './host.ts'
import { IndexChecker } from './index-checker.ts'
import type { RaftRules } from './raft-rules.ts'
import type { Observer } from './observer.ts'
import type { Situations } from './situations.ts'
import type { World } from './world.ts'

/** More than all clients can write at once, as the table counts it. */
const ENTRY_BYTES_MAX = 256 * 1024
/** The pointer index is checked once in this many log entries. Members take turns. */
const INDEX_CHECK_INTERVAL = 4

export interface Watch {
  readonly host: Host
  readonly disk: Disk
  readonly name: string
  readonly world: World
  readonly observer: Observer
  readonly backlog: Backlog
  readonly conduct: RaftRules
  readonly situations: Situations
  /** Of the table in memory; what one entry adds comes on top. */
  readonly tableBytesMax: number
  /** How long the next entry takes to apply. */
  applyMs(): number
  /** An entry is about to be written to the log. */
  onAppending(entry: LogEntry): void
  /** A state is about to stream in. */
  onReceiving(): void
  /** A write that supersedes entries is under way; no longer. */
  onTruncating(isTruncating: boolean): void
  /** A received state is being installed; no longer. */
  onInstalling(isInstalling: boolean): void
}

export function observedLog(watch: Watch, log: RaftStorage): RaftStorage {
  const { host, observer, situations } = watch
  const { index } = host
  return {
    get recovered() {
      return log.recovered
    },
    get firstIndex() {
      return log.firstIndex
    },
    get sizeBytes() {
      return log.sizeBytes
    },
    releaseRecovered: () => log.releaseRecovered(),
    append: async (write) => {
      const isTruncating = observer.onAppending(index, write)
      for (const entry of write.entries) watch.onAppending(entry)
      if (isTruncating) watch.onTruncating(true)
      await log.append(write)
      if (!host.isAlive) return
      if (isTruncating) watch.onTruncating(false)
      observer.onAppended(index, write)
    },
    read: (range) => {
      situations.met('load-from-log')
      return log.read(range)
    },
    compactTo: (marker) => {
      situations.met('log-compaction')
      log.compactTo(marker)
    },
    beginErasure: () => log.beginErasure(),
    finishErasure: () => log.finishErasure(),
    close: () => log.close(),
  }
}

export function observedStates(watch: Watch, states: StateStorage): StateStorage {
  const { host, observer, conduct } = watch
  conduct.onStarted(host.index)
  observeStore(watch, states.current)
  observer.onOpened(host.index, states.current.meta)
  return {
    get current() {
      return states.current
    },
    get pendingMarker() {
      return states.pendingMarker
    },
    get receivedIndex() {
      return states.receivedIndex
    },
    get isWaiting() {
      return states.isWaiting
    },
    get isDistrusted() {
      return states.isDistrusted
    },
    get erasedIndex() {
      return states.erasedIndex
    },
    rewrite: () => states.rewrite(),
    finishErasure: (index) => states.finishErasure(index),
    distrust: (distrust) => states.distrust(distrust),
    receive: async () => {
      watch.onReceiving()
      const receiver = await states.receive()
      return {
        write: (chunk) => receiver.write(chunk),
        abort: () => receiver.abort(),
        finish: async () => {
          const received = await receiver.finish()
          conduct.onReceived(host.index, received.meta.index)
          return received
        },
      }
    },
    install: async (received) => {
      watch.onInstalling(true)
      const store = await states.install(received)
      if (!host.isAlive) return store
      observeStore(watch, store)
      observer.onInstalled(host.index, store.meta)
      return store
    },
    finishInstall: async () => {
      await states.finishInstall()
      if (!host.isAlive) return
      watch.onInstalling(false)
      // Refusals of this turn may have been made before, and leave at its end.
      host.clock.soon(() => observer.onInstallEnded(host.index))
    },
  }
}

/** Changes the store's own methods instead of wrapping it: apply calls them often. */
function observeStore(watch: Watch, store: StateStore): void {
  const { host, name, world, observer, conduct, situations, tableBytesMax } = watch
  const { index } = host
  const put = store.put.bind(store)
  const commitEntry = store.commitEntry.bind(store)
  const room = store.room.bind(store)
  const firstTimers = store.timers.first.bind(store.timers)
  const indexChecker = new IndexChecker(store, watch.disk, situations)
  let { compactRevision } = store.meta
  let delayedIndex = -1
  // The applier asks for room before each entry, and again after it has waited.
  store.room = () => {
    const delayMs = delayedIndex === store.meta.index ? 0 : watch.applyMs()
    if (delayMs === 0) return room()
    delayedIndex = store.meta.index
    return new Promise((resolve) => void world.after(delayMs, () => host.input(resolve)))
  }
  const scan: typeof firstTimers = (max) => {
    world.after(0, () => observer.oracle.ttls.onScan(name))
    return firstTimers(max)
  }
  // A scan for one timer only refreshes the node's next expiry.
  store.timers.first = (max) => (max === 1 ? scan(max) : watch.backlog.delay(host, () => scan(max)))
  store.put = (change) => {
    observer.onChange(index, change)
    indexChecker.onChange(change)
    put(change)
  }
  store.commitEntry = (meta, configuration) => {
    commitEntry(meta, configuration)
    conduct.onApplied(index, meta.index)
    observer.onApplied(index, meta)
    if (meta.compactRevision > compactRevision) situations.met('history-compaction')
    compactRevision = meta.compactRevision
    const { tableBytes } = store.stats()
    if (tableBytes > tableBytesMax + ENTRY_BYTES_MAX)
      world.violate(`${name} holds ${tableBytes} bytes in its table, which is to hold ${tableBytesMax}`)
    if (!host.isAlive || (meta.index + index) % INDEX_CHECK_INTERVAL !== 0) return
    // The call of `stats` above has emptied the change buffer.
    const violation = indexChecker.violation()
    if (violation !== undefined) world.violate(`the index of ${name} is wrong after entry ${meta.index}: ${violation}`)
  }
}

export function observedTimeStore({ name, world, situations }: Watch, store: TimeStore): TimeStore {
  if (store.recovered !== undefined) situations.met('time-recovered')
  return {
    recovered: store.recovered,
    save: (time) => {
      situations.met('time-saved')
      world.note('save-time', name, time.index, time.timeMs)
      return store.save(time)
    },
  }
}

export function notedLogger({ name, world, situations, observer }: Watch): Logger {
  const note = (fields: object, message: string): void => {
    if (message.startsWith('the membership change was withdrawn')) {
      const { index, term } = fields as EntryId
      observer.configurations.onWithdrawn(index, term)
    }
    if (message.startsWith('removed an incomplete write')) situations.met('torn-tail')
    // The oracle has compared all states, so any difference that the members find is a false alarm.
    if (/^The states? of /.test(message)) world.violate(`${name}: ${message}`)
    world.note('log', name, { message })
  }
  const noteComparison = (_fields: unknown, message: string): void => {
    if (message === 'the states of a majority are equal') situations.met('states-compared')
  }
  return { debug: noteComparison, info: note, warn: note, error: note }
}
