// One connection between two nodes: handshake, framing, keepalives and closing. Both caller and callee use it, on all
// channels. A `FrameHandler` interprets the frames.
import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { assert, AssertionError } from '../lib/assert.ts'
import { DecodeError } from '../lib/bytes.ts'
import { containEvents } from '../lib/contain.ts'
import type { Clock, Timer } from '../node/ports.ts'
import type { Counters } from './counters.ts'
import { encodeFrame, FRAME, PeerFrameReader, MAGIC, type Frame, type FrameType, type OutgoingFrame } from './frame.ts'
import type { Handshake, HandshakeOutcome, HandshakeProgress } from './handshake.ts'
import type { TransportLimits } from './limits.ts'
import { OutgoingQueue } from './outgoing-queue.ts'
import type { PingSchedule } from './pings.ts'

export type AcceptedHandshake = Extract<HandshakeOutcome, { kind: 'accepted' }>
export type RejectedHandshake = Extract<HandshakeOutcome, { kind: 'refused' }>

/** Receives the frames and the close event of an established connection. */
export interface FrameHandler {
  /** Throws a DecodeError for invalid data, which closes the connection. */
  onFrame(frame: Frame): void
  onClose(reason: string): void
}

export interface PeerConnectionOptions {
  readonly limits: TransportLimits
  readonly clock: Clock
  readonly counters: Counters
  readonly pings: PingSchedule
  makeHandshake(send: (frame: OutgoingFrame) => void): Handshake
  onAccepted(accepted: AcceptedHandshake): FrameHandler
  /** Called instead of `onAccepted` if the handshake is rejected. The connection then closes. */
  onRejected(rejected: RejectedHandshake): void
  /** Called if the connection is lost, receives invalid data or times out before the handshake completes. */
  onFailed(reason: string): void
  /** Called when invalid data is received, before `onFailed` or the handler's `onClose`. */
  onCorrupt(reason: string): void
  /** Called for each frame of the handshake, before it is processed. */
  onHandshakeFrame?(): void
  /** Called while a large append, forward or snapshot chunk is arriving, at most once per `trafficMs`. */
  onTraffic?(): void
}

const ALIVE = encodeFrame(FRAME.alive, Buffer.alloc(0))
const BULK_FRAMES = new Set<FrameType | undefined>([FRAME.appendEntries, FRAME.forward, FRAME.snapshotChunk])

export class PeerConnection {
  readonly #socket: Socket
  readonly #options: PeerConnectionOptions
  readonly #reader: PeerFrameReader
  readonly #queue: OutgoingQueue
  #handshake: Handshake | undefined
  #handler: FrameHandler | undefined
  #isOpen = true
  /**
   * True while closing after a rejection. Incoming data is read and discarded, because unread data would reset the
   * connection and lose the last frame.
   */
  #isClosing = false
  #isPaused = false
  /** True while the handshake waits for this node to record the peer on disk (see `PeerHandlers.admit`). */
  #isAdmitting = false
  #receivedAtMs: number
  #trafficAtMs = -Infinity
  #handshakeSentAtMs = -Infinity
  #handshakeRoundTripMs = Infinity
  #error: string | undefined
  #timer: Timer | undefined
  #keptAliveAtMs = -Infinity
  /** Whether a frame was sent in or after the last call of `keepAlive`. */
  #hasSent = false
  /** Resolves when the socket is closed. */
  readonly closed: Promise<void>

  /** `socket` must be connected. */
  constructor(socket: Socket, options: PeerConnectionOptions) {
    const { limits, clock } = options
    this.#socket = socket
    this.#options = options
    this.#receivedAtMs = clock.now()
    this.#reader = new PeerFrameReader(limits.handshakeBytesMax)
    this.#queue = new OutgoingQueue({ socket, writeBytesMax: limits.writeBytesMax })
    containEvents(socket, this.#onFault)
    socket.setNoDelay(true)
    socket.setKeepAlive(true)
    socket.on('data', (chunk: Buffer) => this.#received(chunk))
    socket.on('error', (error) => {
      this.#error = error.message
    })
    this.closed = new Promise((resolve) => {
      socket.on('close', () => {
        this.close(this.#error ?? 'the peer closed the connection')
        resolve()
      })
    })
    this.#watchHandshake()
    this.#queue.push({ chunks: [MAGIC], bytes: MAGIC.length, isStarted: false })
    this.#handshake = options.makeHandshake((frame) => {
      this.#handshakeSentAtMs = clock.now()
      this.#watchHandshake()
      this.#queue.push(frame)
    })
  }

  get isOpen(): boolean {
    return this.#isOpen && !this.#isClosing
  }

  get isEncrypted(): boolean {
    return this.#socket instanceof TLSSocket
  }

  get queuedBytes(): number {
    return this.#queue.bytes
  }

  /** The fastest exchange of the handshake. There are two, so a single pause or disk write does not raise it. */
  get handshakeRoundTripMs(): number {
    return this.#handshakeRoundTripMs
  }

  /** The caller must bound the queue, using `queuedBytes` or `room`. */
  send(frame: OutgoingFrame): void {
    if (frame.bytes > this.#options.limits.frameBytesMax)
      assert(false, `a frame of ${frame.bytes} bytes is too large to send`)
    if (!this.isOpen) return
    this.#options.counters.add('sent_bytes', frame.bytes)
    this.#options.pings.noteBytes(frame.bytes)
    this.#hasSent = true
    this.#queue.push(frame)
  }

  /**
   * Returns undefined if fewer than `bytes` are queued. Otherwise returns a promise that resolves when the queue drops
   * below `bytes` or the connection closes.
   */
  room(bytes: number): Promise<void> | undefined {
    return this.#queue.room(bytes)
  }

  /** Stops reading, so that TCP applies backpressure to the sender. Suspends the silence timeout. */
  pause(): void {
    this.#isPaused = true
    this.#socket.pause()
  }

  resume(): void {
    this.#isPaused = false
    this.#noteReceived()
    this.#socket.resume()
  }

  /** Closes the connection immediately and discards queued frames. Repeated calls have no effect. */
  close(reason: string): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#timer?.cancel()
    this.#options.pings.remove(this)
    this.#queue.close()
    this.#socket.destroy()
    if (this.#isClosing) return
    if (this.#handshake !== undefined) {
      this.#handshake = undefined
      this.#options.onFailed(reason)
    } else {
      this.#handler?.onClose(reason)
    }
  }

  /** An unexpected exception closes only this connection. Failed assertions remain fatal. */
  readonly #onFault = (error: unknown): void => {
    if (error instanceof AssertionError) throw error
    const reason = `internal error: ${error instanceof Error ? error.stack : String(error)}`
    this.#options.onCorrupt(reason)
    this.close(reason)
  }

  #received(chunk: Buffer): void {
    this.#noteReceived()
    if (!this.isOpen) return
    this.#options.counters.add('received_bytes', chunk.length)
    this.#options.pings.noteBytes(chunk.length)
    try {
      this.#reader.push(chunk, (frame) => {
        this.#dispatch(frame)
        return this.isOpen
      })
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      this.#options.counters.add('corrupt_streams')
      this.#options.onCorrupt(error.message)
      this.close(error.message)
    }
    if (BULK_FRAMES.has(this.#reader.partialType)) this.#noteTraffic()
  }

  #noteTraffic(): void {
    if (!this.isOpen || this.#receivedAtMs - this.#trafficAtMs < this.#options.limits.trafficMs) return
    this.#trafficAtMs = this.#receivedAtMs
    this.#options.onTraffic?.()
  }

  #dispatch(frame: Frame): void {
    if (this.#handshake !== undefined) {
      this.#continueHandshake(this.#handshake, frame)
    } else if (frame.type === FRAME.alive) {
      if (frame.header.length + frame.body.length > 0) throw new DecodeError('an alive frame must be empty')
    } else {
      this.#handler?.onFrame(frame)
    }
  }

  /**
   * Restarts the timeout for the next step. An admission that outlasts it is still recorded, so a later attempt does
   * not wait for the disk again.
   */
  #watchHandshake(): void {
    const { clock, limits } = this.#options
    // An admission may finish after the connection has closed.
    if (!this.#isOpen) return
    this.#timer?.cancel()
    const timer = clock.after(limits.handshakeMsMax, () => {
      // Defer the check, so that any unread data in the socket is processed first.
      clock.soon(() => {
        if (this.#timer !== timer || this.#handshake === undefined) return
        const cause = this.#isAdmitting ? ", because the disk of this node has not recorded the peer's start yet" : ''
        this.close(`no handshake within ${limits.handshakeMsMax} ms${cause}`)
      })
    })
    this.#timer = timer
  }

  #continueHandshake(handshake: Handshake, frame: Frame): void {
    if (this.#isAdmitting) throw new DecodeError('a handshake frame arrived while the previous one was being processed')
    this.#handshakeRoundTripMs = Math.min(this.#handshakeRoundTripMs, this.#receivedAtMs - this.#handshakeSentAtMs)
    this.#options.onHandshakeFrame?.()
    const progress = handshake.receive(frame)
    if (!(progress instanceof Promise)) {
      if (progress !== undefined) this.#conclude(progress)
      return
    }
    this.#awaitAdmission(progress).catch(this.#onFault)
  }

  async #awaitAdmission(progress: Promise<HandshakeProgress>): Promise<void> {
    this.#isAdmitting = true
    const outcome = await progress
    this.#isAdmitting = false
    // The connection may have been closed meanwhile.
    if (outcome !== undefined && this.#handshake !== undefined) this.#conclude(outcome)
  }

  #conclude(outcome: HandshakeOutcome): void {
    const { limits } = this.#options
    this.#handshake = undefined
    this.#timer?.cancel()
    if (outcome.kind === 'refused') {
      this.#closeAfterLastFrame()
      this.#options.onRejected(outcome)
      return
    }
    this.#reader.setBytesMax(limits.frameBytesMax)
    this.#options.pings.add(this)
    this.#handler = this.#options.onAccepted(outcome)
    // `onAccepted` may have closed the connection before it returned the handler.
    if (!this.#isOpen) this.#handler.onClose('closed')
  }

  /** Closes the connection once the queued frames have been sent. */
  #closeAfterLastFrame(): void {
    const { limits, clock } = this.#options
    this.#isClosing = true
    const end = (): void => {
      if (this.#isOpen) this.#socket.end()
    }
    const drained = this.#queue.room(1)
    if (drained === undefined) end()
    else void drained.then(end)
    this.#timer = clock.after(limits.lastFrameMsMax, () => this.close('the handshake was rejected'))
  }

  /** Only received data proves that the peer is alive, because the kernel also accepts writes to a dead host. */
  #noteReceived(): void {
    this.#receivedAtMs = this.#options.clock.now()
  }

  /** Sends a keepalive after an interval without a frame, and checks for silence. Called by the ping schedule. */
  keepAlive(): void {
    const { clock, limits } = this.#options
    const nowMs = clock.now()
    const wasStalled = nowMs - this.#keptAliveAtMs > 2 * limits.aliveMs
    const isDue = (wasStalled || !this.#hasSent) && this.#queue.bytes === 0
    if (isDue) this.#queue.push({ ...ALIVE })
    this.#hasSent = isDue
    // The silence may be this process's own.
    if (wasStalled) this.#noteReceived()
    this.#keptAliveAtMs = nowMs
    // Defer the check, so that any unread data in the socket is processed first.
    if (this.#isSilent()) clock.soon(() => this.#closeIfSilent())
  }

  #isSilent(): boolean {
    return !this.#isPaused && this.#options.clock.now() - this.#receivedAtMs >= this.#options.limits.silenceMsMax
  }

  #closeIfSilent(): void {
    if (!this.#isOpen || !this.#isSilent()) return
    this.#options.counters.add('silent_connections')
    this.close(`nothing received for ${this.#options.limits.silenceMsMax} ms`)
  }
}
