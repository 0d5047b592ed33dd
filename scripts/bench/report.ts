// Writes the results: measurements as JSON, and tables as Markdown.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { PartResult, Table } from './parts/part.ts'

export interface RunDescription {
  readonly command: string
  readonly machine: string
  /** The name and version of each store and npm client that was measured. Quorate has the key `quorate`. */
  readonly software: Readonly<Record<string, string | undefined>>
  /** Name, version and guarantees of each store, or the reason why it was left out. */
  readonly systems: readonly string[]
  readonly settings: string
  readonly tookMinutes: number
}

export interface NamedResult {
  readonly part: string
  readonly tookSeconds: number
  readonly result: PartResult
}

/** The content of results.json. */
export interface BenchResults {
  readonly run: RunDescription
  readonly results: readonly NamedResult[]
}

const line = (cells: readonly string[]): string =>
  `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`

export function markdownTable({ head, rows }: Pick<Table, 'head' | 'rows'>): string {
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map((row) => line(row))].join('\n')
}

export const titledTable = (table: Table): string =>
  [`### ${table.title}`, markdownTable(table), table.caption].filter((block) => block !== undefined).join('\n\n')

export function markdown(run: RunDescription, results: readonly NamedResult[]): string {
  const sections = [`# Benchmark\n\n${run.machine}.\n${run.settings}, ${run.tookMinutes.toFixed(1)} minutes in all.`]
  sections.push(run.systems.map((system) => `- ${system}`).join('\n'))
  const failures = failuresOf(results)
  if (failures.length > 0) {
    sections.push(`**This run is incomplete.**\n\n${failures.map((failure) => `- ${failure}`).join('\n')}`)
  }
  for (const result of results) sections.push(section(result))
  return `${sections.join('\n\n')}\n`
}

export const failuresOf = (results: readonly NamedResult[]): string[] =>
  results.flatMap(({ part, result }) => (result.failures ?? []).map((failure) => `${part}: ${failure}`))

function section({ tookSeconds, result }: NamedResult): string {
  const parts = [`## ${result.title}`, `This part took ${tookSeconds} s.`]
  for (const table of result.tables) parts.push(titledTable(table))
  if (result.notes.length > 0) parts.push(result.notes.map((note) => `- ${note}`).join('\n'))
  return parts.join('\n\n')
}

/** Called after each part, so an interrupted run keeps the finished parts. */
export function writeReport(folder: string, run: RunDescription, results: readonly NamedResult[]): void {
  writeFileSync(join(folder, 'results.json'), `${JSON.stringify({ run, results }, undefined, 1)}\n`)
  writeFileSync(join(folder, 'results.md'), markdown(run, results))
}
