// Computes a line diff of two texts.
import { diffArrays } from 'diff'

/**
 * A line of the diff. The sign is a space if the line is in both texts, `-` if it was removed, and `+` if it was added.
 */
export interface DiffLine {
  readonly sign: ' ' | '-' | '+'
  readonly text: string
}

/** Number of context lines around each change. */
const CONTEXT = 3
/**
 * The maximum number of differing lines. Beyond it, the text is shown as fully replaced, because the running time is
 * quadratic in this number.
 */
const EDITS_MAX = 4_000

/** Returns the hunks: groups of nearby changes with their context lines. */
export function diffParts(before: string, after: string): readonly (readonly DiffLine[])[] {
  const lines = diffLines(before.split('\n'), after.split('\n'))
  const parts: DiffLine[][] = []
  let shownUntil = -1
  for (const [at, { sign }] of lines.entries()) {
    if (sign === ' ') continue
    const from = Math.max(at - CONTEXT, shownUntil)
    const until = Math.min(at + CONTEXT + 1, lines.length)
    if (from > shownUntil || parts.length === 0) parts.push(lines.slice(Math.max(0, from), until))
    else parts.at(-1)!.push(...lines.slice(shownUntil, until))
    shownUntil = until
  }
  return parts
}

const kept = (text: string): DiffLine => ({ sign: ' ', text })
const removed = (text: string): DiffLine => ({ sign: '-', text })
const added = (text: string): DiffLine => ({ sign: '+', text })

function diffLines(before: string[], after: string[]): readonly DiffLine[] {
  const changes = diffArrays(before, after, { maxEditLength: EDITS_MAX })
  if (changes === undefined) return [...before.map(removed), ...after.map(added)]
  return changes.flatMap((change) => change.value.map(change.added ? added : change.removed ? removed : kept))
}
