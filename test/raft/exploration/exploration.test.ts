// Explores every schedule of three nodes within small bounds. No state may violate thesis figure 3.2 or lose a
// committed entry. CASES=n sets the number of states (npm run explore -- --states 1000000).
import { env, stdout } from 'node:process'
import { describe, expect, test } from 'vitest'
import { Explorer } from './explorer.ts'
import { SCOPES } from './scopes.ts'

const statesMax = Number(env['CASES'] ?? 130_000)
const isReporting = env['CASES'] !== undefined

describe('state exploration', () => {
  let found = 0

  test.each(SCOPES.map((scope, at) => [scope.name, scope, at] as const))(
    '%s',
    (_, scope, at) => {
      // A scope that does not use its whole share passes the rest on to later scopes.
      const share = Math.ceil((statesMax - found) / (SCOPES.length - at))
      const startMs = performance.now()
      const result = new Explorer(scope).run(share)
      found += result.states
      expect(result.states).toBeGreaterThan(1_000)
      if (!isReporting) return
      const seconds = ((performance.now() - startMs) / 1_000).toFixed(1)
      stdout.write(`${scope.name}: ${JSON.stringify(result)} in ${seconds} s\n`)
    },
    1_200_000,
  )

  test('visits the requested number of states', () => {
    expect(found).toBeGreaterThanOrEqual(statesMax)
    if (isReporting) stdout.write(`${found} states\n`)
  })
})
