// Wrappers for long-running reads, which must stop when the client loses its permission.
import type { QuorateError } from '../../api/errors.ts'
import type { EntryStream, StateCopy, WatchHandle, WatchSink } from '../facade.ts'

/** Returns an error if the client's current permissions no longer allow the read. */
type PermissionCheck = () => QuorateError | undefined

export const checkedEntries = (stream: EntryStream, checkPermission: PermissionCheck): EntryStream => ({
  revision: stream.revision,
  stalenessMs: stream.stalenessMs,
  listedRevision: stream.listedRevision,
  next: () => {
    const rejection = checkPermission()
    return rejection === undefined ? stream.next() : Promise.reject(rejection)
  },
  mark: () => stream.mark(),
  close: () => stream.close(),
})

export const checkedCopy = (copy: StateCopy, checkPermission: PermissionCheck): StateCopy => ({
  ...copy,
  async *chunks() {
    for await (const chunk of copy.chunks()) {
      const rejection = checkPermission()
      if (rejection !== undefined) throw rejection
      yield chunk
    }
  },
})

/** Calls `leave` when the node ends the watch. */
export const sinkWithCleanup = (leave: (error?: QuorateError) => void, sink: WatchSink): WatchSink => ({
  onInitial: (items) => sink.onInitial(items),
  onSync: (revision) => sink.onSync(revision),
  onEvents: (revision, events, isPartial) => sink.onEvents(revision, events, isPartial),
  onProgress: (revision, head) => sink.onProgress(revision, head),
  onCompacted: (revision) => {
    leave()
    sink.onCompacted(revision)
  },
  onLagging: (revision) => {
    leave()
    sink.onLagging(revision)
  },
  onFailure: (error) => {
    leave(error)
    sink.onFailure(error)
  },
})

/** Calls `leave` when the client cancels the watch, which may not have started yet. */
export const handleWithCleanup = (leave: () => void, begun: () => WatchHandle | undefined): WatchHandle => ({
  resume: () => begun()?.resume(),
  report: () => begun()?.report(),
  reached: () => begun()?.reached?.(),
  cancel: () => {
    leave()
    begun()?.cancel()
  },
})
