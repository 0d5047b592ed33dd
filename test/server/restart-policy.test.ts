// Which failures of a node are followed by a restart in the same process, and which are permanent.
import { expect, test } from 'vitest'
import { isPermanentFailure, shouldRestart } from '../../src/server/restart-policy.ts'

test.each([
  ['START_AGAIN', 'stop', 1, { restarts: true, isPermanent: false }],
  ['LOST_DATA', 'rejoin', 3, { restarts: true, isPermanent: true }],
  ['LOST_DATA', 'rejoin', 0, { restarts: true, isPermanent: true }],
  ['LOST_DATA', 'rejoin', 1, { restarts: false, isPermanent: true }],
  ['LOST_DATA', 'stop', 3, { restarts: false, isPermanent: true }],
  ['REMOVED', 'rejoin', 3, { restarts: false, isPermanent: true }],
  ['FILES_LOST', 'stop', 3, { restarts: false, isPermanent: true }],
  ['FILES_LOST', 'rejoin', 1, { restarts: false, isPermanent: true }],
  ['FILES_LOST', 'rejoin', 3, { restarts: false, isPermanent: false }],
  ['ENOSPC', 'rejoin', 3, { restarts: false, isPermanent: false }],
])('%s with --when-lost %s and %i initial members: %o', (code, whenLost, length, expected) => {
  const error = new Error('the node failed', { cause: Object.assign(new Error(code), { code }) })
  const settings = { whenLost, initialCluster: Array.from({ length }) }
  const restarts = shouldRestart(error, settings)
  expect({ restarts, isPermanent: isPermanentFailure(error, settings) }).toEqual(expected)
})
