// Tests membership changes: requests, responses, and retries across leader changes.
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { json, problem, reset, ScriptedCluster } from '../support/scripted-node.ts'

const DONE = json(200, { voters: 3, tolerance: 1 })

let cluster: ScriptedCluster
let client: Client

beforeAll(async () => {
  cluster = await ScriptedCluster.start(['n1', 'n2'])
  client = new Client({ endpoints: cluster.endpoints, followAdvertised: false })
})
afterAll(async () => {
  await client.close()
  await cluster[Symbol.asyncDispose]()
})
beforeEach(() => cluster.script(DONE))

test.each([
  ['DELETE /v1/members?names=n4,n5&', '{}', () => client.removeMembers(['n4', 'n5'])],
  ['POST /v1/members/n4,n5/promote?', '{}', () => client.promoteMembers(['n4', 'n5'])],
  ['POST /v1/members/n4/demote?', '{}', () => client.demoteMembers(['n4'])],
  ['POST /v1/members/n3/replace?', '{"by":"n3"}', () => client.replaceMember('n3')],
  ['POST /v1/members/n3/replace?', '{"by":"n6"}', () => client.replaceMember('n3', { by: 'n6' })],
  ['DELETE /v1/cluster/change?', '{}', () => client.cancelMemberChange()],
])('%s', async (target, body, call) => {
  expect(await call()).toEqual({ voters: 3, tolerance: 1 })
  const [request] = cluster.requests
  expect(`${request!.method} ${request!.url}`).toMatch(/timeout=\d+ms$/)
  expect(`${request!.method} ${request!.url}`.replace(/timeout=\d+ms$/, '')).toBe(target)
  expect(request!.body.toString()).toBe(body)
})

test.each([
  ['the leader changes', problem('LEADERSHIP_LOST', { retryAfterMs: 1 })],
  ['there is no leader', problem('NO_LEADER', { retryAfterMs: 1 })],
  ['another change is in progress', problem('CHANGE_IN_PROGRESS')],
  ['the connection ends without an answer', reset],
])('a membership change is retried when %s', async (_, failure) => {
  cluster.script(failure, failure, DONE)
  expect(await client.removeMembers(['n1'])).toEqual({ voters: 3, tolerance: 1 })
  expect(cluster.requests).toHaveLength(3)
})

test('a rejection by the leader is final and keeps its explanation', async () => {
  cluster.script(problem('WOULD_LOSE_QUORUM', { detail: 'n3 has been silent for 12 min.' }))
  await expect(client.removeMembers(['n2'])).rejects.toMatchObject({
    code: 'WOULD_LOSE_QUORUM',
    outcome: 'not-applied',
    attempts: 1,
    message: expect.stringContaining('n3 has been silent for 12 min.') as string,
  })
})

test('invalid names and options are rejected before anything is sent', async () => {
  const calls = [
    () => client.removeMembers([]),
    () => client.removeMembers('n4' as never),
    () => client.demoteMembers(['n4,n5']),
    () => client.promoteMembers(['n4/../n5']),
    () => client.promoteMembers(['n4'], { force: true } as never),
    () => client.replaceMember('n3', { by: '' }),
    () => client.replaceMember('n3', { with: 'n6' } as never),
  ]
  for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'BAD_PARAMETER', attempts: 0 })
  expect(cluster.requests).toEqual([])
})
