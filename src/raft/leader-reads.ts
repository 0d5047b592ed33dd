// The reads that wait on a leader, grouped into the rounds that reads.ts opens and confirms.
import type { Boot, LogIndex, NodeId, ReadId } from './types.ts'

/**
 * Maximum number of follower requests pending on a leader, and of requests pending on a follower. One request covers
 * many client reads.
 */
export const REQUESTS_MAX = 4_096

export type LeaderRead =
  | { readonly kind: 'local'; readonly id: ReadId }
  | { readonly kind: 'remote'; readonly id: ReadId; readonly from: NodeId; readonly boot: Boot }

interface Round {
  readonly number: number
  readonly index: LogIndex
  readonly reads: readonly LeaderRead[]
}

/** The reads of one leader in one term. */
export class LeaderReads {
  /** The last opened round. */
  number = 0
  #isAsked = false
  #waiting: LeaderRead[] = []
  #rounds: Round[] = []
  #remoteCount = 0

  get isWaiting(): boolean {
    return this.#isAsked || this.#waiting.length > 0
  }

  /** Requests that the next round be opened even if no read is waiting. Returns the number of that round. */
  ask(): number {
    this.#isAsked = true
    return this.number + 1
  }

  /** Returns false if too many follower requests are pending. */
  add(read: LeaderRead): boolean {
    if (read.kind === 'remote') {
      if (this.#remoteCount >= REQUESTS_MAX) return false
      this.#remoteCount++
    }
    this.#waiting.push(read)
    return true
  }

  open(index: LogIndex): void {
    this.number++
    this.#rounds.push({ number: this.number, index, reads: this.#waiting })
    this.#waiting = []
    this.#isAsked = false
  }

  /** Removes and returns the rounds up to `number`, oldest first. */
  takeConfirmed(number: number): readonly Round[] {
    let count = 0
    while (count < this.#rounds.length && this.#rounds[count]!.number <= number) count++
    if (count === 0) return []
    const confirmed = this.#rounds.splice(0, count)
    for (const round of confirmed) for (const read of round.reads) if (read.kind === 'remote') this.#remoteCount--
    return confirmed
  }

  localIds(): readonly ReadId[] {
    const reads = [...this.#rounds.flatMap((round) => round.reads), ...this.#waiting]
    return reads.filter((read) => read.kind === 'local').map((read) => read.id)
  }
}
