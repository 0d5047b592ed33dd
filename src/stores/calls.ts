// Request and response over a message channel, for a child process and for a worker thread.

export interface CallRequest<R> {
  readonly number: number
  readonly request: R
}

export type CallResponse = { readonly number: number } & (
  | { readonly value: unknown }
  | { readonly error: string; readonly code: string | undefined }
)

export class PendingCalls<R> {
  readonly #send: (message: CallRequest<R>) => void
  readonly #pending = new Map<number, PromiseWithResolvers<unknown>>()
  #count = 0
  #closedBy: Error | undefined

  constructor(send: (message: CallRequest<R>) => void) {
    this.#send = send
  }

  async call(request: R): Promise<unknown> {
    if (this.#closedBy !== undefined) throw this.#closedBy
    const [number, response] = [++this.#count, Promise.withResolvers<unknown>()]
    this.#send({ number, request })
    this.#pending.set(number, response)
    return response.promise
  }

  onResponse(response: CallResponse): void {
    const pending = this.#pending.get(response.number)
    this.#pending.delete(response.number)
    if ('error' in response) pending?.reject(Object.assign(new Error(response.error), { code: response.code }))
    else pending?.resolve(response.value)
  }

  /** Fails all pending and later calls. */
  close(error: Error): void {
    this.#closedBy ??= error
    for (const pending of this.#pending.values()) pending.reject(error)
    this.#pending.clear()
  }
}

/** Runs the handler for one request. Never rejects. */
export async function respondTo<R>(
  { number, request }: CallRequest<R>,
  handle: (request: R) => Promise<unknown>,
): Promise<CallResponse> {
  try {
    return { number, value: (await handle(request)) ?? null }
  } catch (error) {
    const { message, code } = error as NodeJS.ErrnoException
    return { number, error: message, code }
  }
}

export function within<T>(timeoutMs: number, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('the node does not respond')), timeoutMs)
    void promise.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}
