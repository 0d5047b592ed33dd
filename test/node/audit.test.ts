// A node's audit log, up to the sink.
import { expect, it } from 'vitest'
import { AuditLog } from '../../src/node/auth/audit.ts'

it('a flood of denied requests is counted and does not displace other lines', () => {
  const lines = []
  let nowMs = 0
  const audit = new AuditLog({ write: (line) => lines.push(line) }, { now: () => nowMs }, 1)
  const refuse = () => audit.onDenied({ account: '' }, ['read the metrics'], 'UNAUTHENTICATED')
  for (let at = 0; at < 5_000; at++) refuse()
  expect(lines).toHaveLength(100)
  expect(lines[99]).toMatchObject({ op: 'request', outcome: 'UNAUTHENTICATED' })
  nowMs = 1_000
  refuse()
  expect(lines.slice(100)).toMatchObject([{ op: 'gap', lines: 4_900 }, { op: 'request' }])
})
