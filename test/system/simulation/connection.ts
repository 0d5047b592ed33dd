// A connection between two simulated processes. Each end has its own view of the connection state and detects a break
// independently, at which point its pending requests fail.
import type { SimulatedTransport } from './simulated-transport.ts'

export class Connection {
  readonly caller: SimulatedTransport
  readonly callee: SimulatedTransport
  readonly #up = new Set<SimulatedTransport>()
  /** For each end, what becomes of its open questions when it learns that the connection has broken. */
  readonly #questions = new Map<SimulatedTransport, Set<() => void>>()
  isBreaking = false

  constructor(caller: SimulatedTransport, callee: SimulatedTransport) {
    this.caller = caller
    this.callee = callee
    for (const end of this.ends) {
      this.#up.add(end)
      this.#questions.set(end, new Set())
    }
  }

  get ends(): readonly [SimulatedTransport, SimulatedTransport] {
    return [this.caller, this.callee]
  }

  isUpAt(transport: SimulatedTransport): boolean {
    return this.#up.has(transport)
  }

  other(transport: SimulatedTransport): SimulatedTransport {
    return this.caller === transport ? this.callee : this.caller
  }

  questions(transport: SimulatedTransport): Set<() => void> {
    return this.#questions.get(transport)!
  }

  /** One end learns of it. */
  down(transport: SimulatedTransport): void {
    if (!this.#up.delete(transport)) return
    const questions = this.questions(transport)
    const open = [...questions]
    questions.clear()
    for (const lost of open) lost()
  }
}
