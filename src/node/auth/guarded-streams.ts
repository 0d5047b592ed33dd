// What a client reads for a long time: it ends when the client loses its permission.
import type { QuorateError } from '../../api/errors.ts'
import type { EntryStream, StateCopy, WatchHandle, WatchSink } from '../facade.ts'

/** By the permissions of this moment. */
type Refusal = () => QuorateError | undefined

export const checkedEntries = (stream: EntryStream, refusalNow: Refusal): EntryStream => ({
  revision: stream.revision,
  stalenessMs: stream.stalenessMs,
  listedRevision: stream.listedRevision,
  next: () => {
    const refusal = refusalNow()
    return refusal === undefined ? stream.next() : Promise.reject(refusal)
  },
  mark: () => stream.mark(),
  close: () => stream.close(),
})

export const checkedCopy = (copy: StateCopy, refusalNow: Refusal): StateCopy => ({
  ...copy,
  async *chunks() {
    for await (const chunk of copy.chunks()) {
      const refusal = refusalNow()
      if (refusal !== undefined) throw refusal
      yield chunk
    }
  },
})

/** Tells when the node ends the watch. */
export const endingWith = (leave: (error?: QuorateError) => void, sink: WatchSink): WatchSink => ({
  onInitial: (items) => sink.onInitial(items),
  onSync: (revision) => sink.onSync(revision),
  onEvents: (revision, events) => sink.onEvents(revision, events),
  onProgress: (revision) => sink.onProgress(revision),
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

/** Tells when the client ends the watch, which may not have begun. */
export const leavingWith = (leave: () => void, begun: () => WatchHandle | undefined): WatchHandle => ({
  resume: () => begun()?.resume(),
  report: () => begun()?.report(),
  cancel: () => {
    leave()
    begun()?.cancel()
  },
})
