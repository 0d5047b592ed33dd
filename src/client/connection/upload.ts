// A large request, whose progress is invisible to the client. Once it has connected, other requests may wait behind it,
// so its transfer time is added to every default timeout. A copy would be expensive, so the client asks whether its
// node is alive before it hedges.
import { Attempt } from './attempt.ts'
import type { CallContext } from './call-context.ts'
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
  #timer: { cancel(): void } | undefined
  #probe: Attempt | undefined

  /** Call `end` when the call has ended. */
  constructor(context: CallContext, bytes: number) {
    this.#context = context
    this.bytes = bytes
    context.timing.uploads.add(this)
  }

  get hasConnected(): boolean {
    return this.attempts.some(({ hasConnected }) => hasConnected)
  }

  /** Sends the probe early enough for its response to arrive before the call would hedge. */
  probeBefore(hedgeMs: number): void {
    this.#timer = this.#context.clock.after(hedgeMs / 4, () => void this.#sendProbe())
  }

  async #sendProbe(): Promise<void> {
    this.#probe = new Attempt(this.#context, this.attempts.at(-1)!.endpoint, { isProbe: true })
    // Without a response, the request is sent again at the usual time.
    const response = await this.#probe.send(PROBE).catch(() => undefined)
    this.isNodeAlive = response !== undefined && nodeHeaders(response)?.leaderName !== undefined
  }

  end(): void {
    this.#timer?.cancel()
    this.#probe?.cancellation.cancel()
    this.#context.timing.uploads.delete(this)
  }
}
