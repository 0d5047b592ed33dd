// Turns the bounds that a caller gives a counter into those of an `add` command.
import type { AddCommand } from './commands.ts'

export type CounterBounds = Pick<AddCommand, 'min' | 'max'>

/** Returns only the bound that the amount moves toward. A refund then works even if the counter is above its `max`. */
export function boundToward(by: bigint, min: bigint | undefined, max: bigint | undefined): CounterBounds {
  if (by > 0n && max !== undefined) return { max }
  return by < 0n && min !== undefined ? { min } : {}
}

/** Whether no value lies within the bounds, which suggests that they were swapped. */
export const areCrossed = (min: bigint | undefined, max: bigint | undefined): boolean =>
  min !== undefined && max !== undefined && min > max
