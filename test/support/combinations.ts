// Enumerates the cases of exhaustive tests.

/** Returns every list of `length` items. An item can occur more than once. */
export const sequencesOf = <T>(items: readonly T[], length: number): T[][] =>
  length === 0 ? [[]] : sequencesOf(items, length - 1).flatMap((start) => items.map((item) => [...start, item]))

export const subsetsOf = <T>(items: readonly T[]): T[][] =>
  sequencesOf([false, true], items.length).map((isChosen) => items.filter((_, at) => isChosen[at]))
