// What one account can learn from a write: no result of another account, and no revision of a key that it may not read.
import { expect, it } from 'vitest'
import { QuorateError } from '../../src/api/errors.ts'
import { rangeOfKey } from '../../src/api/ranges.ts'
import { redactResult, scopedToAccount } from '../../src/node/auth/guarded-writes.ts'
import { put } from '../kv/replica.ts'
import { sequencesOf } from '../support/combinations.ts'

const withKey = (fingerprint) => put('k', 'v', { dedup: { kind: 'key', key: 'once', fingerprint } })

it('a fingerprint is equal only for the same account and request', () => {
  const scoped = sequencesOf(['a', 'ab', 'b'], 2).map(([account, text]) => scopedToAccount({ account }, withKey(text)))
  expect(new Set(scoped.map(({ dedup }) => dedup.fingerprint)).size).toBe(9)
  expect(scoped[1]).toEqual(withKey(scopedToAccount({ account: 'a' }, withKey('ab')).dedup.fingerprint))
})

it('an anonymous write, and one without an idempotency key, stay as they are', () => {
  const inSession = put('k', 'v', { dedup: { kind: 'session', session: '1'.repeat(16), sequence: 1 } })
  expect(scopedToAccount({ account: '' }, withKey('f'))).toEqual(withKey('f'))
  for (const command of [put('k', 'v'), inSession]) expect(scopedToAccount({ account: 'a' }, command)).toBe(command)
})

it.each([true, false])('a failed condition has the revision only for a reader (%s), also in a retry', (mayRead) => {
  const rejectionOf = (needs) => {
    expect(needs).toEqual([{ kind: 'read', range: rangeOfKey('k') }])
    return mayRead ? undefined : new Error('denied')
  }
  const redacted = (outcome, command = put('k', 'v')) => redactResult({ rejectionOf }, command, outcome)
  const [failed, done] = [{ kind: 'precondition-failed', currentRevision: 7 }, { kind: 'put' }]
  for (const outcome of [failed, { kind: 'replayed', result: failed }]) {
    expect(redacted(outcome) === outcome).toBe(mayRead)
    expect(redacted(outcome).code).toBe(mayRead ? undefined : 'PRECONDITION_FAILED')
  }
  for (const outcome of [done, { kind: 'replayed', result: done }, new QuorateError('TIMEOUT', 'late')])
    expect(redacted(outcome)).toBe(outcome)
  expect(redacted(failed, { op: 'unlock' })).toBe(failed)
})
