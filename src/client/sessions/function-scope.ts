// Tells which function of the application, such as that of `withLock`, is making a call of the client.
import { AsyncLocalStorage } from 'node:async_hooks'

/** One call of such a function. Timers and sockets that it creates keep this object alive, but not its state. */
export interface ScopedCall<State> {
  /** Undefined once the function has returned. */
  state: State | undefined
}

export class FunctionScope<State> {
  readonly #storage = new AsyncLocalStorage<ScopedCall<State>>()

  /** The innermost call from which the running code stems. */
  get current(): ScopedCall<State> | undefined {
    return this.#storage.getStore()
  }

  /** Calls the function. Call `leave` once it has finished, even if it has failed. */
  enter<T>(call: ScopedCall<State>, body: () => T): T {
    return this.#storage.run(call, body)
  }

  leave(call: ScopedCall<State>): void {
    call.state = undefined
  }
}
