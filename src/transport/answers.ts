// The server side of forward and discovery connections. It passes forwarded commands and control requests to the
// driver, and sends back the responses.
import { assert, AssertionError } from '../lib/assert.ts'
import type { ForwardAnswer, PeerHello } from '../node/ports.ts'
import type { Connection, FrameHandler } from './connection.ts'
import { messageOf } from './environment.ts'
import type { Environment } from './environment.ts'
import { FRAME } from './frame.ts'
import type { Frame, OutgoingFrame } from './frame.ts'
import {
  decodeControl,
  decodeForward,
  encodeControlAnswer,
  encodeForwardAnswer,
  encodeJson,
  isControlKind,
  refuseFrame,
} from './link-codec.ts'

const CONTROL_ERROR_LENGTH_MAX = 1_024

export class Answers implements FrameHandler {
  readonly #environment: Environment
  readonly #connection: Connection
  readonly #peer: PeerHello
  readonly #isIntroduction: boolean
  /** The number of pending control requests. */
  #controls = 0

  /** A peer on a discovery connection has not been admitted, so it may send only the `introduce` request. */
  constructor(environment: Environment, connection: Connection, peer: PeerHello, isIntroduction = false) {
    this.#environment = environment
    this.#connection = connection
    this.#peer = peer
    this.#isIntroduction = isIntroduction
  }

  onFrame(frame: Frame): void {
    if (frame.type === FRAME.forward && !this.#isIntroduction) this.#onForward(frame)
    else if (frame.type === FRAME.control) this.#onControl(frame)
    else refuseFrame(frame, 'forward')
  }

  /** Requests that the driver has already received continue, but their responses are dropped. */
  onClose(): void {}

  #onForward(frame: Frame): void {
    const { counters, handlers } = this.#environment
    const { request, number, commands, term } = decodeForward(frame)
    let isAnswered = false
    counters.add('forwards_received')
    const reply = (answer: ForwardAnswer): void => {
      assert(!isAnswered, `forward ${number} of ${this.#peer.name} was answered twice`)
      isAnswered = true
      assert(
        answer.kind === 'proposed' || answer.kind === 'not-proposed',
        `a forward can be answered proposed or not-proposed, not ${answer.kind}`,
      )
      this.#reply(encodeForwardAnswer(request, answer))
    }
    handlers.onForward(this.#peer, number, commands, reply, term)
  }

  #onControl(frame: Frame): void {
    const { limits, counters } = this.#environment
    const { request, kind, body } = decodeControl(frame, limits.controlBytesMax)
    counters.add('controls_received')
    if (this.#controls < limits.controlsMax) void this.#answer(request, kind, body)
    else this.#reply(encodeControlAnswer(request, false, encodeJson('too many control requests are pending')))
  }

  async #answer(request: number, kind: string, body: unknown): Promise<void> {
    this.#controls++
    try {
      this.#reply(encodeControlAnswer(request, true, await this.#ask(kind, body)))
    } catch (error) {
      if (error instanceof AssertionError) throw error
      const text = messageOf(error).slice(0, CONTROL_ERROR_LENGTH_MAX)
      this.#reply(encodeControlAnswer(request, false, encodeJson(text)))
    } finally {
      this.#controls--
    }
  }

  async #ask(kind: string, body: unknown): Promise<Buffer> {
    const { limits, handlers } = this.#environment
    if (!isControlKind(kind) || (kind === 'introduce') !== this.#isIntroduction)
      throw new Error(`this node does not know the control request "${kind}"`)
    const json = encodeJson(await handlers.onControl(this.#peer, kind, body))
    if (json.length > limits.controlBytesMax)
      throw new Error(`the response has ${json.length} bytes, the limit is ${limits.controlBytesMax}`)
    return json
  }

  /**
   * Responses are small and bounded by the peer's pending requests, so a full queue means that the peer is not reading.
   * It is then disconnected.
   */
  #reply(frame: OutgoingFrame): void {
    const connection = this.#connection
    const { limits, counters } = this.#environment
    if (!connection.isOpen) counters.add('late_answers')
    else if (connection.queuedBytes > limits.queueBytesMax) connection.close('the peer does not read its responses')
    else connection.send(frame)
  }
}
