// Tracks long-running requests: watches, election observers and lock waiters. They are authorized again whenever
// permissions change, and periodically because tokens expire.
import type { QuorateError } from '../../api/errors.ts'

interface OpenRequest {
  /** Returns an error if the request is no longer allowed. */
  rejection(): QuorateError | undefined
  end(error: QuorateError): void
}

export class OpenRequests {
  readonly #open = new Set<OpenRequest>()

  /** Returns a function that unregisters the request. Call it when the request ends for any other reason. */
  add(request: OpenRequest): () => void {
    this.#open.add(request)
    return () => void this.#open.delete(request)
  }

  review(): void {
    for (const request of this.#open) {
      const rejection = request.rejection()
      if (rejection === undefined) continue
      this.#open.delete(request)
      request.end(rejection)
    }
  }
}
