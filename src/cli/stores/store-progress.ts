// Decides whether the stores that a command waits for are making progress. Only a new best value counts, so that a
// node that merely runs, keeps up with writes, or restarts its copy again and again cannot extend the wait forever.
import type { StoreStatus } from '../../client/index.ts'

export class StoreProgress {
  readonly #best = new Map<string, number>()

  /** Records the stores that are still pending, and returns whether anything has improved. */
  advance(pending: readonly StoreStatus[]): boolean {
    const improvements = [this.#improve('pending', -pending.length)]
    for (const store of pending) {
      improvements.push(this.#improve(`${store.id} ${stateText(store)}`, 0))
      for (const { machine, snapshotBytes = 0, lagEntries } of store.nodes) {
        // A new leader starts the copy again, and the lag grows until the copy is complete.
        const copy = `${store.id} from ${store.leader} to ${machine}`
        improvements.push(snapshotBytes > 0 && this.#improve(copy, snapshotBytes))
        if (lagEntries !== undefined)
          improvements.push(this.#improve(`${copy} after ${this.#best.get(copy)}`, -lagEntries))
      }
    }
    return improvements.includes(true)
  }

  #improve(measure: string, value: number): boolean {
    const isBetter = value > (this.#best.get(measure) ?? -Infinity)
    if (isBetter) this.#best.set(measure, value)
    return isBetter
  }
}

/** The health of a store or, while it is moving, the current step. */
export function stateText({ health, machines, voters, nodes }: StoreStatus): string {
  if (health !== 'moving' || voters === null) return health
  const running = nodes.map(({ machine }) => machine)
  const joining = machines.filter((name) => !voters.includes(name))
  if (joining.length > 0)
    return `${joining.every((name) => running.includes(name)) ? 'copying to' : 'starting on'} ${joining.join(', ')}`
  const leaving = [...new Set([...voters, ...running])].filter((name) => !machines.includes(name))
  return leaving.length === 0 ? health : `leaving ${leaving.join(', ')}`
}
