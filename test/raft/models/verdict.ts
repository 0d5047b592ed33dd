// Judges the output of pan, the verifier that Spin generates. Its exit code is 0 even for an incomplete search.
import type { ModelProperty } from './searches.ts'

const INCOMPLETE = /Search not completed|max search depth too small|depth limit|out of memory|MEMLIM|Interrupted/

/**
 * Returns what is wrong with the result, or undefined if it is as expected. A variant must violate `expected`. Without
 * `expected`, the search must have visited every state and found no error.
 */
export function findProblem(output: string, expected?: ModelProperty): string | undefined {
  const error = /^pan:1: (.+?)(?: \(at depth \d+\))?$/m.exec(output)?.[1]
  if (error !== undefined) {
    if (expected === undefined) return error
    return error === `assertion violated ${expected}` ? undefined : `${error}, but ${expected} was expected`
  }
  const limit = INCOMPLETE.exec(output)?.[0]
  if (limit !== undefined) return `the search is incomplete: ${limit}`
  // Searches that store only hashes of states have another heading.
  if (!/^Full statespace search for:/m.test(output)) return 'the search is not exhaustive'
  if (!/assertion violations\s+\+/.test(output)) return 'the search did not check assertions'
  if (!/, errors: 0$/m.test(output)) return 'the search did not report a result'
  return expected === undefined ? undefined : `no counterexample to ${expected}`
}

/** Returns the number of states and the memory that a search used. */
export function describeSize(output: string): string {
  const states = Number(/(\S+) states, stored/.exec(output)?.[1] ?? 0)
  const mebibytes = Number(/(\S+)\s+total actual memory usage/.exec(output)?.[1] ?? 0)
  return `${states.toLocaleString('en-US')} states, ${Math.ceil(mebibytes)} MiB`
}
