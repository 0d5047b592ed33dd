// Queues the outgoing messages of a streaming call, over gRPC or the gateway. Sending never waits or fails, because
// events are sent during apply. Unsent messages are charged to the memory budget.
import { ownBytes } from '../../lib/bytes.ts'
import { ENTRY_BYTES, TINY_BYTES } from '../budget/limits.ts'
import type { Reservation } from '../budget/memory-budget.ts'
import { drained, writePieces, type ResponseOutput, type ResponsePieces } from '../budget/output.ts'
import { isLarge } from './large-messages.ts'
import type { ProtoMessage } from './schema.ts'

export interface SendQueueOptions {
  readonly memory: Reservation
  readonly output: ResponseOutput
  readonly type: ProtoMessage<object>
  readonly encodeWhole: (message: object) => Uint8Array
  readonly encodePieces: (message: object) => ResponsePieces
  /** Called when the queue is empty and the output has drained. */
  readonly onDrained: () => void
  readonly onError: (error: unknown) => void
}

export class SendQueue {
  readonly #options: SendQueueOptions
  readonly #queue = new Set<{ readonly message: object; readonly release: () => void }>()
  #isBusy = false
  #onEmpty: (() => void) | undefined

  constructor(options: SendQueueOptions) {
    this.#options = options
  }

  /** Whether messages are waiting for the client to read. */
  get isBusy(): boolean {
    return this.#isBusy
  }

  /** Returns false if the sender should pause until `onDrained`. */
  send(message: object): boolean {
    const { memory, output, type, encodeWhole } = this.#options
    if (this.#isBusy || isLarge(type, message)) {
      this.#queue.add({ message, release: hold(memory, message) })
      if (!this.#isBusy) this.#start(0)
      return false
    }
    // A client that has stopped reading leaves hundreds of small messages in the output.
    const bytes = ownBytes(encodeWhole(message))
    if (output.write(bytes)) return true
    this.#start(bytes.length)
    return false
  }

  /** Calls `onEmpty`, possibly synchronously, when all messages have been written. `onDrained` is not called again. */
  finish(onEmpty: () => void): void {
    if (this.#isBusy) this.#onEmpty = onEmpty
    else onEmpty()
  }

  #start(unsentBytes: number): void {
    this.#isBusy = true
    this.#flush(unsentBytes).catch(this.#options.onError)
  }

  async #flush(unsentBytes: number): Promise<void> {
    const { memory, output, type, encodeWhole, encodePieces, onDrained } = this.#options
    if (unsentBytes > 0) {
      memory.charge(unsentBytes)
      await drained(memory, output)
      memory.release(unsentBytes)
    }
    for (const queued of this.#queue) {
      const { message, release } = queued
      await writePieces(memory, output, isLarge(type, message) ? encodePieces(message) : [encodeWhole(message)])
      this.#queue.delete(queued)
      release()
    }
    this.#isBusy = false
    if (!memory.isClosed) (this.#onEmpty ?? onDrained)()
  }
}

/** Charges a queued message. A value that many watches deliver counts once. Returns a function that releases it. */
function hold(memory: Reservation, message: object): () => void {
  const releases: (() => void)[] = []
  let unsharedBytes = 0
  const visit = (part: unknown): void => {
    if (typeof part !== 'object' || part === null) return
    if (!(part instanceof Uint8Array)) {
      unsharedBytes += ENTRY_BYTES / 2
      for (const inner of Object.values(part)) visit(inner)
    } else if (part.length > TINY_BYTES) releases.push(memory.share(part, part.length))
    else unsharedBytes += part.length
  }
  visit(message)
  memory.charge(unsharedBytes)
  return () => {
    memory.release(unsharedBytes)
    for (const release of releases) release()
  }
}
