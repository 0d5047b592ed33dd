// Membership changes over HTTP: what reaches the node, and what is rejected first.
import { describe, expect, it, vi } from 'vitest'
import { QuorateError } from '../../../src/api/errors.ts'
import { expectInjectedProblem, openApp } from './harness.ts'

describe('a membership request', () => {
  it.each([
    ['DELETE', '/v1/members/n4,n5', '', { action: 'remove', names: ['n4', 'n5'] }],
    ['DELETE', '/v1/members?names=n4,n5', '', { action: 'remove', names: ['n4', 'n5'] }],
    ['DELETE', '/v1/members?timeout=9s&names=n4', '{}', { action: 'remove', names: ['n4'] }],
    ['POST', '/v1/members/n4/promote', '', { action: 'promote', names: ['n4'] }],
    ['POST', '/v1/members/n4,n5/promote', '{}', { action: 'promote', names: ['n4', 'n5'] }],
    ['POST', '/v1/members/n4%2Cn5/demote', '', { action: 'demote', names: ['n4', 'n5'] }],
    ['POST', '/v1/members/promote/demote', '', { action: 'demote', names: ['promote'] }],
    ['POST', '/v1/members/n3/distrust', '', { action: 'distrust', names: ['n3'] }],
    ['DELETE', '/v1/cluster/change', '', { action: 'cancel', names: [] }],
    ['POST', '/v1/members/n3/replace', '', { action: 'replace', names: ['n3'], by: 'n3' }],
    ['POST', '/v1/members/n3/replace', '{"by":"n6"}', { action: 'replace', names: ['n3'], by: 'n6' }],
  ] as const)('%s %s %s', async (method, url, payload, order) => {
    const { app, node } = await openApp()
    const change = vi.spyOn(node, 'changeMembers').mockResolvedValue({ voters: 3, tolerance: 1 })
    const response = await app.server.inject({ method, url, payload })
    expect([response.statusCode, response.payload]).toEqual([200, '{"voters":3,"tolerance":1}'])
    expect(change.mock.calls).toEqual([[order, url.includes('timeout') ? 9_000 : 5_000]])
  })

  it.each([
    ['DELETE', '/v1/members', '', 'BAD_PARAMETER'],
    ['DELETE', '/v1/members?names', '', 'BAD_PARAMETER'],
    ['DELETE', '/v1/members?names=n4,', '', 'BAD_PARAMETER'],
    ['DELETE', '/v1/members?names=n%204', '', 'BAD_PARAMETER'],
    ['DELETE', '/v1/members?name=n4', '', 'BAD_PARAMETER'],
    ['DELETE', '/v1/members?names=n4', '{"names":["n5"]}', 'BAD_REQUEST'],
    ['POST', '/v1/members/promote', '', 'BAD_PARAMETER'],
    ['POST', '/v1/members/a/b/promote', '', 'BAD_PARAMETER'],
    ['POST', '/v1/members/n4/promote?force', '', 'BAD_PARAMETER'],
    ['POST', '/v1/members/n4/promote', '{"by":"n6"}', 'BAD_REQUEST'],
    ['DELETE', '/v1/cluster/change?names=n3', '', 'BAD_PARAMETER'],
    ['POST', '/v1/members/n3,n4/replace', '', 'BAD_PARAMETER'],
    ['POST', '/v1/members/n3,n4/distrust', '', 'BAD_PARAMETER'],
    ['POST', '/v1/members/n3/replace', '{"by":"n 6"}', 'BAD_REQUEST'],
    ['POST', '/v1/members/n3/replace', '{"by":6}', 'BAD_REQUEST'],
    ['POST', '/v1/members/n3/replace', '{"with":"n6"}', 'BAD_REQUEST'],
  ] as const)('%s %s %s is rejected', async (method, url, payload, code) => {
    const { app, node } = await openApp()
    const change = vi.spyOn(node, 'changeMembers')
    expectInjectedProblem(await app.server.inject({ method, url, payload }), 400, code)
    expect(change.mock.calls).toEqual([])
  })

  it('has no other paths or methods', async () => {
    const { app } = await openApp()
    expectInjectedProblem(await app.server.inject({ method: 'POST', url: '/v1/members/n4/exile' }), 404, 'NOT_FOUND')
    for (const url of ['/v1/members/n4', '/v1/members/'])
      expectInjectedProblem(await app.server.inject({ method: 'POST', url }), 405, 'METHOD_NOT_ALLOWED')
    const response = await app.server.inject({ method: 'GET', url: '/v1/members' })
    expectInjectedProblem(response, 405, 'METHOD_NOT_ALLOWED')
    expect(response.headers['allow']).toBe('DELETE, OPTIONS')
  })

  it.each([
    ['WOULD_LOSE_QUORUM', 409, true],
    ['NOT_CAUGHT_UP', 409, true],
    ['UPGRADE_PENDING', 409, false],
    ['CONFLICT', 409, false],
    ['CHANGE_IN_PROGRESS', 409, true],
    ['MEMBER_NOT_FOUND', 404, false],
  ] as const)('returns the leader’s %s', async (code, status, retryable) => {
    const { app, node } = await openApp()
    node.changeMembers = () =>
      Promise.reject(new QuorateError(code, 'n3 has been silent for 12 min: replace it first.'))
    const response = await app.server.inject({ method: 'POST', url: '/v1/members/n2/demote' })
    expect(expectInjectedProblem(response, status, code)).toMatchObject({
      detail: 'n3 has been silent for 12 min: replace it first.',
      outcome: 'not-applied',
      retryable,
    })
  })
})
