// Streams a backup from one node. An interrupted backup cannot resume on another node, because each node produces
// different bytes.
import { problem, ResponseError } from '../network/responses.ts'
import type { AttemptFailure } from '../network/responses.ts'
import { failureOf, recordResponseHeaders } from '../network/call.ts'
import type { ClientCore } from '../core.ts'
import type { Endpoint } from '../network/endpoints.ts'
import type { CallOptions } from '../values/options.ts'
import { pause } from '../network/pause.ts'
import { decide, isEndpointDown, backoffMs } from '../network/retry-policy.ts'
import { connect, firstBytes, StreamLifetime, streamError, withTimeout } from '../network/streams.ts'
import { Cancellation } from '../network/transport.ts'
import type { TransportStream } from '../network/transport.ts'

/** The node first copies its state, which can take a while on a slow disk. */
const SILENCE_MS_MAX = 60_000

/** Tries each node until one starts streaming. Throws if the connection breaks after that. */
export async function* readBackup(core: ClientCore, options: CallOptions): AsyncGenerator<Uint8Array, void> {
  const cancellation = new Cancellation()
  const end = new StreamLifetime(core, options.signal)
  const unlisten = core.context.abortListeners.add(end.signal, () => cancellation.cancel())
  let stream: TransportStream | undefined
  try {
    end.check('backup')
    stream = await begin(core, { ...options, signal: end.signal }, cancellation)
    const chunks = stream.body[Symbol.asyncIterator]()
    for (;;) {
      const chunk = await withTimeout(core, cancellation, SILENCE_MS_MAX, () => chunks.next())
      if (chunk.done === true) return
      yield chunk.value
    }
  } catch (error) {
    end.check('backup')
    throw streamError('backup', failureOf(error, undefined))
  } finally {
    unlisten()
    end.leave()
    stream?.close()
    cancellation.cancel()
  }
}

async function begin(core: ClientCore, options: CallOptions, cancellation: Cancellation): Promise<TransportStream> {
  const { context } = core
  const { clock, endpoints, prng } = context
  const { timeoutMs = core.timeoutMs } = options
  const deadlineMs = clock.now() + timeoutMs
  const tried = new Set<Endpoint>()
  for (let pauses = 0; ;) {
    const endpoint = endpoints.choose({ wantsLeader: false, tried, nowMs: clock.now() })
    let failure: AttemptFailure
    try {
      return await connected(core, endpoint, cancellation, timeoutMs)
    } catch (error) {
      failure = failureOf(error, undefined)
      if (isEndpointDown(failure.kind)) endpoints.down(endpoint, clock.now(), failure.message)
      const decision = decide('read', failure.kind, failure.outcome)
      if (options.signal?.aborted === true || decision === 'fail' || clock.now() >= deadlineMs) throw error
      tried.add(endpoint)
      if (decision === 'elsewhere' && endpoints.hasUntried(tried, clock.now())) continue
    }
    tried.clear()
    await pause(context, backoffMs(pauses++, failure.retryAfterMs ?? 0, prng), options.signal)
  }
}

async function connected(
  core: ClientCore,
  endpoint: Endpoint,
  cancellation: Cancellation,
  timeoutMs: number,
): Promise<TransportStream> {
  const request = { name: 'backup', path: '/v1/backup', query: () => [`timeout=${timeoutMs}ms`] }
  const stream = await withTimeout(core, cancellation, SILENCE_MS_MAX, () =>
    connect(core, request, endpoint, cancellation),
  )
  recordResponseHeaders(core.context, endpoint, stream)
  const { status, headers, body } = stream
  if (status !== 200) throw new ResponseError(problem({ status, headers, body: await firstBytes(body) }))
  core.context.endpoints.up(endpoint)
  return stream
}
