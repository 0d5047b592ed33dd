// Detects members whose states have diverged.
import { problem } from '../check.ts'
import type { Check } from '../check.ts'

export const states: Check = ({ cluster }) => {
  const difference = cluster?.difference ?? null
  if (difference === null) return []
  const remedy = 'see docs/corruption.md; quorate member distrust NAME decides'
  return [problem('members hold different states', difference, remedy)]
}
