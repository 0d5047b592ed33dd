// Formats numbers for the report, and reads the cells of a table back.
import type { Summary } from './statistics.ts'

export const NOT_MEASURED = 'not measured'

export const onePlace = (value: number): string => value.toFixed(1)
export const whole = (value: number): string => Math.round(value).toLocaleString('en-US')
export const twoPlaces = (value: number): string => value.toFixed(2)
export const micros = (value: number): string => (value < 10 ? value.toFixed(1) : whole(value))
export const mebibytes = (bytes: number): string => (bytes / 1024 ** 2).toFixed(0)

/** Two significant digits, because rounds differ by more than the third. */
export function ratio(value: number): string {
  const text = value.toPrecision(2)
  return Number(text) >= 10 ? whole(Number(text)) : text
}

/** Formats a summary as `median (minimum to maximum)`, or returns an empty cell. */
export function rangeCell(summary: Summary | undefined, format: (value: number) => string): string {
  if (summary === undefined) return ''
  const { median, min, max } = summary
  return min === max ? format(median) : `${format(median)} (${format(min)} to ${format(max)})`
}

/** Removes the range from a cell. */
export const medianOfCell = (cell: string): string => cell.split(' (')[0]!

/** The inverse of `rangeCell`. Returns undefined for any other text. */
export function parseCell(cell: string): Omit<Summary, 'count'> | undefined {
  const match = /^([\d.]+)(?: \(([\d.]+) to ([\d.]+)\))?$/.exec(cell.replaceAll(',', ''))
  if (match === null) return undefined
  const [, median, min = median, max = median] = match
  return { median: Number(median), min: Number(min), max: Number(max) }
}

/** Divides the medians as they are printed, so that a reader gets the same result. */
export function quotientCell(dividend: string, divisor: string): string {
  const quotient = (parseCell(dividend)?.median ?? NaN) / (parseCell(divisor)?.median ?? NaN)
  return Number.isFinite(quotient) ? ratio(quotient) : ''
}

/** `count` is that of logical cores, which may all be part of one processor. */
export const coresOf = (count: number, model = 'an unknown CPU'): string =>
  `${count} ${count === 1 ? 'core' : 'cores'} of ${model.trim()}`
