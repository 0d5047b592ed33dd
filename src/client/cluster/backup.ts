// Streams a backup from one node. An interrupted backup cannot resume on another node, because each node produces
// different bytes.
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { ClientCore } from '../core.ts'
import { nodeCheck } from '../connection/health-check.ts'
import { header, isFromNode, unexpected } from '../connection/responses.ts'
import { readChunks } from '../connection/streams.ts'
import { retryUntilTimeout, Supervisor } from '../connection/supervisor.ts'
import type { TransportStream } from '../connection/transport.ts'
import type { CallOptions } from '../options/options.ts'

/** The node first copies its state, which can take a while on a slow disk. */
const SILENCE_MS_MAX = 60_000

/** Tries each node until one starts streaming. Throws if the connection breaks after that. */
export async function* readBackup(core: ClientCore, options: CallOptions): AsyncGenerator<Uint8Array, void> {
  const supervisor = new Supervisor(core, { ...options, name: 'backup' })
  const request = {
    path: '/v1/backup',
    // A rounding error can put the remaining time just above the longest timeout.
    query: [`timeout=${Math.min(Math.ceil(supervisor.newDeadline().leftMs), WIRE_LIMITS.timeoutMsMax)}ms`],
    headMsMax: SILENCE_MS_MAX,
    silenceMsMax: SILENCE_MS_MAX,
    onHead(head: TransportStream) {
      if (!isFromNode(head) && /html|json|text/.test(header(head, 'content-type') ?? ''))
        throw unexpected({ ...head, body: new Uint8Array(0) }, 'the body is not a backup')
      supervisor.markLive()
    },
  }
  async function* attempt(): AsyncGenerator<Uint8Array, void> {
    const { endpoints, readFrom } = core.context
    // A frozen node looks like one that is copying. The backup goes to the node that has passed this check.
    if (endpoints.all.length > 1)
      await supervisor.attempts.send(nodeCheck('backup'), { route: readFrom === 'first' ? 'first' : 'any' })
    yield* readChunks(supervisor, request)
  }
  yield* supervisor.stream(attempt, (failure) => (supervisor.hasBeenLive ? 'end' : retryUntilTimeout(failure)))
}
