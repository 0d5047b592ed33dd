// Detects members whose states have diverged.
import { problem } from '../check.ts'
import type { DoctorCheck } from '../check.ts'

export const divergence: DoctorCheck = ({ cluster }) => {
  const difference = cluster?.difference ?? null
  if (difference === null) return []
  const remedy = 'see docs/corruption.md; quorate member distrust NAME decides'
  return [problem('members hold different states', difference, remedy)]
}
