// Formats durations and sizes for display.
import prettyBytes from 'pretty-bytes'
import prettyMs from 'pretty-ms'

/** Formats a duration with its largest units, such as `1h 2m`. It rounds down, so that a lower bound stays one. */
export const shortDuration = (ms: number, unitCount = 1): string =>
  ms < 1_000 ? '0s' : prettyMs(ms, { unitCount, secondsDecimalDigits: 0, hideYear: true })

export const sizeText = (bytes: number): string => prettyBytes(bytes, { binary: true })
