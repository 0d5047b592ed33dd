// Measures how much two names differ, in order to recognize typos.

/** Returns the Levenshtein distance. */
export function editDistance(a: string, b: string): number {
  let previous = Array.from({ length: b.length + 1 }, (_, column) => column)
  for (let row = 0; row < a.length; row++) {
    const current = [row + 1]
    for (let column = 0; column < b.length; column++) {
      const substituted = previous[column]! + (a[row] === b[column] ? 0 : 1)
      current.push(Math.min(substituted, previous[column + 1]! + 1, current[column]! + 1))
    }
    previous = current
  }
  return previous[b.length]!
}
