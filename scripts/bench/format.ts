// Formats numbers for the cells of a table.
import type { Summary } from './statistics.ts'

export const whole = (value: number): string => Math.round(value).toLocaleString('en-US')
export const twoPlaces = (value: number): string => value.toFixed(2)
export const micros = (value: number): string => (value < 10 ? value.toFixed(1) : whole(value))
export const mebibytes = (bytes: number): string => (bytes / 1024 ** 2).toFixed(0)

/** Formats a summary as `median (minimum to maximum)`, or returns an empty cell. */
export function rangeCell(summary: Summary | undefined, format: (value: number) => string): string {
  if (summary === undefined) return ''
  const { median, min, max } = summary
  return min === max ? format(median) : `${format(median)} (${format(min)} to ${format(max)})`
}
