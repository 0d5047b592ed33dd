// A large request, whose progress is invisible to the client. It extends the default timeouts while it is in progress.
// A copy would be expensive, so the client asks whether its node is alive before it hedges.
import { Attempt } from './attempt.ts'
import type { CallContext } from './call-context.ts'
import type { Endpoint } from './endpoints.ts'
import { nodeHeaders } from './responses.ts'

const PROBE = {
  method: 'GET',
  path: '/version',
  query: [],
  headers: {},
  body: undefined,
  isApart: true,
  avoidsIdleConnection: true,
} as const

export class Upload {
  /** The node has responded to the probe, and has a leader. */
  isNodeAlive = false
  readonly #context: CallContext
  readonly #bytes: number
  #probe: Attempt | undefined

  /** Call `end` when the call has ended. */
  constructor(context: CallContext, bytes: number) {
    this.#context = context
    this.#bytes = bytes
    context.timing.uploadStarted(bytes)
  }

  get hasProbed(): boolean {
    return this.#probe !== undefined
  }

  async probe(endpoint: Endpoint): Promise<void> {
    this.#probe = new Attempt(this.#context, endpoint, true)
    // Without a response, the request is sent again at the usual time.
    const response = await this.#probe.send(PROBE).catch(() => undefined)
    this.isNodeAlive = response !== undefined && nodeHeaders(response)?.leaderName !== undefined
  }

  cancelProbe(): void {
    this.#probe?.cancellation.cancel()
  }

  end(): void {
    this.#context.timing.uploadEnded(this.#bytes)
  }
}
