// Operator requests that a node forwards to the leader.
import { expect, it } from 'vitest'
import { ControlPlane } from '../../src/node/cluster/control-plane.ts'

const order = { action: 'demote', names: ['n1'] }

/** The control plane of a node that follows another one. */
function follower(control, name = 'n3') {
  const transport = { control, hello: () => undefined }
  return new ControlPlane(
    {},
    { transport, clock: { now: () => 0 } },
    { raft: { isLeader: false, leaderId: 'leader' } },
    { integrity: {}, roster: { self: { id: name, name } } },
  )
}

it('a membership request has an unknown outcome if the leader, or the next leader, does not respond', async () => {
  const former = follower(() => Promise.reject(new Error('the connection broke')))
  await expect(former.changeMembers(order, 200)).rejects.toMatchObject({ outcome: 'unknown' })
  const asking = follower((_to, kind, body) => former.handle({}, kind, body))
  await expect(asking.changeMembers(order, 200)).rejects.toMatchObject({ outcome: 'unknown' })
})

it('a former leader redirects its own removal', async () => {
  const former = follower(async () => ({ ok: { voters: 2 } }), 'n1')
  const request = { order: { ...order, action: 'remove' }, timeoutMs: 200 }
  expect(await former.handle({}, 'members', { ...request, followsRedirect: true })).toEqual({
    ok: { successor: 'leader' },
  })
})

it.each([
  [1, ['raise-version', { to: 9, without: ['n4'] }]],
  [2, ['transfer', { to: 'n1' }]],
])('with %i of four members down, a follower asks an old leader for %j', async (down, request) => {
  const names = ['n1', 'n2', 'n3', 'n4']
  const members = names.map((name, at) => ({ id: name, name, supports: at < names.length - down ? 9 : null }))
  const requests = []
  const control = async (_to, kind, body) => {
    if (kind !== 'cluster') requests.push([kind, body])
    return { ok: { clusterVersion: 6, members } }
  }
  const plane = new ControlPlane(
    { self: members[0] },
    { transport: { control, hello: () => ({}) } },
    { raft: { isLeader: false, leaderId: 'n2', confState: { voters: names.slice(0, 3) } } },
    { integrity: {} },
  )
  await plane.requestMinimumVersion()
  expect(requests).toEqual([request])
})
