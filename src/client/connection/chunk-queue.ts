// The body of a streaming response, for one reader. It replaces a Readable, which costs more than the small chunks of a
// watch do.
import type { Dispatcher } from 'undici'

/** The connection is paused while this many bytes wait for the reader. */
const WAITING_BYTES_MAX = 65_536

export class ChunkQueue implements AsyncIterableIterator<Uint8Array> {
  readonly #onRead: () => void
  #chunks: Uint8Array[] = []
  #waitingBytes = 0
  #source: Dispatcher.DispatchController | undefined
  #end: { readonly error: Error | undefined } | undefined
  #wake: (() => void) | undefined

  constructor(onRead: () => void) {
    this.#onRead = onRead
  }

  get hasEnded(): boolean {
    return this.#end !== undefined
  }

  push(source: Dispatcher.DispatchController, chunk: Uint8Array): void {
    this.#source = source
    this.#chunks.push(chunk)
    this.#waitingBytes += chunk.length
    if (this.#waitingBytes >= WAITING_BYTES_MAX) source.pause()
    this.#wake?.()
  }

  /** The reader receives an error immediately, but a normal end only after the waiting chunks. */
  end(error?: Error): void {
    this.#end ??= { error }
    this.#wake?.()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async next(): Promise<IteratorResult<Uint8Array>> {
    this.#onRead()
    if (this.#chunks.length === 0 && !this.hasEnded) await new Promise<void>((wake) => (this.#wake = wake))
    this.#wake = undefined
    if (this.#end?.error !== undefined) throw this.#end.error
    const chunks = this.#chunks
    if (chunks.length === 0) return { done: true, value: undefined }
    this.#chunks = []
    this.#waitingBytes = 0
    this.#source?.resume()
    return { done: false, value: chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks) }
  }
}
