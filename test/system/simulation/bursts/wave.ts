// Tracks the calls of concurrent bursts, and checks what only their callers can see: that every call ends, that none
// fails without a cause, and that one client's writes to a key are applied in call order.
import type { KeyRange } from '../../../../src/api/commands.ts'
import { isInRange } from '../../../../src/api/ranges.ts'
import type { SimulatedCluster } from '../cluster.ts'

/** A write of a client that guarantees call order. */
export interface OrderedWrite {
  readonly keys: readonly string[] | KeyRange
  /** Undefined unless the write has succeeded. */
  revision: number | undefined
}

export class Wave {
  /** All bursts start and end within this time. Their calls may take longer. */
  readonly spanMs: number
  readonly timeoutMs: number
  readonly hasFaults: boolean
  readonly #cluster: SimulatedCluster
  #pending = 0
  readonly #failures: string[] = []
  /** By client, in call order. */
  readonly #writes = new Map<string, OrderedWrite[]>()

  constructor(
    cluster: SimulatedCluster,
    { spanMs, timeoutMs, hasFaults }: Pick<Wave, 'spanMs' | 'timeoutMs' | 'hasFaults'>,
  ) {
    this.#cluster = cluster
    this.spanMs = spanMs
    this.timeoutMs = timeoutMs
    this.hasFaults = hasFaults
  }

  get isOver(): boolean {
    return this.#pending === 0
  }

  /** Plans a turn of a burst. */
  after(delayMs: number, turn: () => void): void {
    const end = this.begin()
    this.#cluster.world.after(delayMs, () => {
      turn()
      end()
    })
  }

  /** Counts a call. Returns the function that ends it, which takes a description if the call has failed. */
  begin(): (failure?: string) => void {
    this.#pending++
    return (failure) => {
      this.#pending--
      if (failure !== undefined) this.#failures.push(failure)
    }
  }

  /** Takes the next position in the client's call order. */
  order(client: string, keys: OrderedWrite['keys']): OrderedWrite {
    const write = { keys, revision: undefined }
    if (!this.#writes.has(client)) this.#writes.set(client, [])
    this.#writes.get(client)!.push(write)
    return write
  }

  checkSuccess(): void {
    const { world, situations } = this.#cluster
    const [first] = this.#failures
    if (first === undefined) situations.met('burst-completed')
    else world.violate(`${this.#failures.length} calls failed without any fault; the first: ${first}`)
  }

  checkCallOrder(): void {
    const { world, situations } = this.#cluster
    for (const [client, writes] of this.#writes) {
      const named = [...new Set(writes.flatMap(({ keys }) => ('from' in keys ? [] : keys)))]
      const latest = new Map<string, number>()
      for (const { keys, revision } of writes) {
        if (revision === undefined) continue
        for (const key of 'from' in keys ? named.filter((each) => isInRange(keys, each)) : keys) {
          const earlier = latest.get(key)
          latest.set(key, revision)
          if (earlier === undefined) continue
          situations.met('call-order')
          if (revision < earlier)
            world.violate(`${client} wrote ${key} at revision ${revision}, but its earlier call did so at ${earlier}`)
        }
      }
    }
  }
}
