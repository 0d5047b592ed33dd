// Selects the cases of a long suite: the quick ones in `npm test`, all in `npm run test:all`, and the remaining ones in
// .ci/run.
import { env } from 'node:process'

export function isWanted(isQuick: boolean, mode = env['QUORATE_TESTS']): boolean {
  if (mode === 'quick') return isQuick
  return mode !== 'rest' || !isQuick
}
