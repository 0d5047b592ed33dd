// Formats mutants and the results of a run.
import type { Mutant } from './mutants.ts'
import type { MutantStatus } from './schedule.ts'

const WIDTH = 90
const CONTEXT = 30

const HEADINGS = [
  ['survived', 'Survived every test that covers them:'],
  ['not covered', 'Not covered by any selected test:'],
  ['unfinished', 'Not caught so far. Repeat the command to continue:'],
] as const

/** Returns the location and a one-line diff. Long code is shortened to the part around the first difference. */
export function describeMutant({ file, location: { start }, original, replacement }: Mutant): string {
  const [before, after] = [original.replaceAll(/\s+/g, ' '), replacement.replaceAll(/\s+/g, ' ')]
  let same = 0
  while (same < before.length && before[same] === after[same]) same++
  const from = Math.max(before.length, after.length) > WIDTH ? Math.max(0, same - CONTEXT) : 0
  const shorten = (code: string): string =>
    `${from > 0 ? '…' : ''}${code.slice(from, from + WIDTH)}${code.length > from + WIDTH ? '…' : ''}`
  return `${file}:${start.line + 1}:${start.column + 1}  ${shorten(before)}  →  ${shorten(after)}`
}

export function summaryOf(statuses: readonly MutantStatus[]): string {
  const counts = ['caught', ...HEADINGS.map(([verdict]) => verdict)].map(
    (verdict) => `${statuses.filter((status) => status.verdict === verdict).length} ${verdict}`,
  )
  return `${statuses.length} mutants: ${counts.join(', ')}`
}

const lineOf = ({ mutant, passed, remaining }: MutantStatus): string =>
  describeMutant(mutant) + (remaining > 0 ? `  (test files: ${passed} passed, ${remaining} left)` : '')

const section = (heading: string, lines: readonly string[]): string[] =>
  lines.length > 0 ? [heading, ...lines, ''] : []

export function reportOf(statuses: readonly MutantStatus[], unreliable: ReadonlyMap<string, string>): string {
  return [
    ...HEADINGS.flatMap(([verdict, heading]) =>
      section(heading, statuses.filter((status) => status.verdict === verdict).map(lineOf)),
    ),
    ...section(
      'These tests fail without a mutant, so they catch nothing:',
      [...unreliable].map((entry) => entry.join(' ')),
    ),
    summaryOf(statuses),
  ].join('\n')
}
