// For every state of a store: whether it waits for its first administrator, and in which mode that is created.
import { expect, it, vi } from 'vitest'
import { CLUSTER_VERSION_MIN } from '../../src/api/cluster-version.ts'
import { QuorateError } from '../../src/api/errors.ts'
import { FirstAdministrator } from '../../src/node/auth/administrator.ts'

const HASH = 'a'.repeat(64)

function prepare({ mode = 'enforce', hash = HASH, accounts = [], stores = [], clusterVersion = CLUSTER_VERSION_MIN }) {
  const store = {
    auth: { mode, accounts: new Set(accounts), tokens: new Map([['id', { hash }]]) },
    coordination: { catalog: { stores } },
    store: { meta: { clusterVersion } },
  }
  const submitted = []
  const submit = ({ changes, isFirst }, _, done) => submitted.push({ mode: changes.at(-1).mode, isFirst, done })
  const logger = { debug() {}, warn: vi.fn(), error: vi.fn() }
  return { first: new FirstAdministrator(HASH, {}, { logger }, store, { submit }), submitted, logger }
}

it.each([
  [CLUSTER_VERSION_MIN - 1, [], true, []],
  [CLUSTER_VERSION_MIN, [], true, [{ mode: 'enforce', isFirst: true }]],
  [CLUSTER_VERSION_MIN, ['admin'], false, []],
])('at version %i with the accounts %j, being closed is %s', (clusterVersion, accounts, isAwaited, expected) => {
  const { first, submitted } = prepare({ accounts, clusterVersion })
  first.check(true)
  expect([first.isAwaited, submitted]).toMatchObject([isAwaited, expected])
})

it('names the open stores instead of enforcing accounts, but not those that were dropped', async () => {
  const stores = [
    { name: 'open', phase: 'running', isOpen: true },
    { name: 'dropped', phase: 'dropped', isOpen: true },
    { name: 'enforcing', phase: 'running', isOpen: false },
  ]
  const { first, submitted, logger } = prepare({ stores })
  first.check(true)
  expect(submitted).toMatchObject([{ mode: 'permissive' }])
  submitted[0].done({ kind: 'auth-changed' })
  await expect.poll(() => logger.error.mock.calls).toEqual([[{}, expect.stringContaining('without accounts: open. ')]])
})

it('makes one attempt at a time, and another after a failure', async () => {
  const { first, submitted, logger } = prepare({})
  first.check(true)
  first.check(true)
  expect(submitted).toHaveLength(1)
  submitted[0].done(new QuorateError('NO_LEADER', 'There is no leader.'))
  await expect.poll(() => (first.check(true), submitted.length)).toBe(2)
  expect(logger.error).not.toHaveBeenCalled()
})

it.each([
  ['enforce', HASH, true, []],
  ['enforce', 'other', true, ['is not valid']],
  ['enforce', 'other', false, []],
  ['permissive', HASH, false, ['does not enforce']],
  ['off', 'other', false, ['is not valid', 'does not enforce']],
])('with accounts in the mode %s, the token %s and leadership %s, it warns once: %j', (mode, hash, isLeader, texts) => {
  const { first, logger } = prepare({ accounts: ['admin'], mode, hash })
  first.check(isLeader)
  expect(logger.warn).toHaveBeenCalledTimes(isLeader ? texts.length : 0)
  for (let round = 0; round < 20; round++) first.check(isLeader)
  expect(logger.warn.mock.calls).toEqual(texts.map((text) => [{}, expect.stringContaining(text)]))
})
