// nghttp2 fails a connection with INTERNAL_ERROR when its client cancels more than 1,000 streams in a burst, or more
// than 33 a second. etcd's Go client cancels a stream for every KeepAliveOnce, lock wait and closed watch.
import type { ServerHttp2Session, ServerHttp2Stream } from 'node:http2'

/** Session options that lift the limit. Node.js 20 ignores them. */
export const RESET_LIMITS = { streamResetBurst: 1_000_000, streamResetRate: 1_000_000 }

const CAN_LIFT_LIMIT = Number.parseInt(process.versions.node, 10) >= 22
/** These values are below nghttp2's limits, because a stream emits `close` only some time after its reset. */
const [BURST, PER_MS] = [700, 0.03]

/**
 * If the reset limit cannot be lifted, shuts the session down gracefully before the limit is reached. Calls in progress
 * continue, and the client opens another connection for new calls. Call the returned function when a stream closes.
 */
export function retireBeforeResetLimit(session: ServerHttp2Session): (closed: ServerHttp2Stream) => void {
  let recent = 0
  let countedAtMs = performance.now()
  return (closed) => {
    if (CAN_LIFT_LIMIT || (!closed.aborted && closed.rstCode === 0)) return
    const nowMs = performance.now()
    recent = Math.max(0, recent - (nowMs - countedAtMs) * PER_MS) + 1
    countedAtMs = nowMs
    if (recent > BURST) session.close()
  }
}
