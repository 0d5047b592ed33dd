// A large request, whose progress is invisible to the client. Once it has connected, other requests may wait behind it,
// so its transfer time is added to every default timeout. A copy would be expensive, so the client asks whether its
// node is alive before it hedges.
import { Attempt } from './attempt.ts'
import type { CallContext } from './call-context.ts'
import type { Endpoint } from './endpoints.ts'
import { nodeHeaders } from './responses.ts'
import type { TimedUpload } from './timing.ts'

const PROBE = {
  method: 'GET',
  path: '/version',
  query: [],
  headers: {},
  body: undefined,
  isApart: true,
  avoidsIdleConnection: true,
} as const

export class Upload implements TimedUpload {
  readonly bytes: number
  readonly attempts: Attempt[] = []
  /** The node has responded to the probe, and has a leader. */
  isNodeAlive = false
  readonly #context: CallContext
  #probe: Attempt | undefined

  /** Call `end` when the call has ended. */
  constructor(context: CallContext, bytes: number) {
    this.#context = context
    this.bytes = bytes
    context.timing.uploadStarted(this)
  }

  get hasConnected(): boolean {
    return this.attempts.some(({ hasConnected }) => hasConnected)
  }

  get hasProbed(): boolean {
    return this.#probe !== undefined
  }

  async probe(endpoint: Endpoint): Promise<void> {
    this.#probe = new Attempt(this.#context, endpoint, { isProbe: true })
    // Without a response, the request is sent again at the usual time.
    const response = await this.#probe.send(PROBE).catch(() => undefined)
    this.isNodeAlive = response !== undefined && nodeHeaders(response)?.leaderName !== undefined
  }

  cancelProbe(): void {
    this.#probe?.cancellation.cancel()
  }

  end(): void {
    this.#context.timing.uploadEnded(this)
  }
}
