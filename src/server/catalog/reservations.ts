// Keeps the removal of a machine and the placement of a store on it from overlapping. They change different tables, so
// the compare-and-swap of the catalog does not order them. Each first reserves the machine, and only then checks its
// precondition. The machine itself and the leader of `main` hold the reservations, in memory: a store is placed only on
// a machine that responds, and only the leader can complete a removal.

export interface MachineReservation {
  readonly id: string
  /** Reservations with the same purpose may overlap. */
  readonly purpose: 'placement' | 'removal'
  readonly machines: readonly string[]
  /** It expires after this long, because its holder may crash. 0 releases it. */
  readonly forMs: number
}

export class Reservations {
  #held: readonly (MachineReservation & { readonly untilMs: number })[] = []

  /** Returns false, and reserves nothing, if one of the machines is reserved for the other purpose. */
  reserve(wanted: MachineReservation, nowMs: number): boolean {
    this.#held = this.#held.filter(({ id, untilMs }) => id !== wanted.id && untilMs > nowMs)
    const isTaken = this.#held.some(
      ({ purpose, machines }) => purpose !== wanted.purpose && machines.some((name) => wanted.machines.includes(name)),
    )
    if (!isTaken) this.#held = [...this.#held, { ...wanted, untilMs: nowMs + wanted.forMs }]
    return !isTaken
  }
}
